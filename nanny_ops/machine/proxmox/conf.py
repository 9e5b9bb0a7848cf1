"""Parse guest configuration files: keys, a description in comments, and sections for snapshots."""

import re
from dataclasses import dataclass, field
from urllib.parse import unquote

_SECTION = re.compile(r"\[(?P<name>[^\]]+)\]\s*")
_SNAPSHOT_NAME = re.compile(r"[a-z][a-z0-9_-]+", re.IGNORECASE)
#: Section with pending changes by kind of guest; a snapshot of a container may be named ``pending``.
_PENDING = {"lxc": "pve:pending", "qemu": "pending"}
_PAIR = re.compile(r"(?P<key>[a-z][a-z_]*\d*):[ \t]*(?P<value>\S.*?)\s*", re.IGNORECASE)


@dataclass
class GuestConf:
    """A guest's configuration: current, of each snapshot, and pending; descriptions are decoded."""

    current: dict[str, str] = field(default_factory=dict)
    snapshots: dict[str, dict[str, str]] = field(default_factory=dict)
    pending: dict[str, str] = field(default_factory=dict)


def parse(text: str, kind: str = "lxc") -> GuestConf:
    """Parse a guest's file, such as ``/etc/pve/lxc/101.conf``.

    Lines of other forms, such as raw ``lxc.*`` keys, are skipped.
    """
    conf = GuestConf()
    section: dict[str, str] = conf.current
    for line in text.split("\n"):
        if named := _SECTION.fullmatch(line):
            section = _open(conf, named["name"], kind, section)
        elif line.startswith("#"):
            section["description"] = section.get("description", "") + unquote(line[1:]) + "\n"
        elif pair := _PAIR.fullmatch(line):
            key, value = pair["key"], pair["value"]
            section[key] = section.get(key, "") + unquote(value) if key == "description" else value
    if kind == "qemu":  # only the parser for VMs strips descriptions
        for section in (conf.current, *conf.snapshots.values()):
            if "description" in section:
                section["description"] = section["description"].rstrip()
    return conf


def _open(conf: GuestConf, name: str, kind: str, previous: dict[str, str]) -> dict[str, str]:
    """Return the dictionary for the lines below a heading; names with a colon are internal to Proxmox VE."""
    if name.lower() == _PENDING[kind]:
        return conf.pending
    if _SNAPSHOT_NAME.fullmatch(name):
        return conf.snapshots.setdefault(name, {})
    if kind == "qemu" or ":" in name:
        return {}
    return previous  # the parser for containers skips only the invalid heading
