# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Print facts about the folder $1, and what the revision $3 is in the repository $2. $4: the user, if the folder does not exist.
# Without $3, the repository is not asked.
set -e
command -v git >/dev/null || { echo "lacks the program git"; exit; }
user=$4
if resolve "$1" && [ -d "$path" ]; then
    enter_checkout "$path"
    if [ -e .git ]; then
        echo "origin $(as_user git config --local --get remote.origin.url || :)"
        head=$(as_user git rev-parse -q --verify HEAD || :)
        echo "head $head"
        edited=$(as_user git status --porcelain --untracked-files=no)
        [ -z "$edited" ] || printf '%s\n' "$edited" | sed 's/^.../edited /'
    else
        find . -mindepth 1 -printf 'foreign\n' -quit
    fi
elif [ -n "$user" ] && ! id -- "$user" >/dev/null 2>&1; then
    echo "lacks the user $user"
    exit
fi
[ -n "$3" ] || exit 0
references=$(as_user git ls-remote -- "$2" "$3" "$3^{}")
[ -z "$references" ] || printf '%s\n' "$references" | sed 's/^/reference /'
