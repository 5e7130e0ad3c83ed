# shellcheck shell=sh disable=SC2154  # stage.sh sets $stage, and paths.sh $path
# Make $1 a link to $2, with the owner $3. An old link is replaced atomically.
set -e
resolve "${1%/*}/" || { echo "the folder of $1 does not exist" >&2; exit 1; }
name=./${1##*/}
open_stage "${path%/}/${1##*/}"
trap close_stage EXIT
[ -L "$name" ] || [ ! -e "$name" ] || refuse "$1 is not a link. Move it away."
ln -sT -- "$2" "$stage/link.part"
[ -z "$3" ] || chown -h -- "$3" "$stage/link.part"
mv -fT -- "$stage/link.part" "$name"
sync -- .
