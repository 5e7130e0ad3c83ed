# shellcheck shell=sh
# Succeed if RabbitMQ's user openstack has the password from stdin and all permissions, and if guest/guest cannot log in.
# Debian 13's wrapper passes stdin on only if there are two arguments, so there is no --quiet.
rabbitmqctl authenticate_user openstack >/dev/null 2>&1 &&
    rabbitmqctl --quiet list_user_permissions openstack </dev/null | grep -qx '/[[:space:]]\.\*[[:space:]]\.\*[[:space:]]\.\*' &&
    ! echo guest | rabbitmqctl authenticate_user guest >/dev/null 2>&1
