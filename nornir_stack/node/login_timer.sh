# shellcheck shell=sh
# Undo a change of the logins, unless it is confirmed in time. The first to move the script decides.
#   start SECONDS STATE UNITS EDITS PATH... <SCRIPT
#       Print the folder of the script. It runs after SECONDS, even if the connection is gone. If the login can write to the folder
#       UNITS, the script is below STATE, and also runs at a boot that comes first. That boot may be much later, if something has
#       killed the timer. So it first runs EDITS, the text of login_edits.sh, and the script leaves out each PATH that this marks.
#   note FOLDER             The change is complete.
#   confirm FOLDER          Fail if it is too late.
#   undo FOLDER
set -e

# A sshd that has rejected its settings is started again by the script. A home may be on NFS.
enable_at_boot() {
    cat >"$unit" <<END
[Unit]
Description=Undo an unconfirmed change of the logins
RequiresMountsFor=$folder
After=remote-fs.target ssh.service sshd.service
[Service]
Type=oneshot
ExecStart=/bin/sh $folder/finish boot
END
    chmod 0644 "$unit"
    mkdir -p "${link%/*}"
    ln -s "$unit" "$link"
}

store_paths() {
    number=0
    for path; do
        printf %s "$path" >"$folder/path.$number"
        number=$((number + 1))
    done
}

case $1 in
start)
    unit='' link=''
    if [ -w "$4" ] && mkdir -p -- "$3" && folder=$(mktemp -d "$3/nornir-stack-login-XXXXXX"); then
        unit=$4/${folder##*/}.service
        link=$4/multi-user.target.wants/${folder##*/}.service
    else
        folder=$(mktemp -d)
    fi
    # A unit without a timer would stay until a boot.
    trap 'rm -rf -- "$link" "$unit" "$folder"' EXIT
    trap 'exit 143' TERM INT HUP
    # Only a boot still finds `waiting`. After a failure the unit goes too: a later boot must not undo what the operator has repaired.
    cat >"$folder/finish" <<END
folder=\${0%/*} status=0
[ "\$1" != boot ] || sh "\$folder/edits" find
[ ! -e "\$folder/waiting" ] || mv "\$folder/waiting" "\$folder/running"
[ ! -e "\$folder/running" ] || sh -e "\$folder/running" || status=\$?
rm -f -- '$link' '$unit'
[ \$status = 0 ] || exit \$status
rm -r "\$folder"
END
    seconds=$2
    echo $(($(date +%s) + seconds)) >"$folder/deadline"
    printf '%s\n' "$5" >"$folder/edits"
    shift 5
    store_paths "$@"
    cat >"$folder/waiting"
    [ -z "$unit" ] || enable_at_boot
    # The timer must not inherit the lock of the host.
    # shellcheck disable=SC2016  # the inner shell expands them
    setsid sh -c '
        left=$2
        while [ -e "$1/waiting" ] && [ "$left" -gt 0 ]; do sleep 1; left=$((left - 1)); done
        mv "$1/waiting" "$1/running" && sh "$1/finish"
    ' sh "$folder" "$seconds" </dev/null >/dev/null 2>&1 3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&- &
    # After the start of the timer, since a slow disk can make the run kill this script here.
    [ -z "$unit" ] || sync -- "$folder"/* "$folder" "${folder%/*}" "$unit" "${unit%/*}" "${link%/*}"
    trap - EXIT
    echo "$folder"
    ;;
note)
    sh "$2/edits" note
    ;;
confirm)
    mv "$2/waiting" "$2/confirmed"
    sync -- "$2"
    sh "$2/finish"
    ;;
undo)
    mv "$2/waiting" "$2/running"
    sh "$2/finish"
    ;;
esac
