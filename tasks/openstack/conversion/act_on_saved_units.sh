# shellcheck shell=sh
# Run `systemctl VERB` for those of the units that were active before the conversion. Arguments: SAVE VERB UNIT...
save=$1 verb=$2
shift 2
printf '%s\n' "$@" | grep -xFf "$save/units" | xargs -r systemctl "$verb"
