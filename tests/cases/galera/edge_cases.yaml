# All edge cases of Galera that the code handles. tests/unit/galera/shorthand.py explains the short forms. `form` and `recover`
# are the complete decisions of galera.deploy and galera.recover. `says` has parts of sentences that their plans must show.
- case: fresh cluster
  source: OpenStack-Ansible rebuilds a node as a second cluster; kolla bootstraps the first of the group only if no volume existed
  seen: {db1: empty, db2: empty, db3: empty}
  form: bootstrap db1 at 0:-1 fresh; join db2 db3; restart db1
  recover: bootstrap db1 at 0:-1 fresh; join db2 db3; restart db1
  says: [No member has data, db1 will be bootstrapped as a new cluster]
- case: fresh, Debian initialised the data directories
  source: debian/mariadb-server.postinst runs mysql_install_db
  seen: {db1: never, db2: never, db3: empty}
  form: bootstrap db1 at 0:-1 fresh; join db2 db3; restart db1
- case: fresh, Debian started the standalone servers
  source: Debian starts a service when it is installed
  seen: {db1: standalone, db2: standalone, db3: never}
  form: stop db1 db2; bootstrap db1 at 0:-1 fresh; join db2 db3; restart db1
  says: [db1 runs without Galera]
- case: fresh, but a standalone server holds databases
  source: a join by SST erases what the joiner had
  seen: {db1: empty, db2: standalone databases=shop, db3: empty}
  form: refuse
  recover: refuse
  says: [db2 runs without Galera on its own data]
- case: fresh, a joiner waits for a cluster that never existed
  source: a server with gcomm://db1,db2,db3 and no cluster
  seen: {db1: empty, db2: outside 0, db3: empty}
  form: stop db2; bootstrap db1 at 0:-1 fresh; join db2 db3; restart db1
- case: fresh members, one member unreachable
  source: an unreachable member may be the running cluster
  seen: {db1: empty, db2: gone, db3: empty}
  form: refuse
  recover: refuse
  says: [No answer from db2 (unreachable)]
- case: fresh members, one member named as lost
  source: the operator decides
  seen: {db1: empty, db2: gone, db3: empty}
  lost: [db2]
  form: bootstrap db1 at 0:-1 fresh; join db3; restart db1
  says: ["Excluded: db2"]
- case: fresh members, one data disk not mounted
  source: an unmounted disk looks like an empty member
  seen: {db1: empty, db2: empty unmounted, db3: empty}
  form: refuse
  says: [The data disk of db2 is not mounted]
- case: fresh members, one without a server
  source: a joiner that is not there cannot join
  seen: {db1: empty, db2: empty, db3: empty uninstalled}
  form: refuse
  says: [No database server is installed on db3]
- case: forming, interrupted after the bootstrap
  source: kolla-ansible bootstrap_cluster.yml, the same sequence
  seen: {db1: synced A 3 new databases=, db2: empty, db3: empty}
  form: join db2 db3; restart db1
  says: ["running (db1), so no member will be bootstrapped", db1 was started in bootstrap mode]
- case: forming, interrupted between the two halves of galera_new_cluster
  source: older galera_new_cluster sets systemd's environment and unsets it after the start
  seen: {db1: synced A 3 new residue, db2: empty, db3: empty}
  form: clean db1; join db2 db3; restart db1
- case: forming, the bootstrap has just been started
  source: LP 2161773
  seen: {db1: starting A new, db2: empty, db3: empty}
  form: wait db1
  says: [db1 is starting]
- case: forming, the bootstrapped member was killed immediately
  source: mariadb-operator 1701, a member with a cluster UUID is preferred to one without
  seen: {db1: empty flag, db2: crashed A databases=, db3: empty}
  form: recover db2
  recover: recover db2
  says: [Only --wsrep-recover can read its position]
- case: forming, the bootstrapped member was killed immediately, position known
  source: mariadb-operator 1701
  seen: {db1: empty, db2: "crashed A recovered=A:2 databases=", db3: never}
  form: bootstrap db2 at A:2; join db1 db3; restart db2
- case: forming, killed before the first write set was stored
  source: InnoDB then holds no position
  seen: {db1: empty, db2: "crashed A recovered=0:-1 databases=", db3: empty}
  form: bootstrap db2 at 0:-1 fresh; join db1 db3; restart db2
- case: forming, killed with a UUID but without a seqno
  source: InnoDB then holds no position
  seen: {db1: empty, db2: "crashed A recovered=A:-1 databases=", db3: empty}
  form: bootstrap db2 at A:-1; join db1 db3; restart db2
- case: forming, second member joins
  source: LP 2161773
  seen: {db1: synced A 3 new, db2: receiving 0, db3: empty}
  form: wait db2
  recover: wait db2
  says: [db2 is starting and receives an SST]
- case: forming, second member has joined
  source: kolla-ansible, serial 1 since LP 1947485
  seen: {db1: synced A 9 new, db2: synced A 9, db3: empty}
  form: join db3; restart db1
- case: forming, all have joined
  source: bitnami 52, a static bootstrap flag made a second cluster at the next restart
  seen: {db1: synced A 9 new, db2: synced A 9, db3: synced A 9}
  form: restart db1
  recover: restart db1
  says: [db1 was started in bootstrap mode]
