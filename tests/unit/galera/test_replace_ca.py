"""`galera.replace_ca`, and the same change for a new secret of a cloud, on scripted hosts."""

from importlib import import_module
from types import SimpleNamespace

import pytest
from cryptography import x509
from nornir.core.inventory import Group

from nornir_stack import Secret, chain
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.replace_ca import NEXT_AUTHORITY, check_authority_change, replace_ca
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import AUTHORITY
from nornir_stack.tasks.keys.certificate_authority import authority_certificate
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER
from nornir_stack.tasks.openstack.services.topology_values import DATABASE_AUTHORITY
from tests.unit.galera.model_cluster import restarted

TWO = ("synced A 9", "synced A 9")
RELOAD = "SET GLOBAL wsrep_provider_options = 'socket.ssl_reload=1'"
of_cloud = import_module("nornir_stack.tasks.openstack.mariadb.replace_ca")


def encrypted(galera, *lines):
    cluster = galera(*lines)
    cluster.encrypt()
    for server in cluster.servers.values():
        files = server.host.files
        files[LIBRARY_TLS.ca] = authority_certificate(Secret(literal=files[AUTHORITY])).decode()
        if server.has_data:
            files[server.product.config] += f"wsrep_provider_options = socket.ssl_cert={LIBRARY_TLS.cert}\n"
    return cluster


def accepts(trusted, certificate):
    """Tell whether one of the CAs in a file has signed a certificate."""
    shown = x509.load_pem_x509_certificate(certificate.encode())
    signer = shown.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value.key_identifier
    authorities = x509.load_pem_x509_certificates(trusted.encode())
    return signer in [x509.SubjectKeyIdentifier.from_public_key(one.public_key()).digest for one in authorities]


def watch_trust(cluster, monkeypatch, *clients):
    """Return a list that notes each change after which a member or a client would refuse a member."""
    gaps, note = [], cluster.note_detail

    def check(host, detail):
        members = [server.host.files for server in cluster.servers.values()]
        trusted = [files[LIBRARY_TLS.ca] for files in members] + [files[DATABASE_AUTHORITY] for files in clients]
        if not all(accepts(text, files[LIBRARY_TLS.cert]) for text in trusted for files in members):
            gaps.append(f"{host}: {detail}")
        note(host, detail)

    monkeypatch.setattr(cluster, "note_detail", check)
    return gaps


def assert_replaced(cluster, old_certificate):
    for server in cluster.servers.values():
        assert not accepts(server.host.files[LIBRARY_TLS.ca], old_certificate)
        assert NEXT_AUTHORITY not in server.host.files
    assert len({server.host.files[AUTHORITY] for server in cluster.servers.values()}) == 1


def test_members_trust_each_other_at_any_moment(galera, monkeypatch):
    """Running servers read both CAs before the first new certificate, and restart only when their file lacks the old one."""
    cluster = encrypted(galera, *TWO)
    old, gaps = cluster.site["db1"].files[LIBRARY_TLS.cert], watch_trust(cluster, monkeypatch)
    assert cluster.site.run(replace_ca(), dry_run=True).exit_code == 3
    at_restart = []
    cluster.when("db2: drain", lambda: at_restart.append(accepts(cluster.site["db2"].files[LIBRARY_TLS.ca], old)))
    report = cluster.succeed(replace_ca())
    assert (gaps, at_restart, cluster.actions) == ([], [False], restarted("db2", "db1"))
    assert_replaced(cluster, old)
    steps = [change for change in cluster.site.changes if change.endswith((RELOAD, LIBRARY_TLS.cert))]
    assert sorted(steps[:2]) == [f"db1: {RELOAD}", f"db2: {RELOAD}"]
    assert "PRIVATE KEY" not in report.to_json()


