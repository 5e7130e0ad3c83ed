# shellcheck shell=sh
# Save /etc and the names of the active services in SAVE.new. Arguments: SAVE USER...
# With the users of the services, also dump the databases, and write the statements that undo the conversion in them.
set -eu
save=$1
shift
umask 077
rm -rf "$save.new"
trap 'rm -rf "$save.new"' EXIT
mkdir -p "$save.new"
cd "$save.new"
cp -a /etc etc
systemctl list-units --type=service --state=active,activating --plain --no-legend | cut -d ' ' -f 1 >units
if [ $# -gt 0 ]; then
    mariadb-dump --all-databases --single-transaction --routines --events --result-file=databases.sql
    mariadb-dump --replace --no-create-info --skip-add-locks --skip-disable-keys keystone endpoint >undo.sql
    printf "ALTER USER IF EXISTS '%s'@'%%' REQUIRE NONE;\n" "$@" >>undo.sql
fi
sync -f .
trap - EXIT
