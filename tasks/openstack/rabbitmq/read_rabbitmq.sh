# shellcheck shell=sh
# Print whether RabbitMQ has data on this host, and then the status of its cluster, if the server answers.
found=empty
for folder in /var/lib/rabbitmq/mnesia/rabbit@*/; do
    if [ -d "$folder" ]; then found=data; fi
done
echo $found
systemctl is-active --quiet rabbitmq-server.service || exit 0
if status=$(timeout 120 rabbitmqctl -q --formatter json cluster_status 2>/dev/null </dev/null); then printf '%s\n' "$status"; fi
