# shellcheck shell=sh
# Print what sudo would say about its rules if /etc/sudoers.d/$1 had the text of stdin. visudo reads a copy of all files.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
if ! command -v visudo >/dev/null; then echo no-sudo; exit 0; fi
include='^[@#]includedir[[:space:]]*/etc/sudoers\.d/*[[:space:]]*$'
if ! grep -q "$include" /etc/sudoers; then echo not-included; exit 0; fi
copy=$(mktemp -d) || exit
trap 'rm -rf "$copy"' EXIT
mkdir "$copy/sudoers.d" || exit
for file in /etc/sudoers.d/*; do
    if [ -f "$file" ]; then cat "$file" >"$copy/sudoers.d/${file##*/}" || exit; fi
done
cat >"$copy/sudoers.d/$1" || exit
sed -e "s|$include|#includedir $copy/sudoers.d|" -e 's|^\([@#]include[a-z]*  *\)\([^/" ]\)|\1/etc/\2|' /etc/sudoers >"$copy/sudoers" || exit
output=$(visudo -c -f "$copy/sudoers" 2>&1) || echo invalid
printf '%s\n' "$output" | grep -v 'parsed OK$' | sed -e "s|$copy|/etc|g" -e 's/^/says /'
