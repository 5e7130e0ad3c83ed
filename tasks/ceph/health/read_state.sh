# shellcheck shell=sh
# Print a line for each answer of Ceph: a name, and the JSON or nothing. A later line replaces an earlier one.
echo status # it stays empty without a quorum
for folder in /var/lib/ceph/osd/ceph-*; do
    [ -d "$folder" ] || continue
    answer=$(timeout 15 ceph --format=json daemon "/run/ceph/ceph-osd.${folder##*-}.asok" status 2>/dev/null </dev/null | tr -d '\n')
    printf 'osd.%s %s\n' "${folder##*-}" "$answer"
done
# The command `ceph` uses the same library, but needs half a second of processor time for each start.
/usr/bin/python3 -I -u -c '
import json, rados, signal

def ask(name, send, prefix, **arguments):
    signal.alarm(15)
    _, answer, _ = send(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    print(name, answer.decode().replace("\n", ""))

cluster = rados.Rados(conffile="")
signal.alarm(10)  # ends the program, while the library would wait for minutes
cluster.connect()
ask("status", cluster.mon_command, "status")
ask("map", cluster.mon_command, "osd dump")
ask("usage", cluster.mgr_command, "osd df")
ask("groups", cluster.mgr_command, "pg dump", dumpcontents=["pgs_brief"])
' 2>/dev/null </dev/null || :
