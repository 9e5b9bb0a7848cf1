"""A guest's configuration: as the API shows it, and as the file below ``nodes/`` holds it, byte for byte."""

import hashlib
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from nanny_ops.lab.pve.state.guest import CONF_DIRECTORY, Conf, Guest

#: Kind -> the heading of pending settings in the file.
PENDING = {"lxc": "pve:pending", "qemu": "PENDING"}


def digest(guest: Guest) -> str:
    """Return the SHA-1 of the guest's file, by which Proxmox VE notices that it has changed."""
    return hashlib.sha1(render(guest).encode()).hexdigest()


def shown(guest: Guest, conf: Mapping[str, Any]) -> Conf:
    """Return settings of the guest as the API answers them, with the digest."""
    return {**conf, "digest": digest(guest)}


def render(guest: Guest) -> str:
    """Return the text of the configuration file."""
    parts = [_section(guest.conf)]
    if guest.pending:
        parts.append(f"\n[{PENDING[guest.kind]}]\n{_waiting(guest.pending)}")
    parts += [f"\n[{name}]\n{_section(guest.snapshots[name])}" for name in sorted(guest.snapshots)]
    return "".join(parts)


def encoded(text: str) -> str:
    """Return one line of a description as the file has it: percent-encoded but for plain letters and signs."""
    return "".join(_encoded(character) for character in text)


def _encoded(character: str) -> str:
    plain = character.isascii() and character.isprintable() and character not in ":%"
    return character if plain else "".join(f"%{byte:02X}" for byte in character.encode())


def _section(conf: Mapping[str, Any]) -> str:
    comment = "".join(f"#{encoded(line)}\n" for line in str(conf.get("description", "")).splitlines())
    pairs = [(key, conf[key]) for key in sorted(conf) if key not in {"description", "lxc"}]
    # The API shows raw keys such as lxc.mount.entry as one list of pairs.
    return comment + "".join(f"{key}: {value}\n" for key, value in (*pairs, *conf.get("lxc", ())))


def _waiting(pending: Mapping[str, Any]) -> str:
    deleted = sorted(key for key, value in pending.items() if value is None)
    fresh = {key: value for key, value in pending.items() if value is not None}
    return (f"delete: {','.join(deleted)}\n" if deleted else "") + _section(fresh)


@dataclass(frozen=True)
class ConfTree:
    """The configuration files below ``directory``, laid out as Proxmox VE's cluster file system lays them out."""

    directory: Path

    def path(self, guest: Guest) -> Path:
        """Return the path of a guest's file."""
        return self.directory / "nodes" / guest.node / CONF_DIRECTORY[guest.kind] / f"{guest.vmid}.conf"

    def write(self, guest: Guest) -> None:
        """Write a guest's file atomically."""
        path = self.path(guest)
        path.parent.mkdir(parents=True, exist_ok=True)
        fresh = path.with_suffix(f".tmp.{os.getpid()}")
        fresh.write_text(render(guest))
        fresh.replace(path)

    def remove(self, guest: Guest) -> None:
        """Remove a guest's file."""
        self.path(guest).unlink(missing_ok=True)

    def mount(self, node: str, folder: Path) -> None:
        """Make a new folder that shows the files as ``/etc/pve`` of a node does."""
        folder.mkdir(parents=True)
        (self.directory / "priv").mkdir(mode=0o700, parents=True, exist_ok=True)
        for name in ("nodes", ".members", "priv", "pve-root-ca.pem"):
            (folder / name).symlink_to(self.directory.absolute() / name)
        (folder / "local").symlink_to(f"nodes/{node}")
        for name in CONF_DIRECTORY.values():
            (folder / name).symlink_to(f"nodes/{node}/{name}")

    def write_members(self, name: str, nodes: Sequence[str], *, quorate: bool) -> None:
        """Write ``.members`` as the first node has it; outside a cluster it names the node alone."""
        members: dict[str, Any] = {"nodename": nodes[0], "version": 1}
        if len(nodes) > 1:
            members["cluster"] = {"name": name, "version": 2, "nodes": len(nodes), "quorate": int(quorate)}
            members["nodelist"] = {node: {"id": number, "online": 1} for number, node in enumerate(nodes, 1)}
        fresh = self.directory / f".members.tmp.{os.getpid()}"
        fresh.write_text(json.dumps(members))
        fresh.replace(self.directory / ".members")
