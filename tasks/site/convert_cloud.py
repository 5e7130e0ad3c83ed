"""`site.convert_cloud`: give virtual IPs, TLS and clusters to a cloud that release 0.1.0 installed without them."""

from nornir_stack import Duration, OpenStackClient, Run, chain
from nornir_stack.tasks.openstack.door import CLOUD_HOSTS, convert_in_place


@chain("site.convert_cloud", hosts=CLOUD_HOSTS, needs=[OpenStackClient])
def convert_cloud(run: Run, *, timeout: Duration = 180.0) -> None:
    """Convert a cloud without virtual IPs in place. It gets them, with TLS, and with Galera, RabbitMQ and OVN as clusters of one.

    Begin with a dry run, which says what the inventory needs and which URLs change. The APIs are down during the conversion, and
    instances keep running. The chain first saves the databases and /etc. If a step or a check fails, or after Ctrl-C, it goes back
    to the old cloud. If the run is killed, run it again: it continues.

    Args:
        timeout: Seconds until services answer and agents report, after their start.
    """
    convert_in_place(run, timeout)
