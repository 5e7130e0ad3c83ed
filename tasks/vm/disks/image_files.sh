# shellcheck shell=sh
# Usage: PATH...   Print the files of each disk image, which are the image and its backing files: `DEVICE:INODE PATH`.
# So two names of one file are found. qemu-img reads only the header of an image. If it cannot, the last line is `unreadable PATH`.
export LC_ALL=C
command -v qemu-img >/dev/null || { echo 'qemu-img is not installed. It is needed to find backing files.' >&2; exit 127; }
for image; do
    file=$image depth=0
    while { [ -f "$file" ] || [ -b "$file" ]; } && [ $depth -lt 200 ]; do
        printf '%s %s\n' "$(stat -L -c '%d:%i' -- "$file")" "$image"
        if ! header=$(qemu-img info --force-share --output=json -- "$file" 2>&1); then
            case $header in *'No medium found'*) ;; *) printf 'unreadable %s\n' "$image" ;; esac
            break
        fi
        file=$(printf '%s\n' "$header" | sed -n 's/^    "full-backing-filename": "\(.*\)",\{0,1\}$/\1/p')
        depth=$((depth + 1))
    done
done
:
