"""How long commands wait for members and load balancers, in seconds. The limit of a join is the setting `galera.join_timeout`.

The limit of a single program, such as `du` or rclone, is next to its call.
"""

# The work of one server. Work on a large database takes long. It may, as long as the data directory changes: that is where data are
# received, prepared and moved, and where a crashed server replays its log.
STUCK_SECONDS = 1800  # without a change in the data directory. It is also the default of galera.join_timeout
STILL_SECONDS = 600.0  # without an applied write set: one can be an ALTER TABLE
STALL_SECONDS = 5.0  # to apply the writes that wait. Flow control lets only about 16 of them wait (gcs.fc_limit)
ANSWER_SECONDS = 15.0  # for its status. A whole read has 60, and must have time left to report a server that hangs
UPGRADE_SECONDS = 3600.0  # for the upgrade of the system tables that a start has begun

# The agreement of the members.
AGREE_SECONDS = 120.0  # until all members list a new member, after its server is ready
EXPEL_SECONDS = 60.0  # until the others expel a member that just crashed or hung (evs.inactive_timeout, pc.wait_prim)
PAUSE_SECONDS = 20.0  # of all commits after such a failure. A causal read gives up after 30 (repl.causal_read_timeout)
REMERGE_SECONDS = 30.0  # after a partition, until the members connect and agree (evs.suspect_timeout, evs.inactive_timeout)
SEEK_SECONDS = 60.0  # without a Primary component. Members that are all up form it in a few seconds
SETTLE_SECONDS = 3600.0  # for a donor without a visible joiner: it runs a backup, or an SST to an undeclared member

# The health checks of load balancers.
NOTICE_SECONDS = 3.0  # until they notice the drain flag: two checks take 2.5 seconds (inter and fastinter of haproxy.cfg)
DOWN_SECONDS = 10.0  # until they notice that a member is down
RETURN_SECONDS = 60.0  # until they succeed again for a member that returns to service
DONOR_SECONDS = 10.0  # the same for the donor of the last start, which is Synced again before HAProxy knows it
