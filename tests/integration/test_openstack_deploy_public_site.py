"""What users reach through Apache, on a cloud with Keystone, Swift and the dashboard."""

import pytest

from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF
from nornir_stack.tasks.openstack.swift.proxy_config import S3_FILTER
from nornir_stack.tasks.openstack.swift.s3 import deploy_s3
from tests.integration.cloud_lab import address, enter, well
from tests.integration.s3_refusals import check_s3_refusals
from tests.integration.test_openstack_deploy_https import PAGE, site

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


@pytest.fixture(scope="module")
def lab(boot):
    return boot("c1", image="cloud")


@pytest.fixture(scope="module")
def nr(lab, tmp_path_factory):
    folder = tmp_path_factory.mktemp("cloud")
    well(deploy().run(site(lab, folder, https=True)))
    return site(lab, folder, https=True)  # now with the CA


def test_s3_refuses_what_swift_would_ignore(lab, nr) -> None:
    """A deployment adds the filter to a proxy that has S3 without it, as release 0.1.0 left it."""
    well(deploy_s3().run(nr))
    check_s3_refusals(nr)
    enter(lab, "c1", f"sed -i '/^pipeline/s/ {S3_FILTER}//' {PROXY_CONF}; rm /usr/lib/python3/dist-packages/{S3_FILTER}.py")
    enter(lab, "c1", "systemctl restart swift-proxy")
    well(deploy().run(nr))
    check_s3_refusals(nr)
    assert well(deploy_s3().run(nr)).changed == ()


def test_apache_starts_after_an_update_of_the_dashboard(lab, nr) -> None:
    """dpkg-reconfigure runs the script that each update of the package runs."""
    enter(lab, "c1", "dpkg-reconfigure --frontend=noninteractive openstack-dashboard-apache")
    enter(lab, "c1", "systemctl restart apache2")
    assert enter(lab, "c1", PAGE, AUTHORITY, f"https://{address(lab, 'c1')}") == "200"
    assert well(deploy().run(nr)).changed == ()
