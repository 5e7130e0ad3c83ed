"""`galera.adopt`: propose an inventory for a running cluster that nornir_stack did not deploy."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, RefusedError, Result, Run, Size, Survey, chain
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_next_options
from nornir_stack.tasks.galera.setup.install import declared_config, read_config_options
from nornir_stack.tasks.galera.setup.provider_options import provider_problems
from nornir_stack.tasks.galera.setup.refused_options import option_problems

_DENIED = (1045, 1698)  # ER_ACCESS_DENIED_ERROR, ER_ACCESS_DENIED_NO_PASSWORD_ERROR
# Server variables that have a setting of their own in the inventory.
_SETTINGS: Mapping[str, str] = {
    "datadir": "datadir",
    "innodb_buffer_pool_size": "buffer_pool_size",
    "innodb_flush_log_at_trx_commit": "innodb_flush_log_at_trx_commit",
    "innodb_flush_method": "flush_method",
    "innodb_log_file_size": "log_file_size",
    "max_connections": "max_connections",
    "wsrep_applier_threads": "applier_threads",
    "wsrep_cluster_name": "cluster_name",
    "wsrep_node_address": "address",
    "wsrep_slave_threads": "applier_threads",
    "wsrep_sst_method": "sst_method",
}
_SIZES = frozenset({"buffer_pool_size", "log_file_size", "gcache_size"})
# Options that only name this member and the others, or that close only connections of clients that are gone.
_NOT_COMPARED = frozenset(
    {"user", "wsrep_cluster_address", "wsrep_node_name", "wsrep_node_incoming_address", "wsrep_sst_donor"}
    | {f"tcp_keepalive_{name}" for name in ("time", "interval", "probes")}
)
_WORDS: Mapping[str, str] = {"on": "1", "off": "0", "true": "1", "false": "0", "yes": "1", "no": "0"}
_TLS = (("ca", "socket.ssl_ca"), ("cert", "socket.ssl_cert"), ("private_key", "socket.ssl_key"))


@dataclass(frozen=True)
class RunningConfig:
    """The configuration of a running member next to the declared one."""

    running: Mapping[str, str] = field(default_factory=dict)
    """The server's variables."""
    next_start: Mapping[str, str] = field(default_factory=dict)
    """The options that the server reads at its next start."""
    declared: Mapping[str, str] = field(default_factory=dict)
    """The options of the file that `galera.deploy` would write."""


@chain("galera.adopt", hosts=DB)
def adopt(run: Run) -> None:
    """Propose an inventory for a running cluster that nornir_stack did not deploy. This changes nothing.

    The decision lists the settings with which the inventory describes the running servers. Add them to the inventory, and run the command
    again until it lists nothing. Then `galera.deploy` manages the cluster, and a later restart changes no value.
    """
    configs = run.read(read_running_config, DB, name="inventory", allow_missing=True)
    run.refuse(adoption_blockers(configs))
    run.explain([propose_inventory(configs)])


def read_running_config(task: Task) -> Result[RunningConfig]:
    """Read the configuration of the running server, and the one that the inventory declares.

    Raises:
        RefusedError: The server does not answer, or root cannot log in.
    """
    node = Node(task)
    get_member_settings(node)
    try:
        running = {name.lower(): value for name, value in MySqlClient(node).pairs("SHOW GLOBAL VARIABLES").items()}
    except DatabaseError as error:
        if error.code not in _DENIED:
            raise RefusedError(f"{node.name}: the server does not answer SQL ({error}). Start the cluster first.") from None
        raise RefusedError(
            f"{node.name}: root cannot log in by the socket. Run ALTER USER root@localhost IDENTIFIED VIA unix_socket OR ... there, or"
            " set username and password in the connection options of `mysql`."
        ) from None
    declared, next_start = read_config_options(node, declared_config(task)), read_next_options(node)
    return node.result(RunningConfig(running, next_start, declared))


def adoption_blockers(survey: Survey[RunningConfig]) -> list[str]:
    """Name the members that did not answer, or that have a port that is not supported."""
    problems = survey.missing_problems()
    for host, config in survey.items():
        port = config.running.get("port", "3306")
        if port != "3306":
            problems.append(f"{host}: the server listens on port {port}. Only port 3306 is supported.")
    return problems


