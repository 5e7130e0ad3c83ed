# shellcheck shell=sh
# Print the GTIDs and the last event of binary logs. $1: their folder, $2: the offset in the first log at which the backup ends.
# All times are UTC. A GTID domain without any of the last hundred transactions of a file is not noticed.
export LC_ALL=C TZ=UTC0
cd -- "$1" || exit
ending="--stop-position=$2"; shift 2
# It would reject options under [client] that only other clients accept.
events() { mariadb-binlog --no-defaults "$@" 2>/dev/null; }
for name; do
    echo "log $name"
    events -- "$name" | sed -n '/	Gtid list \[/,/\]/{p;/\]/q;}' | tr -d '\n'
    echo
    if [ -n "$ending" ]; then
        echo "before $(events "$ending" -- "$name" | grep -a '	GTID ' | tail -n 100 | tr '\n' ' ')"
        ending=
    fi
    echo "after $(events -- "$name" | grep -a '	GTID ' | tail -n 100 | tr '\n' ' ')"
    events -- "$name" | grep -a '^#[0-9]\{6\} .* end_log_pos ' | tail -n 1
done
