# shellcheck shell=sh
# Create RabbitMQ's user openstack, or change its password. The password comes by stdin.
IFS= read -r password
verb=add_user
if rabbitmqctl --quiet list_users </dev/null | grep -q '^openstack[[:space:]]'; then verb=change_password; fi
# Without --quiet, as in check_rabbitmq_user.sh.
printf '%s\n' "$password" | rabbitmqctl "$verb" openstack >/dev/null
rabbitmqctl --quiet set_permissions openstack '.*' '.*' '.*' </dev/null || exit
# With its default password, any user of this host is an administrator.
if echo guest | rabbitmqctl authenticate_user guest >/dev/null 2>&1; then rabbitmqctl --quiet delete_user guest </dev/null; fi
