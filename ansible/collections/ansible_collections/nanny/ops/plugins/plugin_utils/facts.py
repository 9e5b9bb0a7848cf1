# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse a host whose facts have replaced a variable that the collection reads.

Any module may return facts of any name. By default Ansible turns them into variables that outrank the inventory and
the defaults of roles, and a collection can neither switch that off nor read the replaced value. So the check runs
before every task, and before a plugin reads the variables of a host.
"""

from __future__ import annotations

from collections.abc import Mapping

from ansible import constants
from ansible.errors import AnsibleError
from ansible.template import is_trusted_as_template
from jinja2 import Environment, TemplateSyntaxError, nodes

#: The variables of the collection, of the playbooks in a clone, and of the inventories and connections that they use.
PREFIXES = (
    "agent_",
    "ansible_paramiko_",
    "control_plane_",
    "credential_",
    "inventory_",
    "nanny_",
    "night_",
    "patch_",
    "proxmox_",
    "release_",
    "rollout_",
    "rotate_",
    "site_",
    "uninstall_",
)
#: A fact also hides a global of Jinja: with one named omit, it would fill every option that is left out.
NAMES = frozenset(("ansible_eda", "ansible_managed", "careful", "group_names", "nanny", "omit"))
#: Ansible drops facts with these names, but their values may be templates.
CONNECTION = ("ansible_host", "ansible_port", "ansible_ssh_host", "ansible_user")


def is_reserved(name):
    """Return whether no fact may have this name."""
    return name in NAMES or name.startswith(PREFIXES)


def check(variables, host=None):
    """Raise AnsibleError if a fact has replaced one of the untemplated variables of a host."""
    names = replaced(variables) if constants.INJECT_FACTS_AS_VARS else []
    if names:
        raise AnsibleError(
            "The facts of %s set %s. Facts come from managed hosts, and must not choose an address, a token or a "
            "target, so nanny.ops stops here. If you did not set such a fact, examine the host. To continue, rename "
            "the fact and add --flush-cache, or set inject_facts_as_vars = false in ansible.cfg."
            % (host or "this host", ", ".join(map(ascii, names[:10])))
        )


def host_variables(variables, host):
    """Return the variables of any host of the inventory. Raises AnsibleError as :func:`check` does."""
    hostvars = variables["hostvars"]
    if host in hostvars:
        check(hostvars.raw_get(host), host)
    return hostvars[host]


def replaced(variables):
    """Return the names of the facts that are reserved, or that the template of a reserved variable uses."""
    facts = variables.get("ansible_facts") or {}
    # Between the items of a loop, Ansible keeps the new facts one level deeper.
    newest = facts.get("ansible_facts")
    keys = {str(key) for key in (*facts, *(newest if isinstance(newest, Mapping) else ()))}
    # ansible_facts lists the fact ansible_x as x.
    found = {name for key in keys for name in (key, "ansible_" + key) if is_reserved(name) and name in variables}
    # Ansible sets discovered_interpreter_python itself, and leaving it out spares most runs the parsing.
    others = {key for key in keys - {"discovered_interpreter_python"} if key in variables}
    others = {key for key in others if not any(_written(variables[key]))}
    return sorted(found or (others and others & _used(variables)))


def _used(variables):
    """Return the names that the reserved variables use in their templates, directly or through other variables."""
    parser, used = Environment(autoescape=True), set()
    pending = [name for name in variables if is_reserved(str(name)) or name in CONNECTION]
    while pending:
        for text in _written(variables.get(pending.pop())):
            try:
                names = {node.name for node in parser.parse(text).find_all(nodes.Name)} if "{" in text else set()
            except TemplateSyntaxError:
                continue  # Ansible reports it when the variable is used
            pending.extend(names - used - {"hostvars", "vars"})
            used |= names
    return used


def _written(value):
    """Yield the texts in a value that come from an inventory, a playbook or the command line; a fact has none."""
    if isinstance(value, str):
        if is_trusted_as_template(value):
            yield value
    elif isinstance(value, (dict, list)):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _written(part)
