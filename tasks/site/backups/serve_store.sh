# shellcheck shell=sh disable=SC2154
# All that the key of a cloud can do on its storage host: read the folder $1, and add to it. The last word of the client's command is
# the number of a repository, or `list`. The shared lock keeps clients out while backups expire. This follows measure_space.sh.
cd -- "$1" || exit
word=${SSH_ORIGINAL_COMMAND##* }
case $word in
    list) exec find . -maxdepth 3 -type f -path '*/snapshots/*' ;;
    1) repository=$1 ;;
    '' | *[!0-9]*) echo "This key only adds backups. Use the release of nornir-stack that set up this store." >&2 && exit 1 ;;
    *) repository=$1/secret-$word ;;
esac
# When only the reserve is free, the server can write no file that is larger than a lock. So a backup fails, and a restore works.
keep_reserve() {
    while kill -0 $$; do
        if measure_space . && [ "$free" -lt "$reserve" ]; then exec prlimit --pid $$ --fsize=4096; fi
        sleep 0.5
    done
}
keep_reserve </dev/null >/dev/null 2>&1 &
exec 9<.
flock --shared 9 || exit
exec rclone --config= serve restic --stdio --append-only "$repository"
