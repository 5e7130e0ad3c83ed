"""Runs on a controller of the lab: print as JSON the rules of Nova's API that each kind of user passes for an instance of `main`.

The arguments are a value for `enforce_new_defaults`, and a folder with policy files. The running API is not changed.
"""

import json
import sys
from importlib import import_module

conf, context, policy = (import_module(f"nova.{name}") for name in ("conf", "context", "policy"))  # only the hosts have them
USERS = {
    "node": ("compute-nodes", ["service", "compute-node"]),
    "delegate": ("compute-nodes", ["service", "compute-node", "nova-delegate"]),
    "admin": ("admin", ["admin", "member", "reader"]),
    "member": ("main", ["member", "reader"]),
    "reader": ("main", ["reader"]),
    "other role": ("main", ["observer"]),
    "stranger": ("shop", ["member", "reader"]),
}

new_defaults, folder = sys.argv[1:]
conf.CONF([], default_config_files=[])
policy.init(suppress_deprecation_warnings=True)  # it registers the options
conf.CONF.set_override("enforce_new_defaults", new_defaults, group="oslo_policy")
conf.CONF.set_override("policy_dirs", [folder], group="oslo_policy")
policy.reset()
policy.init(suppress_deprecation_warnings=True)
rules = sorted(name for name in policy.get_rules() if ":" in name)
passed = {}
for name, (project, roles) in USERS.items():
    user = context.RequestContext(user_id=name, project_id=project, roles=roles)
    passed[name] = [rule for rule in rules if user.can(rule, {"project_id": "main"}, fatal=False)]
sys.stdout.write(json.dumps(passed))
