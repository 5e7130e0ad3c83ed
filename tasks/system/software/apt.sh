# shellcheck shell=sh
# shellcheck disable=SC2154  # common.sh comes before this script and sets `seconds`
# Change packages with apt:
#   SECONDS refresh [URI...]           Fetch the lists of packages. The repositories URI must answer.
#   SECONDS upgrade [PACKAGE...]       These packages keep their versions.
#   SECONDS download PACKAGE...        Fill the cache of apt for a later installation.
#   SECONDS hold COUNT PACKAGE...      Hold the first COUNT packages, release the others.
#   SECONDS install NO_START OPTION NAMED PACKAGE...
#       NO_START: `yes` starts no services, and disables those of the packages NAMED. OPTION: for apt-get install.
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none

# dpkg and `apt-get update` do not wait for a lock, whatever DPkg::Lock::Timeout says.
is_locked() {
    case $2 in
    *'Could not get lock'* | *'Unable to acquire the dpkg frontend lock'* | *'is locked by another process'*) return 0 ;;
    *'Unable to lock'* | *'lock was locked by'*) return 0 ;;
    esac
    return 1
}

run_apt() {
    retry apt-get -y -q -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold \
        -o "DPkg::Lock::Timeout=$seconds" -o Acquire::Retries=3 "$@"
}

# `apt-get update` fails if one repository is gone, but apt can install packages from the others. So check its output: all errors
# are those of repositories, and another repository answers.
others_answer() {
    if printf '%s\n' "$output" | grep '^E: ' | grep -qv "^E: \(The repository '\|Failed to fetch \|Some index files \)"; then return 1; fi
    # A line is `Hit:1 http://deb.debian.org/debian bookworm InRelease`. A folder has `Get` before `Err`.
    failed=$(printf '%s\n' "$output" | sed -n 's/^Err:[0-9]* \([^ ]* [^ ]*\) .*/\1/p')
    printf '%s\n' "$output" | sed -n 's/^\(Hit\|Get\):[0-9]* \([^ ]* [^ ]*\) .*/\2/p' | grep -qvxF "$failed"
}

# Complete the work of a dpkg that was interrupted.
finish_interrupted() {
    # shellcheck disable=SC2010  # the names are numbers
    if [ -n "$(dpkg --audit)" ] || ls /var/lib/dpkg/updates | grep -q .; then
        retry dpkg --force-confdef --force-confold --configure -a
    fi
}

# Before a start of a service, invoke-rc.d and deb-systemd-invoke ask /usr/sbin/policy-rc.d. Its status 101 means no.
# The host's own policy-rc.d is restored afterwards. If this script was killed, $own still exists, and the next transaction
# continues without starts. After a reboot our policy-rc.d only stops the new units, and only until they are enabled.
# It lets the host's sshd restart: if a dependency upgrades that, the old process can no longer serve new logins.
own=/var/lib/nornir-stack/no-start policy=/usr/sbin/policy-rc.d
preset=/etc/systemd/system-preset/00-nornir-stack-no-start.preset

list_installed() { dpkg-query -W -f '${db:Status-Abbrev}|${Package}|${source:Package}\n' | grep '^.i ' | cut -d'|' -f2- | sort; }

forbid_starts() {
    mkdir -p "$own" || exit 1
    if [ ! -e "$own/before" ]; then
        if ! list_installed >"$own/before.new" || ! mv "$own/before.new" "$own/before"; then exit 1; fi
    fi
    # shellcheck disable=SC2086  # a list of names
    printf '%s\n' $named >>"$own/named"
    if [ -e "$policy" ] || [ -L "$policy" ]; then grep -qs nornir-stack "$policy" || mv "$policy" "$own/policy-rc.d"; fi
    rm -f "$policy"
    cat >"$policy" <<END
#!/bin/sh
# nornir-stack: no service starts while packages are installed
is_sshd() { printf '%s\\n' "\$@" | grep -qxE 'ssh(\\.service|\\.socket)?' && grep -q '^openssh-server|' $own/before; }
if [ "\$(cat /proc/sys/kernel/random/boot_id)" = "$(cat /proc/sys/kernel/random/boot_id)" ] && ! is_sshd "\$@"; then exit 101; fi
for word; do
    if grep -qsxF -e "disable \$word" -e "disable \$word.service" $preset && ! systemctl -q is-enabled "\$word"; then exit 101; fi
done
if [ -x $own/policy-rc.d ]; then exec $own/policy-rc.d "\$@"; fi
exit 0
END
    chmod 0755 "$policy"
    write_hook
    sync -- "$own"/* "$own" "$policy" "${policy%/*}" 2>/dev/null
}

# A package enables its units unless a preset disables them (deb-systemd-helper). apt gives this hook the files of the packages before
# it unpacks them. So the units are never enabled, and do not start at the boot after a power cut.
write_hook() {
    {
        echo "own=$own preset=$preset"
        cat <<'END'
while read -r file; do
    echo "$(dpkg-deb -W --showformat='${Package}|${source:Package}' "$file")|$file"
done >"$own/files"
sources=$(while IFS='|' read -r name source file; do
    if grep -qxF "$name" "$own/named"; then echo "$source"; fi
done <"$own/files")
mkdir -p "${preset%/*}" || exit
while IFS='|' read -r name source file; do
    if echo "$sources" | grep -qxF "$source" && ! cut -d'|' -f1 "$own/before" | grep -qxF "$name"; then
        dpkg-deb --fsys-tarfile "$file" | tar -t
    fi
done <"$own/files" | sed -En 's#^\.(/usr)?/lib/systemd/system/([^/@]*\.(service|socket|timer|path))$#disable \2#p' >>"$preset"
sync -- "$preset" "${preset%/*}" "${preset%/*/*}"
END
    } >"$own/hook" || exit 1
    hook="DPkg::Pre-Install-Pkgs::=/bin/sh $own/hook"
}

