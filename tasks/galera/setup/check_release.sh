# shellcheck shell=sh
# A hook of apt, which prints the files of the packages that it will install. Refuse to move an installed server to the release $1,
# unless the library does that (install_stopped.sh). $2: the file that makes apt call this hook.
[ -z "$NORNIR_STACK_UPGRADES_SERVER" ] || exit 0
release_of() { sed 's/^[0-9]*://' | cut -d . -f 1,2; }
installed=$(dpkg-query -W -f '${db:Status-Status} ${Version}\n' mariadb-server 2>/dev/null | sed -n 's/^installed //p' | release_of)
[ -n "$installed" ] && [ "$installed" != "$1" ] || exit 0
while IFS= read -r file; do
    case $(dpkg-deb -f "$file" Package) in mariadb-server | mariadb-server-core) ;; *) continue ;; esac
    [ "$(dpkg-deb -f "$file" Version | release_of)" = "$1" ] || continue
    echo "This would upgrade a member of a Galera cluster from MariaDB $installed to $1 without checks or a backup." >&2
    echo "Run galera.upgrade first. If this host is no longer a member, delete $2." >&2
    exit 1
done
