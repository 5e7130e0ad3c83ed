# shellcheck shell=sh
# Print what systemd would reject or ignore in a file: verify_units.sh UNIT FILE <TEXT   FILE is relative to /etc/systemd/system.
# A program that is missing is accepted, because it may be installed later.
export LC_ALL=C
copy=$(mktemp -d) || exit
trap 'rm -rf "$copy"' EXIT
mkdir -p "$(dirname "$copy/$2")" && cat >"$copy/$2" || exit
output=$(cd / && SYSTEMD_UNIT_PATH="$copy:" systemd-analyze verify --man=no -- "$1" 2>&1) || [ $? = 1 ] || exit
printf '%s\n' "$output" | grep -F -e "$copy/" -e "$1: " | grep -v 'is not executable: No such' |
    grep -E ' ([Ii]gnoring|[Rr]efusing|Invalid|Failed to parse|Bad|fatal)' |
    sed "s|$copy|/etc/systemd/system|g"
