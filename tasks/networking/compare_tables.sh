# shellcheck shell=sh
# Usage: TABLE <rules   Print the rules as the kernel lists them, a record separator (octal 036), and the rules that are loaded now.
# Print `missing` if nftables is not installed. Exit with 3 if nft refuses the rules.
command -v nft >/dev/null || { echo missing; exit; }
# The single quotes are correct: the inner shell expands $1, $f and $list.
# shellcheck disable=SC2016
list='for f in ip ip6 inet arp bridge; do nft -s list table $f "$1" 2>/dev/null; done; :'
# The new network namespace keeps the host unchanged.
unshare --net sh -c "nft -f - || exit 3; $list" sh "$1" || exit
printf '\036'
eval "$list"
