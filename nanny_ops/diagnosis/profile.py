"""The profile of a target, which lists what it serves, and the comparison of two profiles.

``patch_scripts/profile.sh`` describes the rows. The Ansible collection has a copy of this module, so it imports only
the standard library and ``comparison``, which is copied too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import comparison

KINDS = ("service", "cluster", "port", "socket", "timer", "page")
#: Maximum number of rows of a profile, and of changes that a sentence names.
MAX_ROWS, NAMED = 2500, 5
#: The state of a page whose server sent no status.
NO_ANSWER = "none"
_ROW = re.compile(r"([a-z]+) ([!-~]{1,2048})(?: ([!-~]{1,400}) ([!-~]{1,200}) ([!-~]{1,200}))?")
_FAILED = ("failed", "job_failed")


@dataclass(frozen=True)
class Item:
    """A service, timer, port, Unix socket, database cluster or page; ``program`` and ``unit`` may be empty."""

    kind: str
    name: str
    state: str
    program: str = ""
    unit: str = ""

    @property
    def row(self) -> str:
        """Return it as a row of a profile."""
        return " ".join(word or "-" for word in (self.kind, self.name, self.state, self.program, self.unit))

    @property
    def label(self) -> str:
        """Return its name for a sentence."""
        if self.kind == "port":
            return f"{self.name[:3].upper()} port {self.name[4:]}"
        nouns = {"socket": "socket ", "cluster": "PostgreSQL cluster ", "page": "page ", "check": "the check "}
        return nouns.get(self.kind, "") + self.name

    @property
    def on_loopback(self) -> bool:
        """Return whether it is a port that no other machine can reach."""
        return self.kind == "port" and all(host.startswith("127.") or host == "::1" for host in self.state.split(","))

    @property
    def works(self) -> bool:
        """Return whether it serves, as opposed to a failed service, a stopped cluster or an error page."""
        return self.state not in (*_FAILED, "down", NO_ANSWER) and not (self.kind == "page" and self.state[0] == "5")


@dataclass(frozen=True)
class Profile:
    """What a target serves at one time; ``system`` differs for another guest with the same ID."""

    system: str
    items: tuple[Item, ...]
    #: The running services that are enabled.
    boot_services: tuple[str, ...] = ()
    #: The kinds that have too many items to be listed.
    left_out: tuple[str, ...] = ()

    def find(self, kind: str, name: str) -> Item | None:
        """Return the item of a name."""
        return next((item for item in self.items if item.name == name and item.kind == kind), None)

    def knows(self, item: Item) -> bool:
        """Return whether the absence of an item means that it is gone; a page is listed only if it was fetched."""
        return item.kind not in self.left_out and (item.kind != "page" or self.find("page", item.name) is not None)

    def with_items(self, items: Iterable[Item]) -> Profile:
        """Return it with further items."""
        return replace(self, items=(*self.items, *items))

    def rows(self) -> list[str]:
        """Return the rows that :func:`parse` reads."""
        others = [*(f"boot {name}" for name in self.boot_services), *(f"many {kind}" for kind in self.left_out)]
        return [*(item.row for item in self.items), *others, f"end {self.system}"]


@dataclass(frozen=True)
class Change:
    """How an item differs; ``lost`` if the target no longer serves something that it did.

    ``how`` is gone, failed, loopback, replaced (by another version), changed, new or unknown.
    """

    item: Item
    how: str
    lost: bool
    #: The words after the item's label.
    predicate: str
    #: The ports, sockets and clusters that went with a service.
    parts: tuple[Item, ...] = ()

    @property
    def text(self) -> str:
        """Return a sentence without its full stop."""
        owner = f" of {self.item.unit or self.item.program}" if self.item.kind in ("port", "socket", "answer") else ""
        parts = f" (also unavailable: {listed([part.label for part in self.parts], ', ')})" if self.parts else ""
        return f"{self.item.label}{owner.removesuffix(' of ')} {self.predicate}{parts}"

    def record(self) -> dict[str, object]:
        """Return its fields in the report of a patch."""
        item = self.item
        words = {"kind": item.kind, "name": item.name[:255], "how": self.how, "text": self.text[:4096]}
        return {**words, "lost": self.lost}


def parse_item(row: str) -> Item | None:
    """Return the item of a row; None if it is none."""
    match = _ROW.fullmatch(row)
    if not match or match[1] not in KINDS or not match[3]:
        return None
    if match[1] == "port" and not re.fullmatch(r"(tcp|udp)/\d{1,5}", match[2]):
        return None
    return Item(match[1], match[2], match[3], *("" if word == "-" else word for word in match.group(4, 5)))


def parse(rows: Sequence[object]) -> Profile | None:
    """Return the profile of some rows, of which invalid ones are skipped; None if it is incomplete."""
    matches = [match for row in rows[:MAX_ROWS] if isinstance(row, str) and (match := _ROW.fullmatch(row))]
    if not matches or matches[-1][1] != "end":
        return None
    items = {(item.kind, item.name): item for match in matches if (item := parse_item(match[0]))}
    boot, many = (sorted(match[2][:200] for match in matches if match[1] == word) for word in ("boot", "many"))
    return Profile(matches[-1][2][:64], tuple(items.values()), tuple(boot), tuple(many))


def page(url: str, status: int | None, content_type: str, flaw: str = "") -> Item:
    """Return the item of a page; ``status`` is None without an answer, and ``flaw`` a word."""
    kind = re.sub(r"[^a-z0-9/+.-]", "", content_type.partition(";")[0].lower())[:100]
    state = f"{status},{kind},{flaw}" if flaw else f"{status},{kind}"
    return Item("page", re.sub(r"[^!-~]", "_", url)[:2048], NO_ANSWER if status is None else state)


def observe(item: Item) -> Iterator[comparison.Observation]:
    """Yield the abilities of an item."""
    can = {"up": item.works}
    if item.kind == "port":
        can["public"] = not item.on_loopback
    if item.kind == "page":
        can[f"gives: {item.state}"] = item.works
    for ability, works in can.items():
        yield comparison.Observation(item.kind, item.name, ability, works, owner=item.unit, value=item.state)


def has_lost(item: Item, present: Item | None) -> bool:
    """Return whether the present item of a name lacks an ability of an earlier one."""
    return bool(comparison.compare(comparison.usual(observe(item)), observe(present) if present else ()))


def new_items(before: Profile, after: Profile) -> list[Item]:
    """Return the items that have appeared."""
    return [item for item in after.items if before.knows(item) and not before.find(item.kind, item.name)]


def compare(before: Profile, after: Profile) -> list[Change]:
    """Return the changes, losses first. A job that fails meanwhile is none, since it runs by itself."""
    new = new_items(before, after)
    changes = [change for item in before.items if (change := change_of(item, before.items, after, new))]
    changes += filter(None, map(arrival, new))
    changes += uncompared(before, after)
    return grouped([change for change in changes if change.lost or change.how != "failed"])


def uncompared(before: Profile, after: Profile) -> list[Change]:
    """Return a change for each kind that has too many items."""
    return [
        Change(Item("many", f"The {kind}s", ""), "unknown", False, "are too many to be compared")
        for kind in sorted({*before.left_out, *after.left_out})
    ]


def change_of(item: Item, earlier: Sequence[Item], now: Profile, new: Sequence[Item]) -> Change | None:
    """Return how one of the ``earlier`` items differs now; ``new`` is what has appeared since."""
    present = now.find(item.kind, item.name)
    return describe_loss(item, earlier, now, new) if has_lost(item, present) else drift(item, present)


def describe_loss(item: Item, earlier: Sequence[Item], now: Profile, new: Sequence[Item]) -> Change | None:
    """Return the change of an item that has lost an ability; None if its absence says nothing."""
    present = now.find(item.kind, item.name)
    if present and item.kind != "cluster":
        return _worsening(item, present)
    if not now.knows(item) or item.state in ("on_demand", "starting"):
        return None
    if heir := successor(item, earlier, now, new):
        return Change(item, "replaced", False, f"was replaced by {heir.label}")
    if item.kind not in ("port", "socket"):
        return Change(item, "gone", True, "no longer runs")
    instead = [other.label for other in new if other.kind in ("port", "socket") and same_owner(item, other)]
    moved = f"; it now listens on {listed(instead, ', ')}" if instead else ""
    return Change(item, "gone", True, f"is closed{moved}")


def _worsening(item: Item, present: Item) -> Change:
    if item.kind == "port":
        return Change(item, "loopback", True, f"listened on {_hosts(item)} and now listens only on {_hosts(present)}")
    if item.kind == "page":
        same_status = item.state[:3] == present.state[:3]
        lost = same_status or not present.works or present.state[0] == "4"
        return Change(item, "changed", lost, f"gave {_answer(item)} and now gives {_answer(present)}")
    return Change(item, "failed", present.state == "failed", "has failed")


def drift(item: Item, present: Item | None) -> Change | None:
    """Return how an item that works has changed without a loss."""
    if present is None or present == item or not item.works or has_lost(item, present):
        return None
    if item.kind == "cluster" and item.state != present.state:
        return Change(item, "changed", False, f"has moved from port {item.state} to {present.state}")
    return _port_drift(item, present) if item.kind == "port" else None


def arrival(item: Item) -> Change | None:
    """Return the change that a new item is; most are none."""
    if item.state in _FAILED:
        return Change(item, "failed", item.state == "failed", "has failed")
    if item.kind == "cluster" and item.works:
        return Change(item, "new", False, f"is new, on port {item.state}")
    return None


def grouped(changes: Sequence[Change]) -> list[Change]:
    """Return changes in the order of their weight, with what a lost service took along as its parts."""
    stopped = {change.item.name for change in changes if change.lost and change.item.kind == "service"}
    parts = [c.item for c in changes if c.how == "gone" and c.item.kind != "service" and c.item.unit in stopped]
    whole = [
        replace(change, parts=tuple(part for part in parts if part.unit == change.item.name))
        for change in changes
        if change.item not in parts
    ]
    return sorted(whole, key=lambda change: (not change.lost, (*KINDS, "many").index(change.item.kind)))


def losses(texts: Sequence[str]) -> str:
    """Return the sentence that tells a patch's losses; empty without any."""
    return f"Lost since the patch: {listed(texts, '; ')}." if texts else ""


