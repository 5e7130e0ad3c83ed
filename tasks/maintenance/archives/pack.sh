# shellcheck shell=sh
# Pack the paths $3... into the archive $2 in the folder $1, which is emptied first. Its SHA-256 is in another file, for the storage
# host. Print the SHA-256 of its tar stream. This follows content.sh.
work=$1 name=$2
shift 2
rm -rf -- "$work" && mkdir -p -- "$work/extra" && write_definitions "$work/extra" || exit
{ pack "$work/extra" "$@" || : >"$work/failed"; } | gzip -n >"$work/$name" || exit
[ ! -e "$work/failed" ] || exit 1
rm -rf -- "$work/extra"
cd -- "$work" && sha256sum -- "$name" >"$name.sha256" || exit
gzip -dc -- "$name" | sha256sum
