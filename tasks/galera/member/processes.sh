# shellcheck shell=sh
# Print "PID NAME" for each process of MariaDB, Galera and their tools on this host. Leave out zombies and the processes of
# containers, which have a PID namespace of their own: they belong to other hosts.
galera_processes() {
    for process in /proc/[0-9]*; do
        IFS= read -r name 2>/dev/null <"$process/comm" || continue
        case $name in
        mariadbd|mysqld|mysqld_safe|mariadbd-safe|wsrep_sst_*|garbd|debian-start|mariadb-upgrade|mysql_upgrade) ;;
        *) continue ;;
        esac
        # Another run may be asking the program for its version or its options.
        if grep -qzxE -e '--(help|version|print-defaults)' "$process/cmdline" 2>/dev/null; then continue; fi
        foreign=
        while read -r key first more; do
            case $key in
            NSpid:) foreign=$more ;;
            State:) [ "$first" != Z ] || foreign=zombie ;;
            esac
        done 2>/dev/null <"$process/status"
        [ -n "$foreign" ] || echo "${process#/proc/} $name"
    done
}
