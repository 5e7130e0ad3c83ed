# shellcheck shell=sh
# Wait until no start script or mariadb-upgrade changes the system tables.
while
    case $(galera_processes) in
    *debian-start*|*mariadb-upgrade*|*mysql_upgrade*) true ;;
    *) false ;;
    esac
do
    sleep 0.05
done
