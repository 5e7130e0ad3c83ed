# shellcheck shell=sh
# Wait until no start script or mariadb-upgrade changes the system tables. Usage: SECONDS
# If the client of an upgrade has not logged in after so many seconds, print the PIDs of both, and end.

# mariadb-upgrade gives its client the statements in a file. The client reads it only after its login.
waiting_for_login() {
    galera_processes | while read -r upgrade name; do
        case $name in
        mariadb-upgrade|mysql_upgrade) ;;
        *) continue ;;
        esac
        shells=$(pgrep -d , -P "$upgrade") || continue
        for client in $(pgrep -P "$upgrade,$shells" -x 'mariadb|mysql'); do
            if [ -f "/proc/$client/fd/0" ] && grep -qs '^pos:[[:space:]]*0$' "/proc/$client/fdinfo/0"; then
                echo "$upgrade $client"
            fi
        done
    done
}

before=
next=0
while
    case $(galera_processes) in
    *debian-start*|*mariadb-upgrade*|*mysql_upgrade*) true ;;
    *) false ;;
    esac
do
    if [ "$(date +%s)" -gt "$next" ]; then
        waiting=$(waiting_for_login)
        if [ -n "$waiting" ] && [ "$waiting" = "$before" ]; then
            echo "$waiting"
            exit
        fi
        before=$waiting
        next=$(($(date +%s) + $1))
    fi
    sleep 0.2
done
