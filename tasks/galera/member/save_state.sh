# shellcheck shell=sh
# Copy a member's state files and journal to a new folder, with the wsrep status from standard input. Print the folder.
# Arguments: PARENT STATE_FOLDER UNIT
umask 077
folder=$1/$(date -u +%Y%m%dT%H%M%SZ)
mkdir -p "$folder" || exit
cat >"$folder/status" || exit
for file in grastate.dat gvwstate.dat; do
    if [ -e "$2/$file" ]; then cp -p -- "$2/$file" "$folder/" || exit; fi
done
journalctl -u "$3" -n 500 --no-pager >"$folder/journal" 2>&1
sync "$folder"/*
echo "$folder"
