"""A cache of guest configurations, which are only read again when they may have changed.

On a node, time and size of a file show a change. The API has no certain sign, so a configuration is read again if the
guest's row in /cluster/resources has changed, after tasks of the guest, and in any case every twelve cycles.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import msgspec

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden, ProxmoxGone
from nanny_ops.machine.proxmox import facts, guest, pending
from nanny_ops.machine.proxmox.data_quality import Quality, of_error
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs, Stamp
from nanny_ops.machine.proxmox.sections import Get

#: Number of cycles after which every configuration has been read again.
TURNS = 12
#: Fields of /cluster/resources that depend on the configuration, or show that a pending one was applied.
_WATCHED = ("name", "node", "status", "maxcpu", "maxmem", "maxdisk", "tags", "template", "lock", "pool", "hastate")

#: State of a guest that left its node during the cycle.
UNREAD = Quality("failed", reason="The guest left its node while it was being read.")

Entry = Mapping[str, Any]
Key = tuple[str, int]


@dataclass(frozen=True, slots=True)
class CachedConfig:
    """A configuration as JSON; it counts as unchanged while ``mark`` is the same."""

    mark: Any
    conf: bytes
    snapshots: bytes
    line: Quality


class Configs:
    """The cached configurations of all guests."""

    def __init__(self) -> None:
        """Start with an empty cache."""
        self._known: dict[Key, CachedConfig] = {}

    def read_files(self, rows: Iterable[Entry], files: Pmxcfs, wall: float) -> list[Entry]:
        """Read the files that have changed; return the rows of guests whose files cannot be read."""
        unread = []
        for row in rows:
            kind, vmid, node = str(row["type"]), int(row["vmid"]), str(row["node"])
            try:
                stamp = files.stamp(node, kind, vmid)
                known = self._known.get((kind, vmid))
                if known is not None and stamp.same(known.mark):
                    self._known[kind, vmid] = replace(known, line=Quality("ok", wall, "pmxcfs"))
                else:
                    self._read(files, node, kind, vmid, stamp, wall)
            except ProxmoxGone:
                self._known.pop((kind, vmid), None)
            except ProxmoxError:
                unread.append(row)
        return unread

    def calls(
        self, rows: Iterable[Entry], get: Callable[[str], Get], cycle: int, touched: Collection[int]
    ) -> dict[Key, Callable[[], Any]]:
        """Return the calls for the configurations that may have changed."""
        calls: dict[Key, Callable[[], Any]] = {}
        for row in rows:
            kind, vmid = str(row["type"]), int(row["vmid"])
            known = self._known.get((kind, vmid))
            same = known is not None and known.mark == _mark(row) and known.line.state in {"ok", "forbidden"}
            if not same or vmid in touched or vmid % TURNS == cycle % TURNS:
                path = f"nodes/{row['node']}/{kind}/{vmid}/config"
                calls[kind, vmid] = partial(get(str(row["node"])), path, current=1)
        return calls

    def store(self, rows: Iterable[Entry], answers: Mapping[Key, Any], wall: float) -> None:
        """Store responses; after an error the old configuration is kept, except if a privilege is missing."""
        for row in rows:
            key = str(row["type"]), int(row["vmid"])
            answer = answers.get(key)
            if answer is not None and not isinstance(answer, Mapping | ProxmoxError):
                answer = ProxmoxError(f"The configuration of {key[0]}/{key[1]} came as a {type(answer).__name__}.")
            if isinstance(answer, ProxmoxGone):
                self._known.pop(key, None)
            elif isinstance(answer, ProxmoxError):
                last = None if isinstance(answer, ProxmoxForbidden) else self._known.get(key)
                line = of_error(answer, last.line.at if last and last.conf else 0.0)
                self._known[key] = CachedConfig(
                    _mark(row), last.conf if last else b"", last.snapshots if last else b"", line
                )
            elif answer is not None:
                conf = msgspec.json.encode(facts.relevant(key[0], answer))
                self._known[key] = CachedConfig(_mark(row), conf, b"", Quality("ok", wall))

    def of(self, kind: str, vmid: int) -> tuple[dict[str, Any] | None, list[Any] | None, Quality]:
        """Return a guest's configuration and, if read from a file, its snapshots; None means unknown."""
        known = self._known.get((kind, vmid))
        if known is None:
            return None, None, UNREAD
        conf = msgspec.json.decode(known.conf) if known.conf else None
        return conf, msgspec.json.decode(known.snapshots) if known.snapshots else None, known.line

    def retry_forbidden(self) -> None:
        """Read configurations again for which a privilege was missing."""
        self._known = {key: known for key, known in self._known.items() if known.line.state != "forbidden"}

    def keep_only(self, keys: Collection[Key]) -> None:
        """Remove guests that do not exist any more."""
        self._known = {key: known for key, known in self._known.items() if key in keys}

    def _read(self, files: Pmxcfs, node: str, kind: str, vmid: int, stamp: Stamp, wall: float) -> None:
        config = files.read(node, kind, vmid)
        # The section of a VM's snapshot has a key "name" too, which is the name of the VM.
        entries: Sequence[Entry] = [{**section, "name": name} for name, section in config.snapshots.items()]
        current = facts.relevant(kind, config.current)
        if config.pending:
            current["pending_changes"] = pending.of_section(config.pending)
        self._known[kind, vmid] = CachedConfig(
            stamp,
            msgspec.json.encode(current),
            msgspec.json.encode(guest.snapshots(entries)),
            Quality("ok", wall, "pmxcfs"),
        )


def _mark(row: Entry) -> int:
    return hash(tuple(map(row.get, _WATCHED)))
