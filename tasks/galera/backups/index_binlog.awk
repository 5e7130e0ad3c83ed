# Index the output of mariadb-binlog for one log. The file `table` gets a line for each complete transaction: its offset and its time.
# The standard output is a summary, which log_index.py reads. Consecutive commits share a line of it, unless their times are on
# different sides of `low`, `high` or `future`. Times are YYYYmmddHHMMSS. A line `start` marks the offset `start`.
function stamp(   clock) {
    split($2, clock, ":")
    return sprintf("%s%s%02d%s%s", substr($1, 2, 1) < "7" ? "20" : "19", substr($1, 2), clock[1], clock[2], clock[3])
}
function side(time) {
    if (time > future "") return "future"
    if (time < low "") return "before"
    return time > high "" ? "after" : time
}
function print_commits() {
    if (count) printf "commits %.0f %.0f %.0f %s\n", line - count + 1, count, seqno, last_time
    count = 0
}
function print_start(offset) {
    if (start == "" || offset < start + 0) return
    print_commits()
    print "start"
    start = ""
}
function end_transaction() {
    if (!is_open) return
    is_open = 0
    print_start(began)
    if (xid == "" || xid + 0 != seqno + count || side(time) != side(last_time)) print_commits()
    line++
    printf "%.0f %s\n", began, time >table
    gtids[gtid[1] "-" gtid[2]] = gtid[3]
    last_time = time
    if (xid == "") print "statement", line, is_ddl, time
    else if (!count++) seqno = xid + 0
}
function add_gtids(text,   word) {
    while (match(text, /[0-9]+-[0-9]+-[0-9]+/)) {
        split(substr(text, RSTART, RLENGTH), word, "-")
        gtids[word[1] "-" word[2]] = word[3]
        text = substr(text, RSTART + RLENGTH)
    }
}
function print_gtids(name,   key, text) {
    for (key in gtids) text = text " " key "-" gtids[key]
    print name text
}
# Only a header directly after its offset counts, because the text of a statement can look like one.
/^# at [0-9]+$/ && $3 + 0 > at { at = $3 + 0; at_line = NR; next }
NR == at_line + 1 && /^#[0-9][0-9][0-9][0-9][0-9][0-9] / {
    event = substr($0, index($0, "\t") + 1)
    if (event ~ /^GTID /) {
        if (is_complete) end_transaction()
        split(event, words, " ")
        split(words[2], gtid, "-")
        is_open = 1; is_complete = 0; is_alone = 1; began = at; time = stamp(); xid = ""; is_ddl = event ~ / ddl/
    } else if (event ~ /^Xid = /) {
        xid = substr(event, 7); is_complete = 1
    } else if (event ~ /^Query/) {
        if (is_alone) is_complete = 1
    } else if (event ~ /^Start: / && event ~ / at startup/) {
        print "startup"
    } else if (event ~ /^(Rotate to|Stop)/) {
        closed = stamp()
    } else if (event ~ /^Gtid list /) {
        is_list = 1; $0 = event
    }
}
is_list { add_gtids($0); if (index($0, "]")) { is_list = 0; print_gtids("before") } next }
!is_complete && /^(START TRANSACTION|BEGIN|XA START.*)$/ { is_alone = 0 }
/^(COMMIT|ROLLBACK)$/ { is_complete = 1 }
END {
    if (is_complete) end_transaction()
    print_commits()
    print_start(at + 1e15)
    print_gtids("after")
    if (closed) print "closed", closed
    # The last transaction ends where a torn one begins, or else with the last event.
    if (is_open) printf "%.0f\n", began >table
    printf "last %.0f\n", at
}
