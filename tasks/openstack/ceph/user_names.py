"""The names under which the services, and libvirt, know their users of Ceph."""

from nornir.core.inventory import Inventory

from nornir_stack.tasks.ceph.door import derive_ceph_user, derive_ceph_uuid

SERVICES_IN_CEPH = ("glance", "nova", "cinder")
LIBVIRT_SERVICES = ("nova", "cinder")  # QEMU opens the disk of an instance as Nova's user, and a volume as Cinder's


def service_of(user: str) -> str:
    """Return the service to which a user of any secret belongs."""
    return user.partition("-")[0]


def current_user(inventory: Inventory, user: str) -> str:
    """Return the user that the service of this one has with the present secret."""
    return derive_ceph_user(inventory, service_of(user))


def libvirt_secret(inventory: Inventory, user: str) -> str:
    """Return the UUID under which libvirt has the key of a user."""
    return derive_ceph_uuid(inventory, f"libvirt {user}")
