# shellcheck shell=sh
# Before the server starts, set aside a saved view that has no majority of the members. Arguments: CONFIG STATE_FOLDER
# Galera makes the members of the last view Primary again (pc.recovery). If they are a minority, the others may have been recovered
# without them, and there would be two clusters.
view=$2/gvwstate.dat
[ -s "$view" ] || exit 0
declared=$(sed -n 's|^wsrep_cluster_address *= *gcomm://||p' "$1" | tr , '\n' | grep -c .)
saved=$(grep -c '^member:' "$view")
[ $((2 * saved)) -le "$declared" ] || exit 0
echo "The last view has only $saved of $declared members. This member can only join a running cluster." >&2
# While the view exists, the seqno in the state file does not count.
[ ! -e "$2/grastate.dat" ] || sed -i 's/^seqno:.*/seqno:   -1/' "$2/grastate.dat" || exit
mv -f -- "$view" "$view.set-aside"
