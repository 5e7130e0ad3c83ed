# shellcheck shell=sh
# Move the save to a new folder of the archive, together with the data of the old RabbitMQ. Arguments: SAVE ARCHIVE
set -eu
if [ -d "$1" ]; then mv -T "$1" "$1.closed"; fi # one step, even if the archive is on another disk
[ -d "$1.closed" ] || exit 0
if [ -d /var/lib/rabbitmq/mnesia.before-conversion ]; then mv /var/lib/rabbitmq/mnesia.before-conversion "$1.closed/"; fi
mkdir -p "$2"
mv -T "$1.closed" "$2/$(date -u +%Y%m%dT%H%M%SZ)"
