"""Find guests by words and filters, with the state of their updates."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from itertools import repeat
from typing import Any, Literal, NamedTuple

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import patch_status, series, usage
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.store import guest_search_store, inventory_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.validators import tags
from nanny_ops.protocol.text.clock import EPOCH

UNKNOWN = "unknown"
Updates = Literal["", "security", "pending", "up_to_date", "left_alone", "unknown", "reboot"]
_NOT_READ = Assessment(PatchStatus(scope="", target="", team_id=""), patch_status.NONE_PENDING, "unknown", "")


class Entry(NamedTuple):
    """A guest as lists show it."""

    guest: GuestSummary
    status: str
    cluster: str
    tags: Sequence[str]
    distribution: str
    update_status: Assessment

    @property
    def version(self) -> str:
        """Return the version of the distribution, if a check has found it."""
        return _system(self.update_status).get("version", "")

    @property
    def place(self) -> TargetId:
        """Return the key of its patch status."""
        return patch_status.place_of(self.guest)

    @property
    def home(self) -> tuple[str, str, str]:
        """Return cluster, node and scope; outside clusters, many nodes are called ``pve``."""
        return self.cluster, self.guest.node, self.guest.scope

    @property
    def needs_reboot(self) -> bool:
        """Return whether its last check has asked for a reboot."""
        return bool(self.update_status.kept.body.get("reboot_required"))

    @property
    def updates(self) -> Updates:
        """Return its patch status as one keyword; empty for a template."""
        return "" if self.guest.template else updates_of(self.update_status)


class Care(NamedTuple):
    """When a guest was last patched and backed up; ``has_backup`` is None where that is unknown."""

    patched_at: datetime | None
    backed_up_at: datetime | None
    has_backup: bool | None


@dataclass(frozen=True)
class GuestQuery:
    """Filter and sort order for guests; each word of ``q`` must occur somewhere."""

    q: str = ""
    tag: str = ""
    node: str = ""
    cluster: str = ""
    distribution: str = ""
    status: str = ""
    updates: Updates = ""
    sort: Literal["", "name", "node", "status", "updates", "patched"] = ""
    reverse: Literal["", "true"] = ""
    group: Literal["", "node"] = ""

    @property
    def needs_updates(self) -> bool:
        """Return whether it filters or sorts by updates."""
        return bool(self.updates) or self.sort == "updates"


SORT_KEYS: dict[str, Callable[[Entry], Any]] = {
    "name": lambda entry: entry.guest.name.casefold(),
    "node": lambda entry: entry.guest.node,
    "status": lambda entry: entry.status,
    "updates": lambda entry: (*most_affected(entry), entry.updates != UNKNOWN),
}


def most_affected(entry: Entry) -> tuple[int, int]:
    """Return the key that sorts guests by their security updates, and then by all updates."""
    waits = entry.update_status.waits
    return -waits.security, -waits.count


def load(tx: Tx, person: Person, now: datetime, *, rated: bool = True) -> list[Entry]:
    """Return all guests of a person's teams by VMID.

    Reading their updates triples the time, so unless ``rated`` they are left unknown, for :func:`rate` to read a page.
    """
    if rated:
        return load_with_hosts(tx, person, (), now)[0]
    guests, os_ids = guest_search_store.summaries(tx, person.teams)
    checked = guest_search_store.distributions(tx, person.teams)
    systems = [
        checked.get(patch_status.place_of(guest)) or os_id or _distribution(guest)
        for guest, os_id in zip(guests, os_ids, strict=True)
    ]
    return _entries(tx, person, guests, patch_status.unreported(tx, guests, now), systems, repeat(_NOT_READ))


def load_with_hosts(
    tx: Tx, person: Person, hosts: Sequence[Agent], now: datetime
) -> tuple[list[Entry], dict[str, Assessment]]:
    """Return all guests with their updates, and by agent id the patch status of hosts, which is in the same tables."""
    guests, reports = guest_search_store.with_reports(tx, person.teams)
    mute = patch_status.unreported(tx, guests, now)
    of_hosts, assessed, checks = patch_status.assess_fleet(tx, person.teams, hosts, guests, reports, mute, now)
    systems = map(_known_distribution, guests, assessed, reports, checks)
    return _entries(tx, person, guests, mute, systems, assessed), of_hosts


def _entries(
    tx: Tx,
    person: Person,
    guests: Sequence[GuestSummary],
    mute: Collection[str],
    systems: Iterable[str],
    assessed: Iterable[Assessment],
) -> list[Entry]:
    clusters = proxmox_store.names(tx, person.teams, "cluster")
    split_tags, entries = cache(lambda text: sorted(tags(text))), []
    for guest, system, found in zip(guests, systems, assessed, strict=False):
        status = UNKNOWN if guest.id in mute else "template" if guest.template else guest.status
        cluster = clusters.get(guest.cluster_pk or "", "")
        entries.append(Entry(guest, status, cluster, split_tags(guest.tags), system, found))
    return entries


def _known_distribution(
    guest: GuestSummary, found: Assessment, report: Mapping[str, Any], check: Mapping[str, Any]
) -> str:
    distribution = _system(found).get("id") or (report["guest_agent"] or {}).get("os_id") or _distribution(guest)
    if distribution == UNKNOWN and found.left_alone:  # its assessment has nothing of its checks
        return (check.get("system") or {}).get("id") or UNKNOWN
    return distribution


def rate(tx: Tx, entries: Sequence[Entry], now: datetime) -> list[Entry]:
    """Return guests with their updates."""
    guests = [entry.guest for entry in entries]
    assessed = patch_status.assess(tx, (), guests, patch_status.unreported(tx, guests, now), now)
    return [entry._replace(update_status=assessed[entry.guest.id]) for entry in entries]


def _system(found: Assessment) -> dict[str, str]:
    return found.kept.body.get("system") or {}


def usage_of(tx: Tx, entries: Sequence[Entry]) -> dict[str, tuple[float | None, float | None]]:
    """Return the used fractions of CPU and memory by id, for the running guests of a page."""
    running = [entry.guest for entry in entries if entry.status == "running"]
    reporters = inventory_store.reporters_by_agent(tx, {guest.reported_by for guest in running}).values()
    readings = {(row.agent_id, row.scope): series.unpack(row.usage) for row in reporters if row.usage}
    found = {}
    for guest in running:
        last, key = readings.get((guest.reported_by, guest.scope)), usage.guest_key(guest.kind, guest.vmid)
        if last is not None and key in last.keys:
            values = last.at(last.keys.index(key))
            used, total = values.get("mem"), values.get("maxmem")
            found[guest.id] = values.get("cpu"), used / total if total and used is not None else None
    return found


def care_of(tx: Tx, entries: Sequence[Entry]) -> dict[str, Care]:
    """Return the last patch and the last backup of guests, by id."""
    ids = [entry.guest.id for entry in entries]
    patches, backups = guest_search_store.last_patches(tx, ids), guest_search_store.backups(tx, ids)
    found = {}
    for key in ids:
        backup = backups.get(key, {})
        seconds = backup.get("last_at", 0)
        at = datetime.fromtimestamp(seconds, UTC) if 0 < seconds < 2**37 else None  # a machine may report any number
        found[key] = Care(patches.get(key), at, True if at else backup.get("found"))
    return found


def updates_of(found: Assessment) -> Updates:
    """Return the patch status of a guest or host as one keyword."""
    if found.kept_by:
        return "left_alone"
    state = found.state
    return "security" if state == "pending" and found.waits.security else state


def _distribution(guest: GuestSummary) -> str:
    """Return what Proxmox VE knows; for a virtual machine its type names only the kernel."""
    if guest.kind == "lxc":
        return guest.ostype or UNKNOWN
    return "windows" if guest.ostype.startswith("w") else UNKNOWN


def find(entries: Sequence[Entry], query: GuestQuery, patched_at: Mapping[str, datetime] | None = None) -> list[Entry]:
    """Return the guests that match; unless another sort order is given, an exact name or VMID comes first.

    The order by the last patch needs ``patched_at``, and begins with the guests that were never patched.
    """
    found = [entry for entry in entries if _passes(entry, query)]
    if words := set(query.q.casefold().split()):
        found = [entry for entry in found if all(map(_text(entry).__contains__, words))]
        found.sort(key=lambda entry: words.isdisjoint((entry.guest.name.casefold(), str(entry.guest.vmid))))
    if query.sort == "patched":
        found.sort(key=lambda entry: (patched_at or {}).get(entry.guest.id, EPOCH))
    elif query.sort:
        found.sort(key=SORT_KEYS[query.sort])
    if query.reverse:
        found.reverse()
    return sorted(found, key=lambda entry: entry.home) if query.group else found


def choices(entries: Sequence[Entry], query: GuestQuery) -> dict[str, list[str]]:
    """Return the values of each filter; the chosen one is among them even if no guest has it."""
    found = {
        "tag": {tag for entry in entries for tag in entry.tags},
        "node": {entry.guest.node for entry in entries},
        "cluster": {entry.cluster for entry in entries},
        "distribution": {entry.distribution for entry in entries},
        "status": {"running", "stopped", UNKNOWN} | {entry.status for entry in entries},
    }
    return {name: sorted((values | {getattr(query, name)}) - {""}) for name, values in found.items()}


def _passes(entry: Entry, query: GuestQuery) -> bool:
    return (
        (not query.tag or query.tag.lower() in entry.tags)
        and query.node in ("", entry.guest.node)
        and query.cluster in ("", entry.cluster)
        and query.distribution in ("", entry.distribution)
        and query.status in ("", entry.status)
        and (not query.updates or query.updates == entry.updates or (query.updates == "reboot" and entry.needs_reboot))
    )


def _text(entry: Entry) -> str:
    guest = entry.guest
    place = f"{guest.node} {entry.cluster} {guest.pool or ''}"
    return f"{guest.name} {guest.vmid} {guest.tags} {place} {entry.distribution}".casefold()
