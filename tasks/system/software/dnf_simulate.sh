# shellcheck shell=sh
# Print what dnf would do: dnf_simulate.sh MAX_AGE COUNT PACKAGE...   Install the first COUNT packages, remove the others.
# `stale yes` means that the lists of packages are missing, older than MAX_AGE seconds, or older than the repositories.
export LC_ALL=C
exec </dev/null
max_age=$1 count=$2 removed=; shift 2
# Debug level 3 prints a line for each package. This does not wait for another dnf. The transaction waits.
simulate() { dnf -C -d 3 --assumeno --setopt=exit_on_lock=True --setopt=clean_requirements_on_remove=False "$@" 2>&1; }
set -- "$@" --end
while [ "$count" -gt 0 ]; do set -- "$@" "$1"; shift; count=$((count - 1)); done
while [ "$1" != --end ]; do removed="$removed $1"; shift; done
shift
if [ -n "$removed" ]; then
    # rpm needs no lock to find packages that depend on the removed ones. It prints only direct dependencies, dnf prints all.
    # shellcheck disable=SC2086  # a list of names
    { rpm -q --qf 'leaves %{NAME} %{EVR}\n' $removed; rpm -e --test $removed 2>&1 || simulate remove $removed; }
fi
if [ $# = 0 ]; then exit 0; fi
# shellcheck disable=SC2012  # the newest file, and dnf's names have no white space
lists=$(ls -t /var/cache/dnf/*/repodata/*primary.xml* 2>/dev/null | head -n 1) stale=no
if [ -z "$lists" ] || [ $(($(date +%s) - $(stat -c %Y "$lists"))) -gt "$max_age" ]; then stale=yes; fi
for source in /etc/yum.repos.d /etc/yum.repos.d/*.repo; do
    # shellcheck disable=SC3013  # bash and dash have -nt
    if [ "$source" -nt "$lists" ]; then stale=yes; fi
done
echo "stale $stale"
for name; do echo "asked $name"; done
simulate --setopt=install_weak_deps=False install "$@"
:
