# shellcheck shell=sh
# Fail if apt can read its sources now, but not with stdin as the file $1. Then print the other files that have the address $2.
export LC_ALL=C
folder=${1%/*}
command -v apt-get >/dev/null || exit 0
trial=$(mktemp -d) || exit 0
trap 'rm -rf "$trial"' EXIT
# Without lists and caches. Otherwise apt would build its cache of packages again for each call, which takes seconds.
can_read() {
    apt-get indextargets --no-release-info -o "Dir::Etc::SourceParts=$trial" -o "Dir::State::lists=$trial" \
        -o Dir::State::status=/dev/null -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= >/dev/null
}
for file in "$folder"/*; do
    if [ -f "$file" ] && [ "$file" != "$1" ]; then ln -s "$file" "$trial/"; fi
done
can_read 2>/dev/null || exit 0
cat >"$trial/${1##*/}"
can_read && exit 0
grep -lsF -- "$2" "${folder%.d}" "$folder"/*.list "$folder"/*.sources | grep -vxF -- "$1"
exit 1
