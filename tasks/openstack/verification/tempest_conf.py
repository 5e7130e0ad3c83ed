"""Write tempest.conf for a cloud."""

from collections.abc import Mapping
from pathlib import Path

from nornir_stack import RefusedError
from nornir_stack.tasks.openstack.declared.nova_settings import GlanceImage
from nornir_stack.tasks.openstack.verification.features import CloudFeatures, Guest, PublicNetwork

type Sections = dict[str, Mapping[str, object]]
PREFIX = "nsverify"  # of the names of resources
# Each running class of tests has up to three projects with a router, and some floating IPs. Users need some addresses too.
NEEDED_ADDRESSES = 20
# One scenario leaves a process in the background. Unlike the server of CirrOS, OpenSSH waits as long as that has the session's stderr.
# So errors go to a file, and appear after a failure. The second line is Tempest's default.
SHELL_PROLOGUE = (
    "errors=$(mktemp); exec 2>$errors; trap '[ $? = 0 ] || cat $errors; rm -f $errors' EXIT;"
    " set -eu -o pipefail; PATH=$PATH:/sbin:/usr/sbin;"
)
_SERVICE_NAMES = {
    "nova": "compute",
    "neutron": "network",
    "glance": "image",
    "cinder": "block-storage",
    "swift": "object-store",
}


def usable_network(features: CloudFeatures) -> PublicNetwork | None:
    """Return the provider network for Tempest, unless it would take the last public addresses."""
    network = features.public_network
    return network if network and network.free_addresses >= NEEDED_ADDRESSES else None


def general_options(features: CloudFeatures, folder: Path, authority_file: str) -> Sections:
    """Return the options that do not depend on instances. The password is not among them."""
    network = usable_network(features)
    in_swift = features.extensions.get("object-store", ())
    available = {name: kind in features.services for name, kind in _SERVICE_NAMES.items()}
    return {
        "DEFAULT": {"resource_name_prefix": PREFIX, "log_dir": folder, "log_file": "tempest.log", "use_stderr": False},
        "oslo_concurrency": {"lock_path": folder / "locks"},
        "auth": {f"admin_{key}": value for key, value in features.login.items()},
        "identity": {"uri_v3": features.keystone, "region": features.region, "ca_certificates_file": authority_file},
        "service_available": {**available, "horizon": False},
        "service-clients": {"http_timeout": 180},  # One answer of a busy Nova took 63 s.
        # Nova 2025.1 registers a snapshot in Ceph by Glance's old API for locations, which computes no checksum.
        "image-feature-enabled": {"do_secure_hash": not _is_in_ceph(features)},
        "network": {"public_network_id": network and network.id, "floating_network_name": network and network.name},
        "network-feature-enabled": {
            "api_extensions": ",".join(features.extensions.get("network", ())),
            "floating_ips": network is not None,
            "ipv6_subnet_attributes": True,
            "port_security": "port-security" in features.extensions.get("network", ()),
        },
        "object-storage-feature-enabled": {
            "discoverable_apis": ",".join(in_swift),
            "container_sync": "container_sync" in in_swift,
        },
        "volume-feature-enabled": {
            "api_extensions": ",".join(features.extensions.get("block-storage", ())),
            "backup": features.has_backups,
            "extend_attached_volume": True,
            "enable_volume_image_dep_tests": not _is_in_ceph(features),  # Glance refuses to delete an image that has clones
        },
        "volume": {
            "catalog_type": features.volume_type,
            "max_microversion": features.microversions.get("block-storage"),
            "volume_size": features.guest and features.guest.volume_size,
            "backup_driver": "swift",
            **features.volume_backend,
        },
    }


def compute_options(features: CloudFeatures, guest: Guest, *, other_image: str, other_flavor: str, user: str) -> Sections:
    """Return the options for instances. With `user`, Tempest logs in to them."""
    can_migrate = features.compute_nodes > 1
    network = usable_network(features)
    return {
        "compute": {
            "image_ref": guest.image,
            "image_ref_alt": other_image,
            "flavor_ref": guest.flavor,
            "flavor_ref_alt": other_flavor,
            "max_microversion": features.microversions["compute"],
            "min_compute_nodes": features.compute_nodes,
            "build_interval": 2,
        },
        "compute-feature-enabled": {
            "resize": True,
            "cold_migration": can_migrate,
            "live_migration": can_migrate,
            "volume_backed_live_migration": can_migrate,
            "block_migration_for_live_migration": can_migrate and not _is_in_ceph(features),
            "shelve_migrate": can_migrate,
            "spice_console": False,  # its only test connects to QEMU itself, which only the console proxy may do
            "attach_encrypted_volume": False,  # needs Barbican
            "dhcp_domain": '""',
        },
        "validation": {
            "run_validation": bool(user),
            "image_ssh_user": user,
            "image_alt_ssh_user": user,
            "ssh_shell_prologue": SHELL_PROLOGUE,
            "network_for_ssh": network and network.name,
        },
    }


def _is_in_ceph(features: CloudFeatures) -> bool:
    return features.volume_backend.get("storage_protocol") == "ceph"


def scenario_options(image: GlanceImage | None, guest: Guest) -> Sections:
    """Return the options for the scenarios. Some upload the file of the declared `image` themselves."""
    properties = ",".join(f"{key}:{value}" for key, value in guest.boot_properties.items() if "," not in value)
    return {
        "scenario": {
            "img_file": image and image.file,
            "img_disk_format": image and image.format,
            "img_properties": properties,
            "dhcp_client": '""',  # otherwise a test renews its lease in a way that only CirrOS understands
        }
    }


def format_options(sections: Sections) -> str:
    """Return the text of tempest.conf. An option without a value keeps Tempest's default."""
    lines = ["# Written by nornir_stack (openstack.verify). Tempest gets the password in OS_AUTH__ADMIN_PASSWORD."]
    for section, options in sections.items():
        lines += ["", f"[{section}]"]
        lines += [_format_option(key, str(value)) for key, value in options.items() if value not in {None, ""}]
    return "".join(f"{line}\n" for line in lines)


def _format_option(key: str, value: str) -> str:
    """Return one line. Many values are names from the cloud, and a line break in one would add options."""
    if not value.isprintable():
        raise RefusedError(f"The cloud reports {value!r} for Tempest's option {key}. Remove the control characters there.")
    return f"{key} = {value.replace('$', '$$')}"
