# shellcheck shell=sh
# Remove what interrupted runs left in folder $1.
cd -- "$1" 2>/dev/null || exit 0
for name in .unfinished-* .deleting-*; do [ ! -d "$name" ] || rm -rf -- "$name"; done