@pytest.mark.parametrize("step", ["new certificates", "forget the old CA", "db1/drain", "write test row"])
def test_an_interrupted_change_continues_with_the_same_ca(galera, monkeypatch, step):
    cluster = encrypted(galera, *TWO)
    old, gaps = cluster.site["db1"].files[LIBRARY_TLS.cert], watch_trust(cluster, monkeypatch)
    cluster.when(f"step {step}", lambda: setattr(cluster.site["db2"], "reachable", False))
    cluster.fail(replace_ca())
    begun = cluster.site["db1"].files[NEXT_AUTHORITY]
    cluster.site["db2"].reachable = True
    cluster.succeed(replace_ca())
    assert (gaps, cluster.site["db2"].files[AUTHORITY]) == ([], begun)
    assert_replaced(cluster, old)


@pytest.mark.parametrize("command", [replace_ca, chain("check", hosts=DB | LOADBALANCER)(check_authority_change)])
@pytest.mark.parametrize(
    ("lines", "votes", "reason"),
    [
        (TWO, 1, "has an arbitrator"),
        (("synced A 9", "synced A 9", "down A 9"), 0, "db3 is down"),
        (("synced A 9", "gone"), 0, "db2"),
        (("down A 9",), 0, "db1"),
    ],
)
def test_a_cluster_that_would_lose_a_vote(galera, command, lines, votes, reason):
    cluster = encrypted(galera, *lines)
    cluster.arbitrator_votes = votes
    assert reason in cluster.refuse(command())


def test_a_cluster_without_the_ca_of_the_library(galera):
    assert "no CA of this library" in galera(*TWO).refuse(replace_ca())


def test_the_cluster_of_a_cloud(galera):
    """Its services would refuse the members."""
    cluster = encrypted(galera, *TWO)
    cluster.site.nr.inventory.hosts["lb1"].groups.append(Group("controller"))
    assert "The services of the cloud" in cluster.refuse(replace_ca())


@pytest.fixture
def secret(monkeypatch):
    """Return the secret of a cloud, which a test may change."""
    secret = SimpleNamespace(text="first")
    monkeypatch.setattr(of_cloud, "cloud_password", lambda *_: Secret(literal=secret.text))
    monkeypatch.setattr(of_cloud, "get_topology", lambda _: SimpleNamespace(volume_nodes=["lb1"]))
    return secret


new_secret = chain("new secret", hosts=DB | LOADBALANCER)(of_cloud.replace_database_authority)


@pytest.mark.parametrize("lines", [TWO, TWO[:1]], ids=["two members", "one member"])
def test_each_secret_of_a_cloud_has_its_ca(galera, monkeypatch, secret, lines):
    """The services accept all members at any moment. A run that continues a change restarts no member again."""
    cluster = encrypted(galera, *lines)
    cluster.site["db1"].answer("systemctl restart -- mariadb", lambda _: cluster.note("db1", "restart"))
    member, client = cluster.site["db1"].files, cluster.site["lb1"].files
    client[DATABASE_AUTHORITY] = member[LIBRARY_TLS.ca]
    gaps = watch_trust(cluster, monkeypatch, client)
    for secret.text in ("first", "second"):
        old = member[LIBRARY_TLS.cert]
        cluster.actions.clear()
        cluster.succeed(new_secret())
        assert cluster.actions == (restarted("db2", "db1") if lines == TWO else ["db1: restart"])
        assert_replaced(cluster, old)
        cluster.site.changes.clear()
        cluster.succeed(new_secret())
        assert cluster.site.changes == []
    assert gaps == []


@pytest.mark.usefixtures("secret")
def test_a_new_secret_waits_for_the_last_restart(galera):
    """All members have the new CA, but db1 still runs with the old one too."""
    cluster = encrypted(galera, *TWO)
    cluster.when("step db1/drain", lambda: cluster["db2"].maintenance.append("backup mysqldump"))
    cluster.fail(new_secret())
    cluster["db2"].maintenance.clear()
    cluster.succeed(new_secret())
    assert cluster.actions == restarted("db2", "db2", "db1")


def test_a_new_secret_names_the_files_of_the_operator(galera):
    cluster = galera(*TWO, tls={"ca": "/etc/ca.pem", "cert": "/etc/db.pem", "private_key": "/etc/db.key"})
    report = cluster.site.run(new_secret())
    assert (report.exit_code, report.changed) == (3, ())