- case: forming, the bootstrapped member is down for its normal restart
  source: an interruption between stop and start
  seen: {db1: down A 9, db2: synced A 11, db3: synced A 11}
  form: join db1
  says: [A Primary component is running (db2 and db3)]
- case: complete
  source: GALERA manual, monitoring the cluster
  seen: {db1: synced A 9, db2: synced A 9, db3: synced A 9}
  form: nothing
  recover: nothing
  says: ["Synced members: db1, db2 and db3"]
- case: complete, with an arbitrator
  source: garbd counts in wsrep_cluster_size and is an empty entry in wsrep_incoming_addresses
  seen: {db1: synced A 9 garbd, db2: synced A 9 garbd}
  form: nothing
- case: complete, addresses unknown
  source: some releases of MariaDB list every member as AUTO
  seen: {db1: "synced A 9 incoming=AUTO,AUTO", db2: "synced A 9 incoming=AUTO,AUTO"}
  form: nothing
- case: complete, a leftover in the configuration of one
  source: mariadb-operator 1626
  seen: {db1: synced A 9, db2: synced A 9 residue, db3: synced A 9}
  form: clean db2
- case: a member that is not declared
  source: wsrep_cluster_size is larger than the inventory
  seen: {db1: "synced A 9 incoming=db1.net,db2.net,db3.net", db2: "synced A 9 incoming=db1.net,db2.net,db3.net"}
  form: refuse
  says: [db1 reports wsrep_cluster_size 3 instead of 2]
- case: a cluster of one
  source: no other member could let it join after a normal restart
  seen: {db1: synced A 9 new}
  form: nothing
- case: one member is Primary
  source: kolla recovery and OpenStack-Ansible's force stop the healthy ones too
  seen: {db1: crashed A flag, db2: synced A 50, db3: down A 40}
  form: join db3 db1
  recover: join db3 db1
  says: [A Primary component is running (db2)]
- case: Primary but not ready
  source: wsrep_ready OFF
  seen: {db1: unready A 50, db2: down A 40, db3: down A 40}
  form: refuse
  recover: refuse
  says: [db1 is Primary but not ready]
- case: all down cleanly
  source: agents that trust the flag alone
  seen: {db1: down A 118, db2: down A 120 flag, db3: down A 119}
  form: bootstrap db2 at A:120; join db3 db1; restart db2
  recover: bootstrap db2 at A:120; join db3 db1; restart db2
  says: ["db2 will be bootstrapped"]
  says_not: [Excluded, Prepared XA, innodb_flush, gvwstate, stopped first, Otherwise]
- case: several flags 1
  source: kubeblocks 2731, parallel shutdown
  seen: {db1: down A 118 flag, db2: down A 120 flag, db3: down A 120}
  form: bootstrap db2 at A:120; unflag db1; join db3 db1; restart db2
- case: flag breaks a tie
  source: Pacemaker galera agent, PR 1323
  seen: {db1: down A 120, db2: down A 120, db3: down A 120 flag}
  form: bootstrap db3 at A:120; join db1 db2; restart db3
- case: declared order breaks a tie
  source: Pacemaker 2017, each node had chosen itself
  seen: {db3: down A 120, db1: down A 120, db2: down A 120}
  form: bootstrap db3 at A:120; join db1 db2; restart db3
- case: stale flag 1
  source: Pacemaker's shortcut takes a flagged node without looking at the others
  seen: {db1: down A 90 flag, db2: "crashed A recovered=A:120", db3: "crashed A recovered=A:119"}
  form: unflag db1; bootstrap db2 at A:120; join db3 db1; restart db2
- case: one stopped cleanly long ago, rest crashed
  source: kolla 2017, LP 1682153
  seen: {db1: down A 90 flag, db2: crashed A, db3: crashed A}
  form: recover db2 db3
  recover: recover db2 db3
  says: [If a member recovers a seqno above 90, Otherwise db1 will be bootstrapped]
- case: all crashed
  source: schemes that always take the first member
  seen: {db1: crashed A, db2: crashed A, db3: crashed A}
  form: recover db1 db2 db3
  recover: recover db1 db2 db3
  says: [The member with the highest recovered seqno will be bootstrapped]
  says_not: [as unsafe]
- case: all crashed, positions known, last second perhaps lost
  source: kolla sets innodb_flush_log_at_trx_commit = 0 since 2025-11
  seen: {db1: "crashed A recovered=A:119", db2: "crashed A recovered=A:120 flush=0", db3: "crashed A recovered=A:118 flush=0"}
  form: bootstrap db2 at A:120; join db1 db3; restart db2
  says: ["After a power cut, or a crash of all servers, the last second of commits can be lost"]
- case: all crashed, one unreachable
  source: its seqno may be the highest
  seen: {db1: "crashed A recovered=A:119", db2: "crashed A recovered=A:120", db3: gone}
  form: refuse
  recover: refuse
  says: ["declare the member lost: lost=db3"]
- case: all crashed, one named as lost
  source: the parameter lost
  seen: {db1: "crashed A recovered=A:119", db2: "crashed A recovered=A:120", db3: gone}
  lost: [db3]
  recover: bootstrap db2 at A:120; join db1; restart db2
  says: ["Excluded: db3. Writes that exist only there are lost"]
- case: named as lost, but it runs
  source: a wrong parameter must not make a second cluster
  seen: {db1: "crashed A recovered=A:119", db2: "crashed A recovered=A:120", db3: synced A 130}
  lost: [db3]
  form: refuse
  recover: refuse
  says: ["db3 is declared lost, but its server is running"]
