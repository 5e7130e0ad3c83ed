# shellcheck shell=sh
# Find the files that were edited after an unconfirmed change of the logins. The folder of this script has their names in path.NUMBER.
#   note    Store in written.NUMBER what the change has left.
#   find    Create edited.NUMBER for each file that is something else now.
folder=${0%/*}

describe() {
    {
        readlink -- "$1"
        stat -L -c '%f %u %g' -- "$1"
        [ ! -f "$1" ] || sha256sum <"$1"
    } 2>/dev/null | sha256sum
}

# For a run that ended before the note. Its change had only the time of the timer. A removal changes the folder.
has_changed_late() {
    changed=$(stat -L -c %Z -- "$1" 2>/dev/null || stat -L -c %Z -- "${1%/*}/" 2>/dev/null)
    [ "${changed:-0}" -gt "$(cat "$folder/deadline")" ]
}

for file in "$folder"/path.*; do
    [ -e "$file" ] || continue
    path=$(cat "$file") written=$folder/written.${file##*.} edited=$folder/edited.${file##*.}
    if [ "$1" = note ]; then
        describe "$path" >"$written"
    elif [ -s "$written" ]; then
        [ "$(describe "$path")" = "$(cat "$written")" ] || : >"$edited"
    elif has_changed_late "$path"; then
        : >"$edited"
    fi
done
[ "$1" != note ] || sync -- "$folder"/written.* "$folder"
