"""The users of a RabbitMQ on a scripted host."""

import hashlib
import json
from base64 import b64encode

from nornir_stack.commands import Command
from nornir_stack.secret import reveal
from tests.unit.scripted import ScriptedHost

# What RabbitMQ 4.0.5 exported after its first start.
GUEST = "ZMSiy4ZXPcf3n2+5EdJ5HX7jMn5VVSYqzGwagKY3SF71+Azh"


class Broker:
    """Answers rabbitmqctl. It begins as a new server does, with the user guest."""

    def __init__(self, host: ScriptedHost) -> None:
        self.vhosts = ["/"]
        self.hashes = {"guest": GUEST}
        self.connected: set[str] = set()
        self.permissions: dict[tuple[str, str], dict[str, str]] = {}
        self.topics: dict[tuple[str, str], dict[str, str]] = {}
        host.answer("rabbitmqctl", self._change)
        host.answer("read the users of RabbitMQ", self._export)
        host.answer("read the cluster of RabbitMQ", "data\n" + json.dumps({"running_nodes": [f"rabbit@{host.name}"]}))

    def set_password(self, user: str, password: str) -> None:
        self.hashes[user] = b64encode(b"salt" + hashlib.sha256(b"salt" + password.encode()).digest()).decode()

    def _change(self, command: Command) -> None:
        match [word for word in command.argv[1:] if word != "--quiet"]:
            case ["add_vhost", name]:
                self.vhosts.append(name)
            case ["add_user" | "change_password" as verb, user]:
                assert (user in self.hashes) == (verb == "change_password")
                self.set_password(user, reveal(command.stdin).decode().strip())
            case ["clear_password", user]:
                self.hashes[user] = ""
            case ["close_all_user_connections", user, _]:
                self.connected.discard(user)
            case ["delete_user", user]:
                del self.hashes[user]
            case ["set_permissions", "--vhost", vhost, user, configure, write, read]:
                assert vhost in self.vhosts
                self.permissions[user, vhost] = {"configure": configure, "write": write, "read": read}
            case ["set_topic_permissions", "--vhost", "/", user, exchange, write, read]:
                self.topics[user, exchange] = {"vhost": "/", "write": write, "read": read}
            case words:
                raise AssertionError(words)

    def _export(self, _: Command) -> str:
        algorithm = {"hashing_algorithm": "rabbit_password_hashing_sha256"}
        exported = {
            "vhosts": [{"name": name} for name in self.vhosts],
            "users": [{"name": name, "password_hash": text, **algorithm} for name, text in self.hashes.items()],
            "permissions": [{"user": user, "vhost": vhost, **row} for (user, vhost), row in self.permissions.items()],
            "topic_permissions": [{"user": user, "exchange": name, **row} for (user, name), row in self.topics.items()],
        }
        return json.dumps(exported)
