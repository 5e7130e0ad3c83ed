# shellcheck shell=sh
# Print which of the chains $2... exist after a boot. $1: the main file of nftables. Fails if a boot cannot load the file.
# nft only checks. `flush ruleset` makes it start from an empty kernel, as a boot does.
PATH=$PATH:/usr/sbin:/sbin
main=$1
shift
check() { printf 'flush ruleset\ninclude "%s"\n%s\n' "$main" "$1" | nft -c -f -; }
check '' || exit
for chain; do
    if check "insert rule $chain accept" 2>/dev/null; then echo "$chain"; fi
done
