# shellcheck shell=sh disable=SC2034,SC2154
# The functions that check_backups.sh needs, for the backups in the folder $1 of this host.
export LC_ALL=C
cd -- "$1" || exit
shift
hashed=.
list_files() { find "$1/" -ignore_readdir_race -type f -printf '%s %P\n'; }
print_sums() { cat -- "$1/files.sha256" 2>/dev/null; }
hash_files() (
    cd -- "$1" || exit
    find . ! -name '.incoming.*' -type f ! -name '*.bin' -printf '%P\0' | xargs -0 -r sha256sum --
    [ -n "$(find . -name '*.bin' -print -quit)" ] || exit 0
    use_crypt "$PWD"
    rclone hashsum sha256 --quiet --download --exclude "$stream_parts" crypt:
    [ -d stream ] || exit 0
    use_stream_key "$1" "$PWD"
    rclone hashsum sha256 --quiet --download --include "$stream_parts" crypt:
)
