"""The names of the accounts in Keystone and RabbitMQ that are not administrators, and of their roles."""

SERVICE_PROJECT = "service"
NODE_PROJECT = "compute-nodes"  # it owns nothing
NODE_ROLE = "compute-node"
NODE_PREFIX = "compute-node."
# A compute node gets the token with which Neutron reports a port to Nova. And it can tell the conductor where to send Nova's
# service token, because a message brings its own catalog (nova/context.py). So both are tokens of this user.
DELEGATE = "nova-delegate"
DELEGATE_ROLE = "nova-delegate"

# Who may answer a call may write to any queue of that virtual host, and a service believes the roles that a message claims.
# So the services that a compute node never calls have their own virtual host.
SHARED_VHOST, PRIVATE_VHOST = "/", "services"
MESSAGES_USER = "openstack"


def node_account(host: str) -> str:
    """Return the name of a compute node's user, in Keystone and in RabbitMQ."""
    return NODE_PREFIX + host