- case: named as lost, and down
  source: the operator decides, for a member whose recovery fails
  seen: {db1: down A 119, db2: down A 120, db3: crashed A}
  lost: [db3]
  recover: bootstrap db2 at A:120; join db1; restart db2
- case: position of one cannot be recovered
  source: mariadb-operator 1816, a valid seqno is required
  seen: {db1: down A 119, db2: "crashed A recovered=A:-1", db3: down A 118}
  form: refuse
  recover: refuse
  says: [The position of db2 is unknown]
- case: all crashed, gvwstate on all
  source: galera 355, gvwstate.dat is honoured even with --wsrep-new-cluster; the election does not rely on pc.recovery
  seen: {db1: "crashed A recovered=A:119 gvwstate", db2: "crashed A recovered=A:120 gvwstate", db3: "crashed A recovered=A:120 gvwstate"}
  says_not: [gvwstate.dat is empty, innodb_flush]
  form: aside db2; bootstrap db2 at A:120; join db3 db1; restart db2
- case: empty / corrupt gvwstate.dat
  source: galera 354, the start fails with "invalid UUID"
  seen: {db1: "crashed A recovered=A:118 gvbroken", db2: down A 120, db3: down A 119}
  form: aside db1; bootstrap db2 at A:120; join db3 db1; restart db2
- case: empty / corrupt gvwstate.dat on a joiner
  source: galera 354
  seen: {db1: crashed A gvbroken, db2: synced A 120, db3: synced A 120}
  form: aside db1; join db1
- case: zero UUID, -1
  source: mariadb-operator 1108, 1701
  seen: {db1: unsafe flag, db2: down A 120, db3: down A 119}
  form: unflag db1; bootstrap db2 at A:120; join db3 db1; restart db2
- case: wiped data directory
  source: the flag of a missing file counts as 1 (galera saved_state.cpp)
  seen: {db1: empty, db2: down A 120, db3: down A 119}
  form: bootstrap db2 at A:120; join db3 db1; restart db2
- case: data removed, grastate.dat left
  source: a file without data has no position
  seen: {db1: down A 130, db2: down A 120, db3: down A 119}
  without_data: [db1]
  form: bootstrap db2 at A:120; join db3 db1; restart db2
- case: marked as unsafe, yet ahead of the others
  source: mark_unsafe() during DDL zeroes the file and not the data
  seen: {db1: "unsafe recovered=A:130 databases=app", db2: down A 120, db3: down A 119}
  form: refuse
  recover: refuse
  says: ["they reach aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:130. db2 ends at"]
- case: marked as unsafe, not asked yet
  source: mark_unsafe() during DDL zeroes the file and not the data; it may be the most advanced
  seen: {db1: unsafe databases=app, db2: down A 120, db3: down A 119}
  form: recover db1
  recover: recover db1
  says: ["Galera marked the data of db1 as unsafe (zero UUID)", "If a member recovers a seqno above 120"]
- case: marked as unsafe, with one that crashed
  source: both may be the most advanced
  seen: {db1: unsafe databases=app, db2: crashed A, db3: empty}
  form: recover db1 db2
  recover: recover db1 db2
- case: marked as unsafe, with a running cluster, not asked yet
  source: cases, galera/unsafe_ahead.py; an SST would replace data that no other member has
  seen: {db1: synced A 100, db2: synced A 100, db3: unsafe databases=app}
  form: recover db3
  recover: recover db3
  says: ["Only --wsrep-recover can read their position", "If a member is ahead of db1, nothing is changed"]
- case: marked as unsafe, and ahead of the running cluster
  source: cases, galera/unsafe_ahead.py
  seen: {db1: synced A 100, db2: synced A 100, db3: "unsafe databases=app recovered=A:200"}
  form: refuse
  recover: refuse
  says: ["Galera marked the data of db3 as unsafe, but they reach"]
- case: marked as unsafe, and between the positions of the running members
  source: members are read one after the other while clients write
  seen: {db1: synced A 120, db2: "unsafe recovered=A:119 databases=app", db3: synced A 118}
  form: join db2
- case: marked as unsafe, and not ahead of the running cluster
  source: mark_unsafe() during DDL; the member missed writes meanwhile
  seen: {db1: synced A 100, db2: synced A 100, db3: "unsafe databases=app recovered=A:90"}
  form: join db3
  recover: join db3
- case: Percona does not list its arbitrator
  source: percona/galera 230 and 231 (PXC-3796); garbd counts in wsrep_cluster_size and has no entry in wsrep_incoming_addresses
  seen: {db1: synced A 9 size=3, db2: synced A 9 size=3}
  form: nothing
  recover: nothing
- case: marked as unsafe, its position is unreadable
  source: the log of --wsrep-recover has none
  seen: {db1: "unsafe databases=app recovered=0:-1", db2: down A 120, db3: down A 119}
  recover: bootstrap db2 at A:120; join db3 db1; restart db2
  says: ["their position cannot be read. Writes that exist only there are lost"]
- case: marked as unsafe, with non-Primary members
  source: it may be ahead of them
  seen: {db1: unsafe databases=app, db2: outside A 120, db3: outside A 119}
  recover: recover db1
