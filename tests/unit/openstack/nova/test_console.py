"""SPICE consoles: the options in nova.conf, and the causes of a console that does not work."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack import validation as schema
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.nova.console.console_check import (
    ConsoleConfig,
    RunningInstance,
    console_problems,
    hard_reboot_warnings,
    parse_instances,
    parse_nova_conf,
    spice_problem,
)
from nornir_stack.tasks.openstack.nova.console.websocket import FirstReply
from nornir_stack.tasks.openstack.nova.spice_consoles import explain_console_error, proxy_page_problems, set_proxy_type
from nornir_stack.tasks.openstack.services.common_options import merge_sections
from nornir_stack.tasks.openstack.services.nova import console_options, proxy_tls
from nornir_stack.tasks.openstack.services.topology_values import ConsoleProxy
from nornir_stack.tasks.openstack.settings import OpenStackSettings

PLAIN = ConsoleProxy("10.0.0.11")
TLS = ConsoleProxy("10.0.0.11", "/etc/nova/screens.pem", "/etc/nova/screens.key", "de")
RIGHT = ConsoleConfig(
    True, "10.0.0.12", "10.0.0.12", PLAIN.url, host_addresses=("10.0.0.12", "172.16.0.12"), declared_url=PLAIN.url
)


def test_qemu_listens_where_the_proxy_connects() -> None:
    """Users connect to the proxy on the controller."""
    made = console_options(PLAIN, "10.0.0.12")
    assert made["spice"]["server_listen"] == made["spice"]["server_proxyclient_address"] == "10.0.0.12"
    assert made["spice"]["html5proxy_base_url"] == "http://10.0.0.11:6082/spice_auto.html"
    assert made["vnc"] == {"enabled": False}
    assert "keymap" not in made["spice"]


def test_users_get_https_only_with_a_certificate() -> None:
    """Without a certificate, the options for it are removed from the file."""
    assert console_options(TLS, "10.0.0.12")["spice"]["html5proxy_base_url"] == "https://10.0.0.11:6082/spice_auto.html"
    assert console_options(TLS, "10.0.0.12")["spice"]["keymap"] == "de"
    assert proxy_tls(TLS)["DEFAULT"] == {"cert": "/etc/nova/screens.pem", "key": "/etc/nova/screens.key", "ssl_only": True}
    assert proxy_tls(PLAIN)["DEFAULT"] == {"cert": None, "key": None, "ssl_only": None}


def test_consoles_behind_the_clouds_https() -> None:
    """Users reach the proxy through Apache. The proxy itself has no certificate, and this is not a problem."""
    proxy = replace(PLAIN, dns_name="cloud.example.net", behind_https=True)
    assert (proxy.url, proxy.scheme) == ("https://cloud.example.net/console/spice_auto.html", "http")
    config = replace(RIGHT, base_url=proxy.url, declared_url=proxy.url, has_proxy=True)
    assert console_problems(Survey({"c1": config})) == []


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ({"console_certificate": "/etc/nova/screens.pem"}, "set both, or none"),
        ({"keymap": "German"}, "expected a keymap of QEMU"),
    ],
)
def test_invalid_settings_are_refused(data: dict[str, str], said: str) -> None:
    """The message names a remedy."""
    value, complaints = schema.validate(OpenStackSettings, data)
    assert value is None
    assert said in complaints[0].text


def test_sections_are_merged_key_by_key() -> None:
    """The section DEFAULT of the controller has options of two sources."""
    assert merge_sections({"a": {"x": 1}}, {"a": {"y": 2}, "b": {}}) == {"a": {"x": 1, "y": 2}, "b": {}}


def test_consistent_hosts_have_no_problems() -> None:
    """Each compute node has its own address, and all have the same URL. The controller runs no instances."""
    other = replace(RIGHT, server_listen="::", proxyclient_address="10.0.0.13", host_addresses=("10.0.0.13",))
    proxy = replace(
        RIGHT,
        server_listen="127.0.0.1",
        proxyclient_address="127.0.0.1",
        host_addresses=("10.0.0.11",),
        is_compute_node=False,
        has_proxy=True,
    )
    assert console_problems(Survey({"c1": proxy, "n1": RIGHT, "n2": other})) == []


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        (
            {"proxyclient_address": "172.16.9.9", "server_listen": "::"},
            "the proxy connects to 172.16.9.9 (server_proxyclient_address), but the host has only 10.0.0.12",
        ),
        (
            {"proxyclient_address": "172.16.0.12"},
            "the proxy connects to 172.16.0.12, but QEMU listens at 10.0.0.12 (server_listen)",
        ),
        ({"base_url": "https://10.0.0.11:6082/spice_auto.html"}, "users get the URL https://10.0.0.11:6082/spice_auto.html"),
        ({"enabled": False}, "[spice] enabled is not true"),
    ],
)
def test_a_wrong_option_is_a_problem(wrong: dict[str, Any], said: str) -> None:
    """The message names the option in nova.conf."""
    (problem,) = console_problems(Survey({"n1": replace(RIGHT, **wrong)}))
    assert problem.startswith("n1: ")
    assert said in problem


@pytest.mark.parametrize(
    ("my_ip", "own", "asked"),
    [
        ("my_ip = 10.0.0.12\n", "10.0.0.99", "10.0.0.12"),
        ("", "10.0.0.12", "10.0.0.12"),
        ("my_ip = $my_block_storage_ip\nmy_block_storage_ip = 10.0.0.12\n", "", "10.0.0.12"),
        ("", "", "$my_ip"),
        ("my_ip = $my_ip\n", "", "$my_ip"),
    ],
)
def test_references_to_other_options_are_resolved(my_ip: str, own: str, asked: str) -> None:
    """Like oslo.config, the check replaces `$my_ip` by its value. So two hosts with `$my_ip` have different addresses."""
    spice = "server_listen = ${my_ip}\nserver_proxyclient_address = $my_ip\nhtml5proxy_base_url = http://$my_ip:6082/$$x"
    now = parse_nova_conf(f"[DEFAULT]\n{my_ip}[spice]\nenabled = true\n{spice}\n", own)
    assert now.proxyclient_address == asked
    if asked != "$my_ip":
        assert (now.server_listen, now.base_url) == (asked, f"http://{asked}:6082/$x")


def test_two_hosts_with_the_same_address_are_a_problem() -> None:
    """After a copy of nova.conf, users would see the consoles of the first host only."""
    other = replace(RIGHT, host_addresses=("10.0.0.13",))
    assert console_problems(Survey({"n1": RIGHT, "n2": other}))[-1] == (
        "n1 and n2 have the same server_proxyclient_address: 10.0.0.12."
    )


WORDS = """\036/usr/bin/qemu-system-x86_64
-name
guest=instance-00000001,debug-threads=on
-uuid
11-a
-vnc
0.0.0.0:0
\036/usr/libexec/qemu-kvm
-name
instance-00000002
-uuid
22-b
-spice
port=5900,addr=172.16.10.100,disable-ticketing,seamless-migration=on
\036/usr/libexec/qemu-kvm
-uuid
44-d
"""
DEFINED = """  <uuid>11-a</uuid>
      <nova:name>web &amp; shop</nova:name>
  <uuid>22-b</uuid>
      <nova:name>old</nova:name>
  <uuid>33-c</uuid>
      <nova:name>off</nova:name>
  <uuid>44-d</uuid>
