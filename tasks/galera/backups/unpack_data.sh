# shellcheck shell=sh
# Unpack the compressed files of a backup, if there are any. $1: folder of the backup, $2: folder for its data.
# The files that the backup tool wrote about the backup are never compressed.
unpack_data() {
    if [ -f "$1/data.tar.zst.bin" ]; then
        use_crypt "$1"
        rclone cat crypt:data.tar.zst | tar -x -I 'zstd -q' -f - -C "$2"
    elif [ -f "$1/data.tar.zst" ]; then
        tar -x -I 'zstd -q' -f "$1/data.tar.zst" -C "$2"
    fi
}
