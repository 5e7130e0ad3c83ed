# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# A stage is a private folder next to a file that is transferred. It survives an interruption, so the next run continues there.
# Its entries end with .part. The owner of the folder above can rename it at any time, so the scripts use only the handle $stage.
stage=/proc/self/fd/5

# find_stage FILE: enter the folder of a resolved path, and set $stage_path.
find_stage() {
    enter "${1%/*}"
    stage_sum=$(printf %s "${1##*/}" | cksum)
    stage_path=${1%/*}/.nornir-stack.${stage_sum%% *}.part
}

# open_stage FILE [KEEP]: find_stage and take_stage.
open_stage() {
    find_stage "$1"
    take_stage "${2-}"
}

# take_stage [KEEP]: create and open the stage $stage_path in the working directory. Delete all its entries but KEEP.
take_stage() {
    [ -e "./${stage_path##*/}" ] || [ -L "./${stage_path##*/}" ] || mkdir -m 700 -- "./${stage_path##*/}"
    [ ! -L "./${stage_path##*/}" ] || refuse "$stage_path is a link. Remove it."
    enter "$stage_path"
    exec 5<.
    is_closed "$stage/." || refuse "Another user can write to $stage_path. Remove it."
    cd -P .. || exit 1 # to move the stage to another folder, a user would have to write to it (rename(2))
    for entry in "$stage"/*.part; do
        [ ! -e "$entry" ] || [ "${entry##*/}" = "${1-}" ] || rm -rf --one-file-system -- "$entry"
    done
}

# close_stage: delete the stage. The working directory is the folder above it.
close_stage() {
    rm -rf --one-file-system -- "$stage"/*.part
    rmdir -- "./${stage_path##*/}"
}

# open_transfer FILE CHECKSUM: open the stage of a file, and set $transferred to what has arrived of the content.
open_transfer() {
    resolve "$1" || { echo "the folder of $1 does not exist" >&2; exit 1; }
    open_stage "$path" "$2.part"
    transferred=$stage/$2.part
    (umask 077 && : >>"$transferred")
}