allow_starts() {
    if [ -e "$own/policy-rc.d" ] || [ -L "$own/policy-rc.d" ]; then mv -f "$own/policy-rc.d" "$policy"
    elif grep -qs nornir-stack "$policy"; then rm -f "$policy"; fi
}

# Disable the units of all new packages that have the same source package as a named one, such as mariadb-server and
# mariadb-server-10.5, or percona-xtradb-cluster and -server.
disable_new_units() {
    list_installed >"$own/after"
    sources=$(grep -hFf "$own/named" "$own/after" | while IFS='|' read -r name source; do
        if grep -qxF "$name" "$own/named"; then echo "$source"; fi
    done | sort -u)
    comm -13 "$own/before" "$own/after" | while IFS='|' read -r name source; do
        if printf '%s\n' "$sources" | grep -qxF "$source"; then dpkg -L "$name"; fi
    done | disable_units
}

clean_up() {
    status=$?
    trap - EXIT
    allow_starts
    if [ -d "$own" ]; then
        disable_new_units || status=1
        if [ "$status" = 0 ] || [ -z "$(dpkg --audit)" ]; then
            rm -rf "$preset" "$own"
            rmdir "${preset%/*}" /var/lib/nornir-stack 2>/dev/null
        fi
    fi
    exit "$status"
}

action=$1; shift
case $action in
refresh)
    # The lists have the times of the server. So the time of their directory tells when they were fetched.
    retry apt-get -q -o Acquire::Retries=3 update
    status=$?
    # apt keeps the old lists of a repository that fails, and forgets the failure. Patching and the health check read it here.
    unreachable=/var/cache/apt/nornir-stack-unreachable
    printf '%s\n' "$output" | sed -n -e 's|://[^/ ]*@|://|' -e 's/^[EW]: Failed to fetch \([^ ]*\) .*/\1/p' \
        -e "s/^E: The repository '\([^ ]*\) .*/\1/p" >"$unreachable"
    [ -s "$unreachable" ] || rm -f "$unreachable"
    if [ "$status" != 0 ] && ! others_answer; then exit "$status"; fi
    # apt-get only warns if it cannot connect to a repository.
    for uri; do
        if printf '%s\n' "$output" | grep '^[EW]: ' | grep -F "${uri%/}" >&2; then exit 100; fi
    done
    touch /var/lib/apt/lists
    ;;
upgrade)
    if [ $# != 0 ]; then
        # Unlike a hold, this pin cannot outlive the run. The first pin of a package counts (apt_preferences(5)).
        pins=$(mktemp) || exit
        trap 'rm -f "$pins"' EXIT
        printf 'Package: %s\nPin: release a=now\nPin-Priority: 1001\n\n' "$*" >"$pins"
        if [ -e /etc/apt/preferences ]; then cat /etc/apt/preferences >>"$pins" || exit; fi
        set -- -o "Dir::Etc::Preferences=$pins"
    fi
    finish_interrupted && run_apt "$@" --with-new-pkgs upgrade
    ;;
download)
    run_apt --no-install-recommends --download-only install "$@"
    ;;
hold)
    count=$1; shift
    while [ "$count" -gt 0 ]; do retry apt-mark hold "$1" || exit; shift; count=$((count - 1)); done
    while [ $# -gt 0 ]; do retry apt-mark unhold "$1" || exit; shift; done
    ;;
install)
    no_start=$1 option=$2 named=$3 hook=''; shift 3
    trap clean_up EXIT
    trap 'exit 143' TERM INT HUP
    if [ "$no_start" = yes ] || [ -d "$own" ]; then forbid_starts; fi
    finish_interrupted || exit
    if [ $# = 0 ]; then exit 0; fi
    run_apt ${hook:+-o "$hook"} --no-install-recommends ${option:+"$option"} install "$@"
    ;;
esac
