# shellcheck shell=sh
# Stop a RabbitMQ that does not have the options of a cluster, and rename its data.
set -eu
data=/var/lib/rabbitmq/mnesia
if [ -e /etc/rabbitmq/conf.d/50-nornir-stack.conf ] || [ ! -d $data ]; then exit 0; fi
systemctl stop rabbitmq-server.service
if [ -d $data.before-conversion ]; then
    rm -rf $data # a reboot has started the server without data
else
    mv -T $data $data.before-conversion
fi