"""


def test_instances_with_an_old_console_need_a_hard_reboot() -> None:
    """The arguments of QEMU show it. Stopped instances get the new console at their start. Other VMs are not Nova's."""
    found = parse_instances(WORDS, DEFINED)
    assert found == (RunningInstance("11-a", "web & shop", ""), RunningInstance("22-b", "old", "172.16.10.100"))
    assert hard_reboot_warnings(Survey({"n1": replace(RIGHT, declared_address="10.0.0.12", instances=found)})) == [
        "n1: the instance web & shop was started without SPICE. Run `openstack server reboot --hard 11-a`.",
        "n1: the instance old has its console at 172.16.10.100. Run `openstack server reboot --hard 22-b`.",
    ]
    assert hard_reboot_warnings(Survey({"n1": replace(RIGHT, declared_address="172.16.10.100", instances=found[1:])})) == []


@pytest.mark.parametrize(
    ("now", "then"),
    [
        (["# a", "NOVA_CONSOLE_PROXY_TYPE=novnc", "b"], ["# a", "NOVA_CONSOLE_PROXY_TYPE=spicehtml5", "b"]),
        (["b"], ["b", "NOVA_CONSOLE_PROXY_TYPE=spicehtml5"]),
    ],
)
def test_the_spice_proxy_is_selected_in_debians_file(now: list[str], then: list[str]) -> None:
    """A second edit changes nothing, and other lines stay."""
    assert set_proxy_type(now) == set_proxy_type(set_proxy_type(now)) == then


def test_https_without_a_certificate_is_a_problem() -> None:
    """Only the host with the proxy needs the certificate."""
    proxy = replace(RIGHT, base_url=TLS.url, declared_url=TLS.url, is_compute_node=False, has_proxy=True)
    assert "the proxy has no certificate" in console_problems(Survey({"c1": proxy}))[0]
    assert console_problems(Survey({"c1": replace(proxy, has_certificate=True)})) == []


def test_missing_options_have_novas_defaults() -> None:
    """SPICE is off, and the addresses are those of localhost."""
    assert parse_nova_conf("") == ConsoleConfig(False, "127.0.0.1", "127.0.0.1", "http://127.0.0.1:6082/spice_auto.html")
    text = "[DEFAULT]\ncert = /c\nkey = /k\n[spice]\nenabled = True\nserver_proxyclient_address = 10.0.0.12\n"
    assert (
        parse_nova_conf(text).enabled,
        parse_nova_conf(text).proxyclient_address,
        parse_nova_conf(text).has_certificate,
    ) == (True, "10.0.0.12", True)


def test_only_a_spice_server_answers_with_redq() -> None:
    """Without an answer, the message names the option to check."""
    assert spice_problem(FirstReply(b"REDQ\2\0\0\0"), "n1") == ""
    assert "is not a SPICE server" in spice_problem(FirstReply(b"RFB 003.008"), "n1")
    assert "server_proxyclient_address in nova.conf on n1" in spice_problem(
        FirstReply(problem="10.0.0.11:6082 does not send anything"), "n1"
    )


def test_an_invalid_console_type_is_explained() -> None:
    """SPICE is off on the compute node, or was off when the instance started. Other errors are not explained."""
    said = explain_console_error("Invalid console type spice-html5", "n1")
    assert "SPICE is off in nova-compute on n1" in said
    assert "Run nova.deploy_console" in said
    assert explain_console_error("Unavailable console type spice.", "n1").startswith("The instance was started on n1 before")
    assert explain_console_error("Instance is not ready", "n1") == ""


def test_a_proxy_without_its_page_is_a_problem() -> None:
    """The message has the HTTP status."""
    assert proxy_page_problems(Survey({"c1": 200})) == []
    assert proxy_page_problems(Survey({"c1": 0})) == ["c1: the console proxy answers nothing on port 6082."]
    assert proxy_page_problems(Survey({"c1": 404})) == ["c1: the console proxy answers HTTP 404 on port 6082."]
