# shellcheck shell=sh disable=SC2154  # paths.sh sets $path
# Check out the commit $3 of the repository $2 in the folder $1. Each step can be repeated after an interruption.
set -e
resolve "$1" || { echo "the folder of $1 does not exist" >&2; exit 1; }
enter_checkout "$path"
[ -e .git ] || as_user git init -q
as_user git config --local --get remote.origin.url >/dev/null || as_user git remote add -- origin "$2"
has_commit() { as_user git cat-file -e "$1^{commit}" 2>/dev/null; }
has_commit "$3" || as_user git fetch -q --tags --force origin
has_commit "$3" || as_user git fetch -q origin "$3"
# Somebody may have made commits here. Without a name, git would delete them one day.
if old=$(as_user git rev-parse -q --verify HEAD) && [ -z "$(as_user git for-each-ref --count=1 --contains "$old")" ]; then
    as_user git branch -- "kept-$old" "$old"
fi
as_user git checkout -q --no-overwrite-ignore --detach "$3"
