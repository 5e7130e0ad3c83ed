# shellcheck shell=sh
# The beginning of the script that runs all health checks. Nothing is written, because a disk may be full.
export LC_ALL=C SYSTEMD_COLORS=0 SYSTEMD_PAGER=
IFS='
'
# section NAME: begin a section of the output.
section() { printf '\036%s\n' "$1"; }
has() { command -v "$1" >/dev/null 2>&1; }
_report_timeout() { [ "$1" -ne 124 ] || echo "timed-out $2" >&2; }
# limit SECONDS COMMAND...: run a command that may hang, without its errors. limit_all prints its errors too.
limit() { timeout "$@" </dev/null 2>/dev/null || _report_timeout $? "$2"; }
limit_all() { timeout "$@" </dev/null 2>&1 || _report_timeout $? "$2"; }
# ask SECONDS COMMAND...: run a command that must succeed, because its empty output means that all is well.
unanswered() { echo "unanswered $1" >&2; }
ask() { timeout "$@" </dev/null 2>/dev/null || unanswered "$2"; }
# shellcheck disable=SC2034  # for the checks
if systemd-detect-virt --quiet --container 2>/dev/null; then container=yes; else container=no; fi
section begin; date +%s.%N
section boot-id; cat /proc/sys/kernel/random/boot_id
section machine-id; cat /etc/machine-id 2>/dev/null
