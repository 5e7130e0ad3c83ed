# shellcheck shell=sh
# Print the installed server's version, the options that only this release reads, whether the system tables are outdated, and the free
# space for packages.
export LC_ALL=C
server=$(command -v mariadbd || command -v mysqld) &&
    version=$("$server" --no-defaults --version | sed 's/^.*Ver //') && echo "server $version" &&
    release=$(echo "$version" | cut -d . -f 1,2) &&
    my_print_defaults "mysqld-$release" "mariadb-$release" "mariadbd-$release" | sed 's/^--/release_option /; s/=.*//'
# mariadb-upgrade waits if another one runs. Debian starts one at each start of the server.
busy=no
for process in /proc/[0-9]*; do IFS= read -r name 2>/dev/null <"$process/comm" && [ "$name" = mariadb-upgrade ] && busy=yes; done
if [ "$busy" = yes ] || mariadb-upgrade --check-if-upgrade-is-needed --silent >/dev/null 2>&1; then echo outdated; fi
stat -f -c 'free %a %S' /usr
