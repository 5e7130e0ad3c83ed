# shellcheck shell=sh
# List the files with apt's preferences, except $1.
# apt ignores a file with another ending than .pref.
for path in /etc/apt/preferences /etc/apt/preferences.d/*; do
    case ${path##*/} in *.pref) ;; *.*) continue ;; esac
    if [ -f "$path" ] && [ "$path" != "$1" ]; then echo "$path"; fi
done
