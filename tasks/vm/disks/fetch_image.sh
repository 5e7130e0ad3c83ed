# shellcheck shell=sh
# Usage: BASE SOURCE SHA256   Fetch a qcow2 image from a URL or a path to BASE.qcow2, and check it.
set -e
base=$1 source=$2 wanted=$3
# Delete what a killed run left. No download takes an hour, and two hypervisors may share the folder.
find "${base%/*}" -maxdepth 1 -name "${base##*/}.*.new" -mmin +60 -exec rm -rf --one-file-system -- {} +
new=$(mktemp "$base.XXXXXX.new")
# dash does not run its EXIT trap after a signal.
trap 'rm -f -- "$new"' EXIT
trap 'exit 143' TERM INT HUP
refuse() { echo "$source $1. The image was not installed." >&2; exit 1; }
case $source in
    /*) cp -- "$source" "$new" ;;
    file://*) cp -- "${source#file://}" "$new" ;;
    *)
        if command -v curl >/dev/null; then curl -fsSL --retry 2 -o "$new" -- "$source"
        else wget -q -O "$new" -- "$source"; fi
        ;;
esac
sum=$(sha256sum <"$new")
[ "${sum%% *}" = "$wanted" ] || refuse "has the SHA-256 checksum ${sum%% *}, but the inventory has $wanted"
# The header (QEMU's docs/interop/qcow2.txt): magic, version, position of the backing file's name, and from byte 72 the features
# that a program must know. Bit 2 is an external data file. Such an image would give the VM any file of the hypervisor.
header=$(od -An -v -tx1 -N80 "$new" | tr -d ' \n')
case $header in
    514649fb0000000[23]0000000000000000*) ;;
    514649fb0000000[23]*) refuse "has a backing file" ;;
    *) refuse "is not a qcow2 image" ;;
esac
case $header in
    514649fb00000003*[4567cdef]) refuse "has an external data file" ;;
esac
chmod 0644 "$new"
sync
mv -- "$new" "$base.qcow2"