def propose_inventory(survey: Survey[RunningConfig]) -> str:
    """List the settings that the inventory lacks, as YAML. Settings that all members share belong to the group."""
    found = {host: missing_settings(one) for host, one in survey.items()}
    shared, own = split_shared(found)
    lines = ["# groups.yaml", *_yaml({"db": {"data": {"galera": shared}}})] if shared else []
    if own:
        lines += ["# hosts.yaml", *_yaml({host: {"data": {"galera": each}} for host, each in own.items()})]
    if not lines:
        return "The inventory describes the running servers. Run galera.deploy to manage them."
    text = "The running servers have other values than the inventory. Add these to the inventory, then run galera.adopt again:"
    return "\n".join([text, *lines])


def split_shared(found: Mapping[str, Mapping[str, Any]]) -> tuple[dict[str, Any], dict[str, dict[str, Any]]]:
    """Return the settings that all members share, and the other settings of each member that has some."""
    first = next(iter(found.values()))
    shared = {key: value for key, value in first.items() if all(each.get(key) == value for each in found.values())}
    own = {host: {key: value for key, value in each.items() if key not in shared} for host, each in found.items()}
    return shared, {host: each for host, each in own.items() if each}


def _yaml(values: Mapping[str, Any], indent: str = "") -> list[str]:
    lines = []
    for key, value in values.items():
        if isinstance(value, dict):
            lines += [f"{indent}{key}:", *_yaml(value, f"{indent}  ")]
        else:
            lines.append(f"{indent}{key}: {json.dumps(value)}")
    return lines


def missing_settings(one: RunningConfig) -> dict[str, Any]:
    """Return the settings below `galera` that make the declared configuration equal to the running one."""
    settings: dict[str, Any] = {}
    options: dict[str, str | int] = {}
    for name, declared in one.declared.items():
        value = _running_value(one.running, name)
        if (
            name in _NOT_COMPARED
            or value is None
            or (name == "log_bin" and "skip_log_bin" in one.declared)
            or normalize(value) == normalize(declared)
        ):
            continue
        if name == "wsrep_provider_options":
            _compare_provider(one, declared, settings)
        elif name == "log_bin":
            if not value:
                options["skip_log_bin"] = 1
            elif value != str(PurePosixPath(one.running.get("datadir", "/"), declared)):
                options[name] = value
        elif name == "binlog_expire_logs_seconds" and float(value) % 86400 == 0:
            settings["binlog_expire_days"] = int(float(value)) // 86400
        elif key := _SETTINGS.get(name):
            settings[key] = _setting(key, value)
        elif not option_problems({name: value}):  # Galera needs the declared values of the others
            options[name] = value
    return settings | ({"server_options": options} if options else {})


def _running_value(running: Mapping[str, str], name: str) -> str | None:
    """Return the value of a variable as an option has it. None: the server has no such variable, or no value."""
    if name == "log_bin":
        return running.get("log_bin_basename", "") if normalize(running.get("log_bin", "")) == "1" else ""
    if name == "bind_address":
        return running.get(name) or "*"
    return running.get(name) or None


def _setting(key: str, value: str) -> str | int:
    if key in _SIZES:
        return str(Size.parse(value))
    return int(value) if value.isdigit() else value.rstrip("/")


def _compare_provider(one: RunningConfig, declared: str, settings: dict[str, Any]) -> None:
    """Compare the provider options. The running ones include all defaults, so the configured ones say what somebody chose."""
    running, configured, ours = (
        _provider_options(text)
        for text in (one.running["wsrep_provider_options"], one.next_start.get("wsrep_provider_options", ""), declared)
    )
    size = running.get("gcache.size", ours["gcache.size"])
    if normalize(size) != normalize(ours["gcache.size"]):
        settings["gcache_size"] = _setting("gcache_size", size)
    if running.get("socket.ssl_key") and "socket.ssl_key" not in ours:
        settings["tls"] = {key: running.get(name, "") for key, name in _TLS}
    others = {name: value for name, value in configured.items() if name not in ours or ours[name] != value}
    if others := {name: value for name, value in others.items() if name not in provider_problems(others)}:
        settings["provider_options"] = others


def _provider_options(text: str) -> dict[str, str]:
    pairs = (part.partition("=") for part in text.split(";") if "=" in part)
    return {name.strip(): value.strip() for name, _, value in pairs}


def normalize(value: str) -> str:
    """Return one spelling of a value, so that `ON` and `1`, `128M` and `134217728`, `/a/` and `/a` are equal."""
    text = value.strip().rstrip("/").lower()
    if re.fullmatch(r"\d+[kmgt]", text):
        return str(int(Size.parse(text)))
    if re.fullmatch(r"\d+\.0+", text):
        return text.partition(".")[0]
    return _WORDS.get(text, text)
