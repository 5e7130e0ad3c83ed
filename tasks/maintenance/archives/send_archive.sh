# shellcheck shell=sh
# $1: the folder of the unit, $2: the folder of the archive, $3: its name, $4...: the command that sends.
run=$1 w=$2 name=$3; shift 3
cd -- "$w" && tar -cf - -- "$name" "$name.sha256" | "$@" 2>"$run/way.log"