- case: marked as unsafe and ahead, with non-Primary members
  source: the operator decides
  seen: {db1: "unsafe databases=app recovered=A:130", db2: outside A 120, db3: outside A 119}
  recover: refuse
  says: ["they reach aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:130. db2 ends at", "galera.recover keep_data_of=db2"]
- case: marked as unsafe and ahead, with non-Primary members that are kept
  source: the operator decides
  seen: {db1: "unsafe databases=app recovered=A:130", db2: outside A 120, db3: outside A 119}
  keep: db2
  recover: promote db2 at A:120
- case: zero UUID on all
  source: mariadb-operator 1816, an empty cluster was recreated over data
  seen: {db1: unsafe databases=app, db2: unsafe databases=app, db3: unsafe databases=app}
  form: refuse
  recover: recover db1 db2 db3
  says: [No member has a cluster UUID, "Restore a backup, or choose the data to keep", "Galera marked the data of db1 as unsafe"]
  says_not: [Recovered positions]
- case: zero UUID on all, their positions known
  source: what the operator needs to choose
  seen: {db1: "unsafe databases=app recovered=A:9", db2: "unsafe databases=app recovered=A:7", db3: "unsafe databases=app recovered=0:-1"}
  form: refuse
  recover: refuse
  says: [No member has a cluster UUID, "Recovered positions: db1 aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:9, db2"]
  says_not: [", db3 "]
- case: split brain, and the side to be kept has the older release
  source: an older server cannot take an SST from a newer one, so it stays in bootstrap mode until the upgrade
  seen: {db1: synced A 9 new lists=db1, db2: synced A 8 lists=db2 v=11.8.9}
  keep: db1
  recover: stop db2; discard db2; join db2
- case: zero UUID on all, one to be kept
  source: the parameter keep_data_of
  seen: {db1: unsafe databases=app, db2: unsafe databases=app, db3: empty}
  keep: db2
  recover: recover db1 db2
- case: zero UUID on all, one to be kept, its position known
  source: the parameter keep_data_of
  seen: {db1: "unsafe databases=app recovered=A:9", db2: "unsafe databases=app recovered=A:7", db3: empty}
  keep: db2
  recover: discard db1; bootstrap db2 at A:7; join db1 db3; restart db2
  says: ["The operator chose to keep the data of db2 (aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:7)", "db1 (aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:9) will take an SST from db2"]
- case: zero UUID on all, no grastate.dat with databases
  source: grastate.dat removed by hand; InnoDB still knows the position
  seen: {db1: never databases=app, db2: empty, db3: empty}
  form: recover db1
  recover: recover db1
- case: a server that was never in a cluster is bootstrapped
  source: the parameter keep_data_of
  seen: {db1: empty, db2: "never databases=app recovered=0:-1", db3: empty}
  keep: db2
  form: refuse
  recover: bootstrap db2 at 0:-1; join db1 db3; restart db2
- case: kept, but it has nothing
  source: a wrong parameter must not cost data
  seen: {db1: down A 10, db2: empty, db3: empty}
  keep: db2
  recover: refuse
  says: [db2 has no data of a cluster]
- case: kept, but it has nothing, with databases that were never in a cluster
  source: a wrong parameter must not cost data
  seen: {db1: "never databases=app recovered=0:-1", db2: empty, db3: empty}
  keep: db2
  recover: refuse
  says: [db2 has no data of a cluster]
- case: kept, but unreachable
  source: a wrong parameter must not cost data
  seen: {db1: down A 10, db2: gone, db3: empty}
  keep: db2
  recover: refuse
  says: ["db2 did not answer, or is declared lost"]
- case: UUIDs differ
  source: Percona operator K8SPXC-1828; other tools do not compare UUIDs
  seen: {db1: down A 118 flag written=1, db2: down B 500, db3: down A 120 written=1735689540}
  form: refuse
  recover: refuse
  says:
    - "db3 and db1: aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa up to 120, grastate.dat of 2024-12-31 23:59 UTC; db2"
    - "db2: bbbbbbbb-bbbb-bbbb-bbbb-bbbbbbbbbbbb up to 500)"
