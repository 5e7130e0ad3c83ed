# shellcheck shell=sh
# Create Keystone's first user, role, project and endpoints in region $1, at the internal URL $2 and the public URL $3. The password
# comes by stdin, because all users of a host see the arguments of commands.
IFS= read -r OS_BOOTSTRAP_PASSWORD
export OS_BOOTSTRAP_PASSWORD
exec runuser -u keystone -- keystone-manage bootstrap --bootstrap-region-id "$1" \
    --bootstrap-admin-url "$2" --bootstrap-internal-url "$2" --bootstrap-public-url "$3"
