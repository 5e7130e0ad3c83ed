# shellcheck shell=sh
# Usage: PATH...   Print for each file: `held` if a running VM has it open, else `free`; its inode and mtime, or `absent absent`; PATH.
# QEMU locks the disks that it writes (its manual, "Disk image file locking"), also over NFS. Then qemu-img fails, without a change.
# It ignores the lock of a raw image. With -f qcow2 it asks for the lock of any file, before it reads the header.
export LC_ALL=C
command -v qemu-img >/dev/null || { echo 'qemu-img is not installed. It is needed to find open disks.' >&2; exit 127; }
for path; do
    lock=free
    case $(qemu-img info -f qcow2 -- "$path" 2>&1 >/dev/null) in
        *'"write" lock'*) lock=held ;;
        '' | *'No such file or directory'*) ;;
        # Another format or a damaged header does no harm. But a file that cannot be opened at all may have a lock.
        *) qemu-img info -f raw -- "$path" >/dev/null || exit 1 ;;
    esac
    stamp=$(stat -L -c '%i %.9Y' -- "$path" 2>/dev/null) || stamp='absent absent'
    echo "$lock $stamp $path"
done
