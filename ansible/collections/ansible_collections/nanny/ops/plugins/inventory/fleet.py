# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Inventory of hosts with an agent and of their guests, from the control plane."""

from __future__ import annotations

DOCUMENTATION = r"""
name: fleet
short_description: Hosts with an agent, and their guests
version_added: 0.1.0
description:
  - Gets all hosts with an agent and their guests from the control plane, 2000 per request.
  - All data about a host is in its variable C(nanny), with further reported details in C(nanny.facts).
  - C(nanny.condition.state) is the health status, and C(nanny.story) has the failure details, as in
    M(nanny.ops.guest_info).
  - To patch or reboot a host with M(nanny.ops.order), pass its C(nanny.agent_id) and C(nanny.vmid).
  - The variable C(nanny_control_plane) has the C(url), C(ca_file) and C(validate_certs) of this inventory, for
    tasks that call the control plane. The token is in no variable.
  - A relative O(ca_file) in the inventory file is looked for beside that file, and then in the current directory.
  - Without O(token), the URL, the token and the CA come from the file that P(nanny.ops.token_file#lookup) finds.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane.plugin
  - ansible.builtin.constructed
  - ansible.builtin.inventory_cache
options:
  url:
    required: false
    env:
      - name: NANNY_URL
      - name: NANNY_OPS_URL
  token:
    required: false
    env:
      - name: NANNY_TOKEN
      - name: NANNY_OPS_TOKEN
  plugin:
    description: The name of this plugin.
    type: str
    required: true
    choices: [nanny.ops.fleet]
  kinds:
    description: The kinds of hosts to include.
    type: list
    elements: str
    choices: [host, lxc, qemu]
    default: [host, lxc, qemu]
  templates:
    description: Whether to include templates, which do not run.
    type: bool
    default: false
  facts:
    description: Whether to keep C(nanny.facts).
    type: bool
    default: true
  group_prefix:
    description:
      - Prefix of the group names.
      - There are groups by kind, node, cluster, tag, pool, operating system, status and patch status, and one for hosts
        that need a restart, such as C(nanny_lxc), C(nanny_node_pve1), C(nanny_tag_web), C(nanny_restart_required).
      - The group of a pool also contains the guests of its nested pools.
      - Each health status has a group, such as C(nanny_condition_works) and C(nanny_condition_needs_repair).
      - C(nanny_unreachable) contains the hosts that Ansible must not connect to.
    type: str
    default: nanny_
  connection:
    description:
      - How Ansible connects to guests.
      - V(address) connects to the guest's first known address.
      - V(proxmox_pct_remote) runs commands in containers by C(pct) over SSH to their node, which needs the collection
        C(community.proxmox). Virtual machines are reached by their address.
      - V(none) sets nothing.
      - Ansible must not connect to some hosts, such as simulated ones. C(nanny.unreachable_reason) gives the reason.
        These hosts get no C(ansible_host). Unless this option is V(none), SSH fails before it connects to them.
    type: str
    choices: [address, proxmox_pct_remote, none]
    default: address
"""

EXAMPLES = r"""
---
# nanny.yml
plugin: nanny.ops.fleet
url: https://ops.example.com:8443
cache: true
cache_plugin: ansible.builtin.jsonfile
cache_connection: ~/.cache/nanny
cache_timeout: 300
groups:
  due: nanny.upkeep == "pending" and nanny.kind != "host"
keyed_groups:
  - key: nanny.facts.arch
    prefix: arch
"""

import os
import re
from collections import Counter

from ansible.errors import AnsibleParserError
from ansible.plugins.inventory import BaseInventoryPlugin, Cacheable, Constructable
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import (
    ControlPlaneError,
    control_plane,
    with_token_file,
)
from ansible_collections.nanny.ops.plugins.plugin_utils import token_file

#: Rows per request.
PAGE = 2000
#: Ansible's names for the controller: a guest with such a name would receive delegated tasks.
LOCAL = ("localhost", "127.0.0.1", "::1")
#: Names that are safe to use. Machines choose their own names, and ssh treats one that begins with a dash as an
#: option, which could run a command on the controller.
SAFE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*\Z")
#: Without an address Ansible would resolve the host's name, which may be somebody else's machine. These arguments
#: come before all others and replace ControlPersist, with which ssh hides the output of a ProxyCommand.
UNREACHABLE_VARS = {
    "ansible_ssh_args": (
        "-o ProxyCommand='sh -c \"echo This host has an address for documentation, so nothing connects to it. >&2\"'"
    )
}
UNSAFE_CHARACTERS = re.compile(r"[^A-Za-z0-9._-]")
CONNECTION = ("url", "token", "ca_file", "validate_certs", "request_timeout", "request_tries")
#: The options that hosts get as a variable; ``ansible-inventory`` prints it, so the token is not among them.
PUBLIC = ("url", "ca_file", "validate_certs")


