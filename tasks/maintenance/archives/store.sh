# shellcheck shell=sh
# Move the archive $2 from the folder $1 to the folder $3, after its SHA-256 is verified and tar has read the whole archive.
# $3 may be on another file system, which may become full. So the archive gets its name only after it is complete.
export LC_ALL=C
umask 077
cd -- "$1" || exit
sha256sum --quiet --status -c -- "$2.sha256" || { echo "$2 has another SHA-256 than on its host" >&2; exit 1; }
names=$(tar -tzf "$2") && [ "$(printf '%s\n' "$names" | wc -l)" -gt 1 ] || { echo "tar cannot read $2" >&2; exit 1; }
mkdir -p -- "$3" && chmod 700 -- "${3%/*}" "$3" || exit
rm -f -- "$3"/.*.part
part=$3/.$2.part
if ! { chown 0:0 -- "$2" && chmod 600 -- "$2" && mv -- "$2" "$part" && sync -- "$part" && mv -- "$part" "$3/$2" && sync -- "$3"; }; then
    rm -f -- "$part"
    exit 1
fi
cd / && rm -rf -- "$1"
