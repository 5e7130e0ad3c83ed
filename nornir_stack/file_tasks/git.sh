# shellcheck shell=sh
# Functions for a checkout. A repository can make git run any program, so git runs as the owner of the folder.
export GIT_TERMINAL_PROMPT=0 GIT_OPTIONAL_LOCKS=0

# enter_checkout FOLDER: enter a resolved folder, and set $user to its owner.
enter_checkout() {
    enter "$1"
    export GIT_CEILING_DIRECTORIES="${1%/*}" # a damaged .git must not lead git to a repository above
    user=$(stat -c %U .)
}

as_user() {
    if [ -z "$user" ] || [ "$user" = "$(id -un)" ]; then "$@"; else runuser -u "$user" -- "$@"; fi
}