class InventoryModule(BaseInventoryPlugin, Constructable, Cacheable):
    """Hosts and guests of a control plane."""

    NAME = "nanny.ops.fleet"

    def verify_file(self, path):
        """Accept only files named like this plugin's inventory files."""
        return super().verify_file(path) and path.endswith(("nanny.yml", "nanny.yaml"))

    def parse(self, inventory, loader, path, cache=True):
        """Read the file, get the hosts from the cache or the control plane, and fill the inventory."""
        super().parse(inventory, loader, path)
        config = self._read_config_data(path)
        settings = {name: self._templated(self.get_option(name)) for name in CONNECTION}
        if config.get("ca_file"):  # Ansible has already taken it for a path in the current directory
            settings["ca_file"] = find_beside(path, str(self._templated(config["ca_file"])))
        if not settings["token"]:
            settings["token_file"] = token_file.find([path], url=settings["url"])
        try:
            settings = with_token_file(settings)
            rows = self._rows(settings, self.get_cache_key(path), cache)
        except ControlPlaneError as error:
            raise AnsibleParserError(str(error)) from error
        kinds, templates = set(self.get_option("kinds")), self.get_option("templates")
        wanted = [row for row in rows if row["kind"] in kinds and (templates or not row["template"])]
        options = _Options(self)
        for name, row in unique_names(wanted):
            self._add(name, row, options)
            inventory.set_variable(name, "nanny_control_plane", {key: settings[key] for key in PUBLIC})

    def _rows(self, settings, key, cache):
        cached = self.get_option("cache")
        if cached and cache and key in self._cache:
            return self._cache[key]
        rows = control_plane(settings).every("hosts", page=PAGE)
        if cached:
            self._cache[key] = rows
        return rows

    def _templated(self, value):
        if isinstance(value, str) and self.templar.is_template(value):
            return self.templar.template(value)
        return value

    def _add(self, name, row, options):
        inventory = self.inventory
        inventory.add_host(name)
        if not options.facts:
            row = {key: value for key, value in row.items() if key != "facts"}
        inventory.set_variable(name, "nanny", row)
        for key, value in connection(row, options.connection).items():
            inventory.set_variable(name, key, value)
        for group in group_names(row):
            inventory.add_child(options.groups.get(group) or self._group(group, options), name)
        if options.constructs:
            self._construct(name, row, options)

    def _group(self, group, options):
        """Add a group and cache its sanitized name, since most groups recur for each host."""
        options.groups[group] = self.inventory.add_group(self._sanitize_group_name(options.prefix + group))
        return options.groups[group]

    def _construct(self, name, row, options):
        known = {"nanny": row, "inventory_hostname": name}
        self._set_composite_vars(options.compose, known, name, strict=options.strict)
        self._add_host_to_composed_groups(options.composed, known, name, strict=options.strict)
        self._add_host_to_keyed_groups(options.keyed, known, name, strict=options.strict)


class _Options:
    """The options used for each host, read once, and the existing groups by unprefixed name."""

    def __init__(self, plugin):
        read = plugin.get_option
        self.facts, self.prefix, self.connection = read("facts"), read("group_prefix"), read("connection")
        self.strict, self.compose = read("strict"), read("compose")
        self.composed, self.keyed = read("groups"), read("keyed_groups")
        self.constructs = bool(self.compose or self.composed or self.keyed)
        self.groups = {}


def find_beside(inventory_file, path):
    """Return the absolute path of a file beside the inventory, unless only the current directory has it."""
    path = os.path.expanduser(os.path.expandvars(path))
    beside = os.path.join(os.path.dirname(os.path.abspath(inventory_file)), path)
    if not os.path.exists(beside) and os.path.exists(path):
        return os.path.abspath(path)
    return beside


def connection(row, method):
    """Return the variables that let Ansible connect to a host, or prevent it."""
    if row.get("unreachable_reason") and method != "none":
        return UNREACHABLE_VARS
    if method == "proxmox_pct_remote" and row["kind"] == "lxc":
        return {
            "ansible_connection": "community.proxmox.proxmox_pct_remote",
            "ansible_host": row["node"],
            "proxmox_vmid": row["vmid"],
        }
    return {"ansible_host": row["address"]} if method != "none" and row["address"] else {}


def unique_names(rows):
    """Yield each row with a unique name.

    The ID is appended to duplicate names, names of the controller, and unsafe names.
    """
    hosts = Counter(row["name"] for row in rows if row["kind"] == "host")
    guests = Counter(row["name"] for row in rows if row["kind"] != "host")
    taken = set()
    for row in rows:
        name, is_host = row["name"], row["kind"] == "host"
        shared = hosts[name] > 1 if is_host else name in hosts or guests[name] > 1
        if shared or not SAFE_NAME.match(name) or name in LOCAL:
            word = UNSAFE_CHARACTERS.sub("_", name).lstrip("._-") or row["kind"]
            name = "%s-%s" % (word, row["agent_id"] if is_host else row["vmid"])
        if name in taken:  # the same name and number in two clusters
            name = "%s-%s" % (name, row["guest_id"])
        taken.add(name)
        yield name, row


def group_names(row):
    """Return the names of the groups of a host, without their prefix."""
    words = ["hosts" if row["kind"] == "host" else row["kind"]]
    singles = ("node", "cluster", "os", "status", "upkeep")
    words += ["%s_%s" % (name, row[name]) for name in singles if row[name]]
    levels = row["pool"].split("/") if row["pool"] else []
    words += ["pool_" + "/".join(levels[: depth + 1]) for depth in range(len(levels))]
    if row.get("condition"):
        words.append("condition_" + row["condition"]["state"])
    words += ["tag_" + tag for tag in row["tags"]]
    if row.get("unreachable_reason"):
        words.append("unreachable")
    return [*words, "restart_required"] if row["restart_required"] else words
