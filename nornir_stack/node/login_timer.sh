# shellcheck shell=sh
# Undo a change of the logins, unless it is confirmed in time. The first to move the script decides.
#   start SECONDS <SCRIPT   Print the folder of the script. It runs after SECONDS, even if the connection is gone.
#   confirm FOLDER          Fail if it is too late.
#   undo FOLDER
set -e
case $1 in
start)
    folder=$(mktemp -d)
    cat >"$folder/waiting"
    # The timer must not inherit the lock of the host.
    # shellcheck disable=SC2016  # the inner shell expands them
    setsid sh -c '
        left=$2
        while [ -e "$1/waiting" ] && [ "$left" -gt 0 ]; do sleep 1; left=$((left - 1)); done
        mv "$1/waiting" "$1/running" && sh -e "$1/running" && rm -r "$1"
    ' sh "$folder" "$2" </dev/null >/dev/null 2>&1 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- &
    echo "$folder"
    ;;
confirm)
    mv "$2/waiting" "$2/confirmed"
    rm -r "$2"
    ;;
undo)
    mv "$2/waiting" "$2/running"
    sh -e "$2/running"
    rm -r "$2"
    ;;
esac
