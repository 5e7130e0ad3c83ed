# shellcheck shell=sh
# Print the bytes that these packages need.
# Size is the download in bytes, Installed-Size is in KiB.
export LC_ALL=C
apt-cache show --no-all-versions "$@" 2>/dev/null |
    while read -r key value rest; do
        case $key in Size:) n=$((n + value));; Installed-Size:) n=$((n + value * 1024));; esac
        echo "${n:-0}"
    done | tail -n 1
