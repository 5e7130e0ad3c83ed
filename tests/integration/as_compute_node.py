"""Runs on a compute node of the lab: send requests with the logins of its nova.conf, and print the status of each as JSON.

The arguments are the IDs of an instance, a volume and a network of another project.
"""

import json
import ssl
import sys
from configparser import ConfigParser
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

from keystoneauth1.identity.generic import Password
from keystoneauth1.session import Session

amqp = import_module("amqp")  # only the hosts have it
LOGIN = ("auth_url", "username", "password", "user_domain_name", "project_name", "project_domain_name")

options = ConfigParser(interpolation=None, strict=False)
options.read("/etc/nova/nova.conf")
keystone = options["neutron"]
session = Session(Password(**{key: keystone[key] for key in LOGIN}), verify=keystone["cafile"])
broker = urlsplit(options["DEFAULT"]["transport_url"])
server, volume, network = sys.argv[1:]


def request(service: str, method: str, path: str, **more: Any) -> int:
    """Send the token as that of a service too, as Nova does."""
    endpoint = {"service_type": service, "interface": "internal"}
    headers = {"X-Service-Token": session.get_token()}
    return int(session.request(path, method, endpoint_filter=endpoint, headers=headers, raise_exc=False, **more).status_code)


def reserve_volume() -> list[int]:
    """Create and delete an attachment, as the delayed offload of a shelved instance does."""
    endpoint = {"service_type": "volumev3", "interface": "internal"}
    headers = {"X-Service-Token": session.get_token(), "OpenStack-API-Version": "volume 3.44"}
    body = {"attachment": {"volume_uuid": volume, "instance_uuid": server}}
    created = session.post("/attachments", endpoint_filter=endpoint, headers=headers, json=body)
    deleted = session.delete(f"/attachments/{created.json()['attachment']['id']}", endpoint_filter=endpoint, headers=headers)
    return [created.status_code, deleted.status_code]


def use_broker(method: str, *arguments: str, vhost: str = "/") -> int:
    tls = {"ca_certs": keystone["cafile"], "cert_reqs": ssl.CERT_REQUIRED, "server_hostname": broker.hostname}
    address = f"{broker.hostname}:{broker.port}"
    try:
        with amqp.Connection(address, broker.username, broker.password, virtual_host=vhost, ssl=tls) as connection:
            getattr(connection.channel(), method)(*arguments)
    except amqp.AMQPError as error:
        return int(error.code)
    return 200


own_queue = f"compute.{options['DEFAULT'].get('host', 'host2')}"
statuses = {
    "list resource providers": request("placement", "GET", "/resource_providers"),
    "show the server": request("compute", "GET", f"/servers/{server}"),
    "show the volume": request("volumev3", "GET", f"/volumes/{volume}"),
    "show the network": request("network", "GET", f"/v2.0/networks/{network}"),
    "bind the own queue": use_broker("queue_bind", own_queue, "nova", own_queue),
    "reserve the volume": reserve_volume(),
    "create a user": request("identity", "POST", "/users", json={"user": {"name": "made-by-a-node"}}),
    "list all servers": request("compute", "GET", "/servers?all_tenants=1"),
    "list the compute services": request("compute", "GET", "/os-services"),
    "rename the server": request("compute", "PUT", f"/servers/{server}", json={"server": {"name": "hello"}}),
    "list all volumes": request("volumev3", "GET", "/volumes?all_tenants=1"),
    "rename the volume": request("volumev3", "PUT", f"/volumes/{volume}", json={"volume": {"name": "renamed"}}),
    "delete the network": request("network", "DELETE", f"/v2.0/networks/{network}"),
    "read the conductor's queue": use_broker("basic_get", "conductor"),
    "read another node's queue": use_broker("basic_get", "compute.host1"),
    "get a copy of the conductor's calls": use_broker("queue_bind", own_queue, "nova", "conductor"),
    "read Cinder's queue": use_broker("basic_get", "cinder-scheduler", vhost="services"),
    "delete the volume": request("volumev3", "DELETE", f"/volumes/{volume}"),
}
sys.stdout.write(json.dumps(statuses))
