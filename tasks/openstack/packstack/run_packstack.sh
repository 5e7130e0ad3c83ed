# shellcheck shell=sh disable=SC2154  # run.py sets $format
# Run packstack $3 in folder $1 with the answer file $2. packstack overwrites its answer file with all values that it guessed, so it
# gets a copy. At the end the file `status` has the exit code and $4, the checksum of the answers.
umask 077
cd "$1" && cp -- "$2" answers.txt || exit
rm -f -- status
export PYTHONUNBUFFERED=1 LANG=C.UTF-8
"$3" --answer-file="$1/answers.txt" >output 2>&1
printf '%s%s %s\n' "$format" "$?" "$4" >status
