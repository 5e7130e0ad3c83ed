# shellcheck shell=sh
# Print the value of each kernel setting (paths below /proc/sys). Then print `file PATH:` and the lines of each file that is read at
# boot, sysctl.d(5). A file hides those of the same name in later directories, even if it is empty or a link to /dev/null. ufw loads
# its own file later.
for path; do
    if [ -e "/proc/sys/$path" ]; then printf 'value %s %s\n' "$path" "$(tr '\t\n' '  ' <"/proc/sys/$path")"; fi
done
ufw=
if grep -qsi '^ENABLED=yes' /etc/ufw/ufw.conf; then ufw=/etc/ufw/sysctl.conf; fi
for file in /etc/sysctl.d/*.conf /run/sysctl.d/*.conf /usr/local/lib/sysctl.d/*.conf /usr/lib/sysctl.d/*.conf /lib/sysctl.d/*.conf \
    /etc/sysctl.conf $ufw; do
    [ ! -e "$file" ] || { echo "file $file:"; grep -sH '^[^#;]*=' "$file" | sed 's/^/file /'; }
done
:
