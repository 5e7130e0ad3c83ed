# shellcheck shell=sh disable=SC2086,SC2154  # the lists have paths without spaces; common.sh sets them
# Start a network change. OWNER, TIMEOUT (seconds) and FORMAT are set. The generated end of the script calls, in this order:
# prepare, put_script NAME <BASE64, save_file PATH, start.
# Exit codes: 75 if another change is pending (its owner is printed), 76 without systemd,
# 78 if the state of a change has a later format (its version is printed).
set -e
NEW=$STATE.new

# A controller that was killed before it started the timer has changed nothing: the steps start later, and create `output`.
is_abandoned() {
    [ ! -e "$STATE/output" ] && [ ! -e "$STATE/verdict" ] &&
        ! systemctl is-active -q "$UNIT.timer" "$UNIT.service" "$UNIT-apply.service"
}

stop_units() { systemctl stop "$UNIT.timer" "$UNIT-lock.service" "$UNIT-apply.service" 2>/dev/null || :; }

prepare() {
    umask 077
    [ -d /run/systemd/system ] || exit 76
    mkdir -p "$BASE"
    exec 7>>"$START_LOCK"
    flock 7
    rm -rf -- "$NEW"
    version=$(sed -n 's/^format \([0-9][0-9]*\)$/\1/p' "$STATE/format" 2>/dev/null) || version=
    if [ "${version:-1}" -gt "$FORMAT" ]; then
        echo "$version"
        exit 78
    fi
    if [ -d "$STATE" ] && is_abandoned; then
        mv -T -- "$STATE" "$NEW"
        rm -rf -- "$NEW"
    fi
    if [ -d "$STATE" ]; then
        cat "$STATE/owner"
        exit 75
    fi
    mkdir -p "$NEW/files"
    started=
    trap 'rm -rf -- "$NEW"; [ "$started" ] || { stop_units; rm -f -- $unit_files; rm -rf -- "$STATE"; }' EXIT
    trap 'exit 1' HUP INT TERM # otherwise a pending change without a timer would remain
    count=0
}

put_script() { base64 -d >"$NEW/$1"; }

save_file() {
    count=$((count + 1))
    printf %s "$1" >"$NEW/files/$count.path"
    if [ -e "$1" ] || [ -L "$1" ]; then cp -aT -- "$1" "$NEW/files/$count"; fi
    if [ -L "$1" ]; then save_file "$(readlink -f -- "$1")"; fi
}

# put_unit NAME TARGET <TEXT: write a unit, and enable it for a target.
put_unit() {
    cat >"$SYSTEMD/$1"
    chmod 0644 "$SYSTEMD/$1"
    mkdir -p "$SYSTEMD/$2.wants"
    ln -sf "$SYSTEMD/$1" "$SYSTEMD/$2.wants/"
}

# The boot unit ends before any service reads the files. It also runs the generators again, which ran before it (netplan).
put_units() {
    put_unit "$UNIT-boot.service" sysinit.target <<END
[Unit]
Description=Roll back the files of an unconfirmed network change
DefaultDependencies=no
RequiresMountsFor=$STATE
ConditionPathExists=$STATE
After=local-fs.target systemd-remount-fs.service
Before=network-pre.target sysinit.target shutdown.target systemd-networkd.service networking.service network.service
Before=NetworkManager.service nftables.service firewalld.service iptables.service ip6tables.service
Before=netfilter-persistent.service ufw.service openvswitch-switch.service ovsdb-server.service systemd-sysctl.service
Wants=network-pre.target
Conflicts=shutdown.target
[Service]
Type=oneshot
ExecStart=/bin/sh $STATE/rollback.sh boot
END
    put_unit "$UNIT-late.service" multi-user.target <<END
[Unit]
Description=Roll back an unconfirmed network change
ConditionPathExists=$STATE
After=network.target $UNIT-boot.service openvswitch-switch.service firewalld.service nftables.service
[Service]
Type=oneshot
ExecStart=/bin/sh $STATE/rollback.sh late
END
}

# Units of an earlier change may be about to end.
wait_for_old_units() {
    tries=0
    while [ -n "$(systemctl list-units --all --plain --no-legend "$UNIT.*" "$UNIT-lock.*" "$UNIT-apply.*")" ] &&
        [ $tries -lt 50 ]; do
        sleep 0.1
        tries=$((tries + 1))
    done
}

start() {
    holder=$(cat "$LOCK" 2>/dev/null) || holder=
    echo "${holder:-$OWNER}" >"$NEW/owner"
    echo "format $FORMAT" >"$NEW/format"
    save_network "$NEW/network"
    put_units
    wait_for_old_units
    rm -rf -- "$RECORD"
    mv -T -- "$NEW" "$STATE"
    find "$STATE" $unit_files -exec sync -- $unit_folders "$BASE" {} +
    systemd-run --quiet --collect --unit="$UNIT" --on-active="${TIMEOUT}s" --timer-property=AccuracySec=100ms \
        /bin/sh "$STATE/rollback.sh" timer
    systemd-run --quiet --collect --unit="$UNIT-lock" /bin/sh "$STATE/hold_lock.sh"
    systemd-run --quiet --collect --unit="$UNIT-apply" /bin/sh "$STATE/apply.sh"
    started=yes
}
