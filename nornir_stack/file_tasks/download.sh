# shellcheck shell=sh disable=SC2154  # stage.sh sets $transferred
# Load the URL in stdin into the stage of the file $1, after what has arrived before. $2: the checksum that it will have.
# The URL can have a token, so it is in no command line.
set -e
read -r url
if command -v curl >/dev/null; then
    cannot_write=23 # such as on a full disk, which must not stay full
    load() { printf 'url = "%s"\n' "$url" | curl -q -fsSL -g -K - -C - --connect-timeout 30 --speed-time 120 -o "$transferred"; }
elif command -v wget >/dev/null; then
    cannot_write=3
    load() { printf '%s\n' "$url" | wget -q -c -i - --timeout 120 --tries 1 -O "$transferred"; }
else
    refuse "Neither curl nor wget is installed. Run system.packages present=curl."
fi
is_complete() { [ "$(print_checksum <"$transferred")" = "$1" ]; }
open_transfer "$1" "$2"
code=0
if [ -s "$transferred" ]; then
    load 2>/dev/null || code=$?
    if is_complete "$2"; then exit; fi
    # Begin again if the parts do not fit, or if the server refuses to continue: 8 in wget(1), 22, 33 and 36 in curl(1).
    case $code in 0 | 8 | 22 | 33 | 36) : >"$transferred" ;; esac
fi
load || {
    code=$?
    if [ -s "$transferred" ] && [ "$code" != "$cannot_write" ]; then echo "The download stopped. The next run continues it." >&2; else close_stage; fi
    exit "$code"
}