- case: UUIDs differ, one to be kept
  source: the parameter keep_data_of
  seen: {db1: down A 118, db2: down B 500, db3: down A 120}
  keep: db1
  recover: discard db2; bootstrap db3 at A:120; join db2 db1; restart db3
  says: [db2 (bbbbbbbb]
- case: UUIDs differ after recovery
  source: crashed, and two cluster UUIDs
  seen: {db1: "crashed A recovered=B:7", db2: down A 120, db3: down A 118}
  form: refuse
- case: UUIDs differ, one member without grastate.dat
  source: grastate.dat removed by hand; InnoDB still knows the position
  seen: {db1: "never databases=app recovered=B:7", db2: down A 120, db3: down A 118}
  form: refuse
  says: ["db1: bbbbbbbb-bbbb-bbbb-bbbb-bbbbbbbbbbbb up to 7;"]
- case: UUIDs differ, one runs
  source: joining would erase the data of the other cluster
  seen: {db1: synced A 120, db2: synced A 120, db3: down B 7}
  form: refuse
  recover: refuse
  says: ["db3 (bbbbbbbb", has another cluster UUID than db1]
- case: UUIDs differ, one runs and is to be kept
  source: the parameter keep_data_of
  seen: {db1: synced A 120, db2: synced A 120, db3: down B 7}
  keep: db1
  recover: discard db3; join db3
- case: the running cluster is to be given up
  source: never bootstrap while a Primary component runs
  seen: {db1: synced A 120, db2: synced A 120, db3: down B 7}
  keep: db3
  recover: refuse
  says: [Stop it first to keep the data of db3]
- case: a member ahead of the running cluster
  source: galera 115, re-bootstrapping keeps the UUID
  seen: {db1: synced A 120, db2: synced A 120, db3: down A 130}
  form: refuse
  recover: refuse
  says: [db3, is ahead of db1]
- case: databases that the running cluster does not have
  source: a join by SST erases what the joiner had
  seen: {db1: synced A 120, db2: synced A 120, db3: "never databases=app,shop"}
  form: refuse
  says: ["databases that db1 does not have: shop"]
- case: databases that the running cluster has too
  source: grastate.dat removed by hand to force an SST
  seen: {db1: synced A 120, db2: synced A 120, db3: never databases=app}
  form: join db3
- case: node absent / unreachable
  source: it may be the running cluster
  seen: {db1: down A 120, db2: gone, db3: gone}
  form: refuse
  recover: refuse
  says: [No answer from db2 and db3, "lost=db2,db3"]
- case: no member answers
  source: everything unreachable, and all named as lost
  seen: {db1: gone, db2: gone}
  lost: [db1, db2]
  form: refuse
  recover: refuse
  says: [No member answered]
- case: prepared XA
  source: Pacemaker galera agent, tc-heuristic-recover=rollback
  seen: {db1: "crashed A recovered=A:120 xa=2", db2: "crashed A recovered=A:120", db3: "crashed A recovered=A:119"}
  form: bootstrap db2 at A:120; join db1 db3; restart db2
  says: ["Prepared XA transactions on db1: 2"]
- case: prepared XA on the most advanced
  source: never a candidate behind another
  seen: {db1: "crashed A recovered=A:121 xa=2", db2: "crashed A recovered=A:120", db3: "crashed A recovered=A:119"}
  form: bootstrap db1 at A:121; join db2 db3; restart db1
  says: ["Prepared XA transactions on db1: 2"]
- case: non-Primary but running
  source: GALERA manual, resetting the quorum
  seen: {db1: outside A 118, db2: outside A 120, db3: outside A 119}
  form: refuse
  recover: promote db2 at A:120
  says_not: [Excluded]
  says: [Run galera.recover, "No Primary component: db1, db2 and db3 cannot answer queries"]
- case: non-Primary but running, MariaDB 11.2 or later
  source: MDEV-32800
  seen: {db1: outside A 118 v=11.8.2, db2: outside A 120 v=11.8.2, db3: outside A 119 v=11.8.2}
  recover: stop db1 db2 db3
  says: ["db2 (MariaDB 11.8.2) cannot become Primary while it runs"]
- case: non-Primary but running, with provider options as variables (the plugin wsrep-provider)
  source: measured with Debian's 11.8.9, SET GLOBAL wsrep_provider_pc_bootstrap = ON
  seen: {db1: outside A 118 v=11.8.9 options, db2: outside A 120 v=11.8.9 options, db3: outside A 119 v=11.8.9 options}
  recover: promote db2 at A:120
- case: non-Primary, of two releases, the most advanced has no such variable
  source: the server of the bootstrap member decides
  seen: {db1: outside A 118 v=11.8.9 options, db2: outside A 120 v=10.11.19, db3: outside A 119 v=11.8.9 options}
  recover: promote db2 at A:120
- case: non-Primary survivors, one crashed
  source: the crashed one may be ahead
  seen: {db1: outside A 120, db2: outside A 118, db3: crashed A}
  recover: recover db3
  says: [If a member recovers a seqno above 120]
- case: non-Primary survivors, the crashed one is ahead
  source: never a candidate behind another
  seen: {db1: outside A 118, db2: outside A 120, db3: "crashed A recovered=A:121"}
  recover: stop db1 db2
  says: ["db3 is down, and is the most advanced member"]
- case: non-Primary survivors, the crashed one is not ahead
  source: pc.bootstrap keeps gcache, so an IST is possible
  seen: {db1: outside A 118, db2: outside A 120, db3: "crashed A recovered=A:120"}
  recover: promote db2 at A:120
- case: non-Primary survivor, one unreachable
  source: only after proving that no member is Primary
  seen: {db1: outside A 118, db2: gone, db3: crashed A}
  recover: refuse
- case: non-Primary survivor, the others named as lost
  source: two clusters if the parameter was wrong
  seen: {db1: outside A 118, db2: gone, db3: gone}
  lost: [db2, db3]
  recover: promote db1 at A:118
  says: ["Excluded: db2 and db3. If a server still runs there, there will be two clusters"]
- case: non-Primary, UUIDs differ
  source: two cluster UUIDs
  seen: {db1: outside A 118, db2: outside B 7, db3: down A 118}
  recover: refuse
- case: non-Primary, UUIDs differ, one to be kept
  source: the parameter keep_data_of
  seen: {db1: outside A 118, db2: outside B 7, db3: down A 118}
  keep: db1
  recover: stop db1 db2
- case: non-Primary with a server without Galera
  source: it has nothing to lose, and joins after the promotion
  seen: {db1: outside A 118, db2: outside A 118, db3: standalone}
  recover: promote db1 at A:118
- case: non-Primary, position not known
  source: wsrep_last_committed 18446744073709551615
  seen: {db1: outside A -1, db2: outside A -1}
  recover: stop db1 db2
- case: one cut off from the running component
  source: partition 2+1; it heals by itself when the network does
  seen: {db1: synced A 120, db2: synced A 120, db3: outside A 118}
  form: stop db3; join db3
  recover: stop db3; join db3
  says: [db3 is running but non-Primary]
- case: split brain, two Primary
  source: galera 115, the UUIDs are equal
  seen: {db1: "synced A 120 lists=db1,db2", db2: "synced A 120 lists=db1,db2", db3: synced A 118 lists=db3}
  form: refuse
  recover: refuse
  says: ["db1 and db2 (aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:120); db3"]
- case: split brain, one side to be kept
  source: the parameter keep_data_of
  seen: {db1: "synced A 120 lists=db1,db2 new", db2: "synced A 120 lists=db1,db2", db3: synced A 118 lists=db3 gvbroken}
  keep: db2
  recover: stop db3; discard db3; join db3; restart db1
  says: ["Transactions that db3 committed since the split"]
- case: split brain, UUIDs differ
  source: two clusters
  seen: {db1: "synced A 120 lists=db1,db2", db2: "synced A 120 lists=db1,db2", db3: "synced B 118 lists=db1,db2,db3"}
  form: refuse
- case: split brain, addresses unknown
  source: some releases of MariaDB list every member as AUTO
  seen: {db1: "synced A 120 incoming=AUTO,AUTO", db2: "synced A 120 incoming=AUTO,AUTO", db3: synced A 118 incoming=AUTO}
  form: refuse
- case: read while a member joined
  source: db1 was read a moment before db2 was in the view
  seen: {db1: synced A 3 lists=db1 conf=1, db2: "synced A 3 lists=db1,db2 conf=2"}
  form: refuse
  says: [db1 reports wsrep_cluster_size 1 instead of 2, different values of wsrep_cluster_conf_id]
- case: donor desynced
  source: galera 133; one transfer at a time
  seen: {db1: donor A 120, db2: synced A 120, db3: down A 118}
  form: wait db1
  says: [db1 is a donor]
- case: complete, with one member in a backup
  source: backups set wsrep_desync; a nightly check must not fail because of them
  seen: {db1: donor A 120 desynced, db2: synced A 120, db3: synced A 120}
  form: nothing
  says: ["Synced members: db2 and db3. db1 is desynced"]
- case: complete, with one member under maintenance
  source: a nightly check must not fail because of a host that the inventory skips
  seen: {db1: synced A 120, db2: synced A 120, db3: skipped}
  form: nothing
  says: ["Synced members: db1 and db2."]
- case: all stopped, and the inventory skips one
  source: the skipped member could be ahead
  seen: {db1: down A 120, db2: down A 120, db3: skipped}
  form: refuse
  says: ["Remove 'skip' from the inventory"]
- case: joiner in IST/SST
  source: LP 2161773
  seen: {db1: donor A 120, db2: synced A 120 new, db3: receiving 0}
  form: wait db1 db3
  recover: wait db1 db3
- case: joiner caught up, not yet Synced
  source: LP 2161773
  seen: {db1: synced A 120 new, db2: synced A 120, db3: joined A 119}
  form: wait db3
  says: [db3 is Primary but not ready]
- case: SST fails in a loop
  source: mariadb-docker 398, galera 462; the data directory was wiped before the transfer
  seen: {db1: synced A 120, db2: synced A 120, db3: unsafe, db4: crashing 0}
  form: stop db4; join db3 db4
- case: member paused or hung
  source: SIGSTOP; it may be Primary when it wakes up
  seen: {db1: down A 120, db2: silent A, db3: down A 118}
  form: refuse
  recover: refuse
  says: ["The server on db2 is running, but could not be asked: it does not answer SQL"]
- case: two-node cluster
  source: the survivor is non-Primary; garbd, weights or fencing are needed
  seen: {db1: outside A 120, db2: gone}
  recover: refuse
- case: two-node cluster, the other named as lost
  source: only operator confirmation
  seen: {db1: outside A 120, db2: gone}
  lost: [db2]
  recover: promote db1 at A:120
- case: bootstrap node left in bootstrap mode, all down
  source: bitnami 52; two members would each make a cluster
  seen: {db1: down A 120, db2: down A 119 residue, db3: down A 118 residue}
  form: clean db2 db3; bootstrap db1 at A:120; join db2 db3; restart db1
- case: stale grastate after partition
  source: galera 499; a clean stop deletes gvwstate.dat, so with this file the seqno is of an earlier partition
  seen: {db1: down A 130 gvwstate, db2: down A 120, db3: down A 119 gvwstate}
  form: recover db1 db3
  recover: recover db1 db3
  says: ["db1 did not stop cleanly", "If a member recovers a seqno above 120", "Otherwise db2 will be bootstrapped"]
- case: stale grastate after partition, positions known
  source: galera 499, --wsrep-recover goes before the file
  seen: {db1: "down A 130 gvwstate recovered=A:110", db2: down A 120, db3: "down A 3 gvwstate recovered=A:121"}
  form: aside db3; bootstrap db3 at A:121; join db2 db1; restart db3
- case: stale grastate after partition, recovered in an earlier run
  source: galera 499; the file's seqno was set to -1 then
  seen: {db1: "down A 130 recovered=A:110", db2: down A 120, db3: down A 119}
  form: bootstrap db2 at A:120; join db3 db1; restart db2
- case: server without Galera on a member's data
  source: no other member has its writes
  seen: {db1: down A 120, db2: standalone A 120, db3: down A 120}
  form: refuse
- case: one stopped cleanly, one crashed, one stopped cleanly earlier
  source: LP 1682153; what each outcome of the recovery would mean
  seen: {db1: down A 95 flush=0, db2: crashed A, db3: down A 90 flush=0}
  form: recover db2
  says: [If a member recovers a seqno above 95, "Otherwise db1 will be bootstrapped", "If a member recovers another cluster UUID than aaaa"]
- case: stopped cleanly, with innodb_flush_log_at_trx_commit 0
  source: a clean stop loses nothing
  seen: {db1: down A 90 flush=0, db2: down A 89 flush=0}
  form: bootstrap db1 at A:90; join db2; restart db1
  says_not: [innodb_flush]
- case: crashed, with innodb_flush_log_at_trx_commit 1
  source: servers that are killed lose nothing acknowledged; a power cut may take the last commit without sync_binlog = 1 (measured)
  seen: {db1: "crashed A recovered=A:90 flush=1", db2: down A 89}
  form: bootstrap db1 at A:90; join db2; restart db1
  says_not: [innodb_flush]
- case: a standalone server without data among stopped members
  source: Debian starts a service when it is installed
  seen: {db1: down A 9, db2: standalone}
  form: stop db2; bootstrap db1 at A:9; join db2; restart db1
  says: ["db2 runs without Galera. It will be stopped first"]
  says_not: ["db1 is down. It will be stopped first"]
- case: marked as unsafe, with another cluster UUID
  source: mark_corrupt() zeroes the file and not the data
  seen: {db1: "unsafe recovered=B:3 databases=app", db2: down A 120}
  form: refuse
  recover: refuse
- case: marked as unsafe, and not ahead of the bootstrap member
  source: such a member only joins
  seen: {db1: "unsafe recovered=A:120 databases=app", db2: down A 120}
  form: bootstrap db2 at A:120; join db1; restart db2
  says_not: [cannot be read]
- case: marked as unsafe, recovered without a UUID
  source: mariadb-operator 959, zero UUID with a seqno
  seen: {db1: "unsafe recovered=0:130 databases=app", db2: down A 120}
  form: bootstrap db2 at A:120; join db1; restart db2
- case: zero UUID with a seqno, with a running cluster
  source: mariadb-operator 959
  seen: {db1: synced A 120, db2: "crashed A recovered=0:130 databases=app"}
  form: join db2
- case: behind the fastest, ahead of the slowest of the running cluster
  source: members were read one after the other
  seen: {db1: synced A 120, db2: synced A 118, db3: down A 119}
  form: join db3
- case: another cluster UUID, named as lost
  source: the operator decides
  seen: {db1: synced A 120, db2: synced A 120, db3: down B 7}
  lost: [db3]
  form: nothing
- case: one lost, the others complete
  source: the operator decides
  seen: {db1: synced A 120, db2: synced A 120, db3: gone}
  lost: [db3]
  form: nothing
  recover: nothing
- case: a cluster of two, one lost, the other bootstrapped
  source: no other member could let it join after a normal restart
  seen: {db1: synced A 9 new, db2: gone}
  lost: [db2]
  form: nothing
- case: a stopped member holds a database that was dropped since
  source: it has the cluster's UUID, so the drop reaches it
  seen: {db1: synced A 120, db2: "down A 118 databases=app,old"}
  form: join db2
- case: read while a member joined, the other order
  source: db2 was read a moment before db1 was in the view
  seen: {db1: "synced A 3 lists=db1,db2 conf=2", db2: synced A 3 lists=db2 conf=1}
  form: refuse
- case: read while two joined
  source: members are read at different times
  seen: {db1: synced A 3 lists=db1, db2: "synced A 3 lists=db1,db2", db3: "synced A 3 lists=db2,db3"}
  form: refuse
- case: read while a member joined, addresses unknown
  source: some releases of MariaDB list every member as AUTO
  seen: {db1: "synced A 3 incoming=AUTO", db2: "synced A 3 incoming=AUTO,AUTO"}
  form: refuse
- case: server without Galera on a cluster member without databases
  source: its users and grants may differ
  seen: {db1: down A 120, db2: "standalone A 120 databases="}
  form: refuse
- case: a member serves, its disk and program are elsewhere
  source: a member that serves has its data and its program
  seen: {db1: synced A 9 unmounted, db2: synced A 9 uninstalled}
  form: nothing
- case: non-Primary, MariaDB 11.1
  source: MDEV-32800 came with 11.2
  seen: {db1: outside A 120 v=11.1.6, db2: outside A 118 v=11.1.6}
  recover: promote db1 at A:120
- case: non-Primary, MariaDB 11.2
  source: MDEV-32800 came with 11.2
  seen: {db1: outside A 120 v=11.2.1, db2: outside A 118 v=11.2.1}
  recover: stop db1 db2
- case: non-Primary, version not known
  source: when in doubt, the way that works with every version
  seen: {db1: outside A 120 v=, db2: outside A 118 v=}
  recover: stop db1 db2
  says: ["db1 (MariaDB of unknown version) cannot become Primary"]
- case: split brain, one side to be kept, and an unknown member
  source: the parameter keep_data_of
  seen:
    db1: synced A 120 lists=db1,db2 new
    db2: synced A 120 lists=db1,db2
    db3: synced A 118 lists=db3 residue
    db4: down B 7 gvbroken
    db5: down B 9
    db6: down A 110
  keep: db1
  lost: [db5]
  recover: clean db3; stop db3; discard db3 db4; aside db4; join db3 db6 db4; restart db1
  says: ["keep the data of db1 and db2", "db4 (bbbbbbbb", Transactions that db3 committed since the split]
  says_not: [db4 committed, db6 committed, db5 has]
- case: kept, but named as lost
  source: a wrong parameter must not cost data
  seen: {db1: down A 9, db2: down A 9}
  keep: db2
  lost: [db2]
  recover: refuse
  says: ["db2 did not answer, or is declared lost"]
- case: complete, and one to be kept
  source: a needless parameter changes nothing
  seen: {db1: synced A 9, db2: synced A 9}
  keep: db1
  recover: nothing
- case: marked as unsafe, to be kept, with a crashed one
  source: the parameter keep_data_of
  seen: {db1: unsafe databases=app, db2: crashed A}
  keep: db1
  recover: recover db1 db2
- case: marked as unsafe, to be kept, against another cluster UUID
  source: the parameter keep_data_of
  seen: {db1: "unsafe recovered=A:7 databases=app", db2: down B 9}
  keep: db1
  recover: discard db2; bootstrap db1 at A:7; join db2; restart db1
- case: a server that was never in a cluster, to be kept against a cluster UUID
  source: none is bootstrapped on a zero UUID while a cluster UUID exists
  seen: {db1: "never databases=own recovered=0:-1", db2: down A 5}
  keep: db1
  recover: refuse
  says: [db1 has no data of a cluster]
- case: non-Primary survivor, one down at the same position
  source: pc.bootstrap keeps gcache, so an IST is possible
  seen: {db1: down A 120, db2: outside A 120}
  recover: promote db2 at A:120
- case: complete, the address of one unknown
  source: some releases of MariaDB list members as AUTO
  seen: {db1: synced A 9, db2: "synced A 9 incoming=AUTO,AUTO"}
  form: nothing
- case: complete, the address of the other unknown
  source: some releases of MariaDB list members as AUTO
  seen: {db1: "synced A 9 incoming=AUTO,AUTO", db2: synced A 9}
  form: nothing
- case: all crashed, flushed to the system at each commit
  source: innodb_flush_log_at_trx_commit 2 survives a crash of the server alone
  seen: {db1: "crashed A recovered=A:119 flush=2", db2: "crashed A recovered=A:118 flush=2"}
  form: bootstrap db1 at A:119; join db2; restart db1
  says: ["After a power cut the last second of commits can be lost"]
- case: crashed with another cluster UUID, with one to be kept
  source: the parameter keep_data_of
  seen: {db1: down A 9, db2: "crashed B recovered=B:12"}
  keep: db1
  recover: discard db2; bootstrap db1 at A:9; join db2; restart db1
  says: [db2 (bbbbbbbb]
  says_not: [Galera marked]
- case: a new cluster of two releases
  source: an older server cannot take an SST from a newer one, so it stays in bootstrap mode until the upgrade
  seen: {db1: empty v=11.8.9, db2: empty v=10.11.19, db3: empty v=10.11.19}
  form: bootstrap db2 at 0:-1 fresh; join db3 db1
- case: stopped cleanly, of two releases
  source: an older server cannot take an SST from a newer one, so it stays in bootstrap mode until the upgrade
  seen: {db1: down A 9 v=10.11.19, db2: down A 8 v=11.8.9, db3: down A 7 v=10.11.19}
  form: bootstrap db1 at A:9; join db3 db2
- case: a server that fails and is started again and again
  source: Restart=on-abnormal of mariadb.service hits no limit; each try joins and leaves the cluster
  seen: {db1: synced A 9, db2: synced A 9, db3: crashing A}
  form: stop db3; join db3
  recover: stop db3; join db3
  says: ["db3 crashes and restarts in a loop. It will be stopped, then join"]
- case: a server that fails and is started again and again, and no other runs
  source: its log already has the error
  seen: {db1: down A 9, db2: down A 9, db3: crashing A}
  form: refuse
  recover: refuse
  says: ["The server on db3 crashes and restarts in a loop. Read its error log, then stop its unit"]
- case: marked as unsafe, with one without grastate.dat, and no member has a UUID
  source: both have to be asked before the plan refuses
  seen: {db1: unsafe databases=app, db2: never databases=app, db3: empty}
  form: recover db1 db2
  recover: recover db1 db2
- case: marked as unsafe, with databases, with an empty member
  source: the error lists the databases of each member
  seen: {db1: unsafe databases=app, db2: empty}
  form: refuse
  says: ["databases on db1 (app)"]
  says_not: ["db1 and db2 (app)"]
- case: marked as unsafe, without databases, to be kept, with a crashed one
  source: the parameter keep_data_of
  seen: {db1: unsafe, db2: crashed A}
  keep: db1
  recover: recover db1 db2