def _port_drift(item: Item, present: Item) -> Change | None:
    if _reach(item) != _reach(present):
        return Change(item, "changed", False, f"listened on {_hosts(item)} and now listens on {_hosts(present)}")
    # Where init holds a socket for a service, its program tells nothing.
    known = item.program and present.program and "systemd" not in (item.program, present.program)
    if known and not same_owner(item, present):
        return Change(item, "changed", False, f"now belongs to {present.unit or present.program}")
    return None


def _reach(port: Item) -> str:
    """Return from where a port can be reached; single addresses come and go with interfaces and leases."""
    hosts = set(port.state.split(","))
    if port.on_loopback:
        return "IPv6 loopback" if hosts == {"::1"} else "loopback"
    return "anywhere" if hosts & {"0.0.0.0", "::"} else "some networks"  # noqa: S104  nothing is bound here


def successor(item: Item, earlier: Sequence[Item], now: Profile, new: Sequence[Item]) -> Item | None:
    """Return another version of an item, or a service of another name that has taken over all its ports."""
    candidates = [other for other in new if other.kind == item.kind and other.works]
    ports = [now.find("port", port.name) for port in earlier if port.kind == "port" and port.unit == item.name]
    heirs = {port.unit if port else "" for port in ports}
    # The number in the name of PostgreSQL's socket is its port.
    versioned = item.kind != "port" and ".s.PGSQL." not in item.name
    similar = (other for other in candidates if versioned and _unversioned(other.name) == _unversioned(item.name))
    return next(similar, None) or next((other for other in candidates if heirs == {other.name}), None)


def same_owner(item: Item, other: Item) -> bool:
    """Return whether two listeners belong to the same service or program, in whichever version."""
    pairs = ((item.unit, other.unit), (item.program, other.program))
    return any(one and _unversioned(one) == _unversioned(two) for one, two in pairs)


def _unversioned(name: str) -> str:
    return re.sub(r"-?\d+(?:\.\d+)*", "", name)


def _hosts(port: Item) -> str:
    return port.state.replace(",", " and ")


def _answer(item: Item) -> str:
    status, _comma, kind = item.state.partition(",")
    return "no answer" if status == NO_ANSWER else f"status {status} with {f'the type {kind}' if kind else 'no type'}"


def listed(texts: Sequence[str], separator: str) -> str:
    """Return the first texts, and the number of the others."""
    return separator.join(texts[:NAMED]) + (f" and {len(texts) - NAMED} more" if len(texts) > NAMED else "")
