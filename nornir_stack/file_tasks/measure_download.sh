# shellcheck shell=sh disable=SC2154  # stage.sh sets $stage_path, and paths.sh $path
# Print how many bytes have arrived of the file $1, whose content will have the checksum $2.
resolve "$1" && find_stage "$path" && stat -c %s -- "$stage_path/$2.part"
