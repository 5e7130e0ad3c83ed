# shellcheck shell=sh
# Print the facts of a host. Each section begins with a line of the record separator and its name.
export LC_ALL=C
section() { printf '\036%s\n' "$1"; }
first_line() { line=; read -r line 2>/dev/null <"$1"; echo "$line"; }
section os; cat /etc/os-release 2>/dev/null || cat /usr/lib/os-release 2>/dev/null
names=$(uname -n -r -m) # in this order
section architecture; echo "${names##* }"; names=${names% *}
section kernel; echo "${names##* }"
section hostname; echo "${names% *}"
section init; if [ -d /run/systemd/system ]; then echo systemd; else cat /proc/1/comm; fi
section cpus; nproc
section memory; cat /proc/meminfo
# cgroup v2, then v1
section limit; cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null
section addresses; ip -o addr show 2>/dev/null
# A hanging network file system must not hang this script.
section mounts; timeout 5 findmnt -P -b -o TARGET,SOURCE,FSTYPE,SIZE,AVAIL,UUID
section selinux
if [ -e /sys/fs/selinux/enforce ]; then cat /sys/fs/selinux/enforce
elif [ -e /etc/selinux/config ]; then echo off; fi
section virtualization; systemd-detect-virt 2>/dev/null || echo none
section machine-id; first_line /etc/machine-id
section boot-id; first_line /proc/sys/kernel/random/boot_id
:
