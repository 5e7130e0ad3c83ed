# shellcheck shell=sh
# List the installed packages of MariaDB and Galera.
export LC_ALL=C
if command -v dpkg-query >/dev/null; then
    dpkg-query -W -f '${db:Status-Abbrev}|${source:Package}|${Package}\n' | sed -n 's/^.[^nc] *|\(mariadb\|galera\)[^|]*|//p'
else
    rpm -qa --qf '%{NAME}\n' | grep -i -E '^(mariadb|galera)'
fi
:
