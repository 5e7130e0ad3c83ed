# shellcheck shell=sh
# Print the names of those keys in file $1 that rpm trusts.
[ -f "$1" ] || exit 0
names=
scratch=$(mktemp -d) || exit
rpm --dbpath "$scratch" --import "$1" && names=$(rpm --dbpath "$scratch" -q gpg-pubkey)
rm -rf "$scratch"
for name in $names; do if rpm -q "$name" >/dev/null 2>&1; then echo "$name"; fi; done
