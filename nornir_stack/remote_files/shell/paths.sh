# shellcheck shell=sh
# Functions that find a file without following a link that another user controls. Such a link could make root read, replace or give
# away any file. file_commands.py knows the exit code 77 (EX_NOPERM in sysexits.h) as a refusal.
#
# The owner of a folder can also put a link there after the check. So the scripts open the folder or the file, ask the kernel what
# they have opened, and then use only that.

# resolve FILE: set $path as `readlink -f` prints it. Return 1 if its folder does not exist. Only a link needs a process.
resolve() {
    path='' unresolved=${1#/}/
    while [ -n "$unresolved" ]; do
        part=${unresolved%%/*} unresolved=${unresolved#*/}
        [ -d "$path/" ] || return 1
        case $part in
        '' | .) ;;
        ..) path=${path%/*} ;;
        *) if [ -L "$path/$part" ]; then follow "$path/$part" || return 1; else path=$path/$part; fi ;;
        esac
    done
    path=${path:-/}
}

# follow LINK: set $path to the target. The subshell keeps the variables of the outer `resolve`.
follow() {
    path=$(print_target "$1") || {
        [ $? != 77 ] || exit 77
        return 1
    }
    path=${path%/}
}

# print_target LINK. Another user's link is harmless if it leads to that user's own file.
print_target() {
    depth=$((${depth:-0} + 1))
    [ "$depth" -le 40 ] || return 1 # a loop. The limit is that of path_resolution(7)
    [ "$1" != /proc/self ] || { echo "/proc/$$"; return; }
    maker=$(stat -c %u -- "$1") && target=$(readlink -- "$1") || return 1
    case $target in /*) ;; *) target=${1%/*}/$target ;; esac
    resolve "$target" || return 1
    is_trusted "$maker" || is_closed "${1%/*}/" || [ "$(stat -c %u -- "$path" 2>/dev/null)" = "$maker" ] ||
        refuse "$1 is a link that the user $(stat -c %U -- "$1") controls, and it leads to $path. Remove the link, or use the path of its target."
    printf '%s\n' "$path"
}

# is_trusted UID
is_trusted() { [ "$1" = 0 ] || [ "$1" = "$(id -u)" ]; }

# is_closed FOLDER: tell whether no other user can create or replace a link there. The bits of the group include those of an ACL.
is_closed() {
    rights=$(stat -c '%u %a' -- "$1") && is_trusted "${rights% *}" && [ $((0${rights#* } & 022)) = 0 ]
}

# enter FOLDER: make a resolved folder the working directory. dash asks the kernel for $PWD, which saves a program. Other shells,
# such as bash, compute it from the path.
enter() {
    cd -P -- "${1:-/}" || exit 1
    # shellcheck disable=SC3013  # dash, bash and busybox all have -ef
    if [ /proc/self/exe -ef /bin/dash ] && [ "$PWD" = "${1:-/}" ]; then return 0; fi
    require_opened /proc/self/cwd "${1:-/}"
}

# require_opened HANDLE PATH: refuse unless a handle in /proc is the file at a resolved path, or was until it was replaced (proc(5)).
require_opened() {
    opened=$(readlink -- "$1") || { echo "cannot read $1. Mount /proc." >&2; exit 1; }
    [ "$opened" = "$2" ] || [ "$opened" = "$2 (deleted)" ] ||
        refuse "$2 became $opened while it was opened. Find out who has moved it, or has made a link."
}

refuse() {
    printf '%s\n' "$1" >&2
    exit 77
}
