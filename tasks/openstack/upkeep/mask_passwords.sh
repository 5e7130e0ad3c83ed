# shellcheck shell=sh
# Replace the passwords on stdin, one in each line, in the text files below the folders $2... by the word $1. Links are not followed.
# No password is on a command line, because printf is a part of the shell.
export LC_ALL=C
mask=$1
shift
passwords=$(cat)
printf '%s\n' "$passwords" | grep -rlsIwF -f - -- "$@" | while IFS= read -r file; do
    printf '%s\n' "$passwords" | sed "s/.*/s,&,$mask,g/" | sed -i -f - -- "$file" || exit
done
