"""The sections that the helper reads for the daemon, since they need root or privileges that also allow changes.

Each reading starts two processes. To keep within the agent's budget, a section is read at most hourly, together with
all that are due soon, and after a failure with growing pauses.
"""

from collections.abc import Callable, Sequence

from nanny_ops.errors import NannyError, ProxmoxError
from nanny_ops.machine.interface.verbs import Detail, DetailQuery, Details, ReadDetails
from nanny_ops.machine.proxmox import sections
from nanny_ops.machine.proxmox.data_quality import DataQuality
from nanny_ops.machine.proxmox.section_cache import SectionCache, Turn
from nanny_ops.machine.proxmox.sections import HOUR, Section, Subject
from nanny_ops.protocol.pve.pve_access import MONITOR, privilege_names

#: Sends the verb to the helper; raises NannyError.
AskHelper = Callable[[ReadDetails], Details]

_BY_NAME = {section.name: section for section in (*sections.SHARED, *sections.GUEST)}
BACKUPS, GUEST_AGENT = _BY_NAME["guest.backup"], _BY_NAME["guest.agent"]
#: Seconds by which a section is read early; any two that are due within an hour are then read together.
EARLY = HOUR / 2
#: Seconds between two readings of a guest agent with pvesh, which starts four times for it.
COSTLY_INTERVAL = 6 * HOUR
#: Seconds that must be left of a cycle to ask the helper.
MIN_SECONDS = 5


def needs_more_than_audit(section: Section, release: str) -> bool:
    """Return whether Proxmox VE shows a section only to a token that could also make changes."""
    return section is BACKUPS or (section is GUEST_AGENT and MONITOR in privilege_names(release, section.privileges))


def of_zfs(cache: SectionCache, node: str) -> list[Turn]:
    """Return the reading of ZFS snapshots for this machine's node, if it has reported a storage on ZFS."""
    subject = Subject(node)
    setups = cache.get_fields(DataQuality(), sections.STORAGES, subject).get("storage_setups", [])
    return [(sections.ZFS_SNAPSHOTS, subject)] if any(setup["type"] == "zfspool" for setup in setups) else []


def to_turn(query: DetailQuery) -> Turn:
    """Return the section and the subject of a query."""
    if query.zfs:
        return sections.ZFS_SNAPSHOTS, Subject(query.node)
    if not query.vmid:
        return BACKUPS, Subject(query.node)
    return GUEST_AGENT, Subject(query.node, "qemu", query.vmid, True, query.conf, uptime=query.uptime)


def read_due(
    ask: AskHelper, cache: SectionCache, wanted: Sequence[Turn], *, tick: float, until: float, wall: float
) -> None:
    """Let the helper read those sections that are due, and store them; ``tick`` and ``until`` are monotonic."""
    seconds = min(int(until - tick), ReadDetails.max_seconds)
    if seconds < MIN_SECONDS or not cache.due(wanted, tick):
        return
    due = cache.due(wanted, tick + EARLY)[: ReadDetails.max_queries]
    queries = [_to_query(*turn) for turn in due]
    turns = {(query.node, query.vmid, query.zfs): turn for query, turn in zip(queries, due, strict=True)}
    try:
        details = ask(ReadDetails(queries=queries, seconds=seconds)).items
    except NannyError as error:
        details = [Detail(node=node, vmid=vmid, zfs=zfs, error=error.message) for node, vmid, zfs in turns]
    for detail in details:
        turn = turns[detail.node, detail.vmid, detail.zfs]
        cache.store({turn: ProxmoxError(detail.error) if detail.error else detail.fields}, tick, wall)
        cache.slow_down(*turn, COSTLY_INTERVAL if detail.costly and detail.vmid else HOUR)


def _to_query(section: Section, subject: Subject) -> DetailQuery:
    if section is sections.ZFS_SNAPSHOTS:
        return DetailQuery(node=subject.node, zfs=True)
    conf = {key: str(value) for key, value in subject.conf.items() if key.startswith(("agent", "net", "ipconfig"))}
    return DetailQuery(node=subject.node, vmid=subject.vmid, conf=conf, uptime=int(min(subject.uptime, sections.DAY)))
