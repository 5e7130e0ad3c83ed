# shellcheck shell=sh
# Receive one stream and unpack it.
#   transfer_receive.sh RUN_DIRECTORY TARGET_DIRECTORY UNPACK_PROGRAM SOCAT_WORD...
# A connection without our certificate ends socat, so socat listens again. A complete transfer leaves the file TARGET.received.
run=$1 folder=$2 unpack=$3; shift 3
export LC_ALL=C
umask 077
mkdir -p -- "$folder" || exit
{
    attempt=0
    until "$@" 2>>"$run/socat.log"; do
        attempt=$((attempt + 1))
        [ "$attempt" -lt 20 ] || exit 1
    done
    : >"$run/complete"
} | "$unpack" -x -C "$folder" 2>"$run/unpack.log" && [ -e "$run/complete" ] && : >"$folder.received"
