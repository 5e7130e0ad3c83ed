# shellcheck shell=sh
# Print the state of unit $1. $2: how many times to read again, every 0.2 seconds, while the unit changes its state.
# $3 = 1: return only after two equal reads. A simple service that exits immediately is `active` for a moment.
export LC_ALL=C
reads=$2 twice=$3 last=
while :; do
    now=$(systemctl show --no-pager -p Id,LoadState,ActiveState,SubState,UnitFileState,Result,MainPID,NRestarts \
        -p NeedDaemonReload,CanReload,ActiveEnterTimestampMonotonic -- "$1")
    case $now in
    *ActiveState=activating* | *ActiveState=deactivating* | *ActiveState=reloading* | *ActiveState=refreshing*) ;;
    *) if [ "$twice" = 0 ] || [ "$now" = "$last" ]; then break; fi ;;
    esac
    if [ "$reads" -le 0 ]; then break; fi
    reads=$((reads - 1)) last=$now
    sleep 0.2
done
printf '%s\n' "$now"
# For two kinds of units, UnitFileState does not show whether a boot starts them. A second line replaces it.
case $now in
*UnitFileState=generated*) # the links of an init script decide, systemd-sysv-generator(8)
    case $(systemctl show -p SourcePath -- "$1") in
    */init.d/*) if systemctl is-enabled -q -- "$1" 2>/dev/null; then echo UnitFileState=enabled-sysv; else echo UnitFileState=disabled-sysv; fi ;;
    esac
    ;;
*UnitFileState=indirect*) # the units in Also= decide, such as the socket of a service
    case $(systemctl cat -- "$1" | sed -n 's/^Also *= *//p' | xargs -r systemctl is-enabled -- 2>/dev/null | sort -u | xargs) in
    enabled) echo UnitFileState=enabled ;;
    disabled) echo UnitFileState=disabled ;;
    'disabled enabled') echo UnitFileState=enabled-partly ;;
    esac
    ;;
esac
