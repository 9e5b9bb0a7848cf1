"""The list "Needs attention" of the overview: what is broken, then what may break, then what is unknown."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import islice
from typing import Any

from nanny_ops.control.activity.overview import MAX_SHOWN, Overview
from nanny_ops.control.advisories.attention import MAX_NAMED, CveAttention
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.findings.finding_service import by_kind
from nanny_ops.control.fleet import guest_search, kernel_pin
from nanny_ops.control.fleet.guest_search import Entry, Updates
from nanny_ops.control.fleet.node_link import node_url
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.task import BACKUPS
from nanny_ops.control.guest_state.present import State
from nanny_ops.control.orders.label import order_label
from nanny_ops.control.support.shown_text import short, words
from nanny_ops.protocol import record_text
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.finding import headline
from nanny_ops.protocol.logic import not_running
from nanny_ops.protocol.patch_report import KERNEL_PINNED, OTHER_RELEASE
from nanny_ops.protocol.rollout import Rollout
from nanny_ops.protocol.text import units
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.plural import counted, first_of

#: How many items of one kind are listed before a link leads to the others.
FIRST_FEW = 4
AGENTS, GUESTS, NODES = "/console/agents", "/console/guests", "/console/nodes"
ORDERS, SCHEDULES = "/console/orders", "/console/schedules"
ALL_ITEMS = "/console?items=all"
TONES = ("bad", "warn", "unknown")
_FINDING_TOPICS = {
    "backup_failed": "backups",
    "no_backup": "backups",
    "storage_filling": "storage",
    "certificate": "certificates",
}
TARGETS = ("host or guest", "hosts and guests")


@dataclass(frozen=True)
class Item:
    """A line of the list; ``at`` is when the problem began or was last seen."""

    tone: str
    url: str
    title: str
    detail: str | None = ""
    at: datetime | str | None = None
    #: Set for the item of a guest or host.
    state: State | None = None
    #: The number of items for which it stands.
    count: int = 1
    #: It follows ``detail``.
    advice: str | Advice = ""
    #: Its kind for programs: the assistant's ``check``, whose values are released.
    topic: str = ""
    #: The ids of the guests, nodes or agents that it counts or names.
    about: Sequence[str] = ()


class GuestCounts:
    """The guests by their status and by their updates."""

    def __init__(self, guests: Sequence[Entry]) -> None:
        """Count them."""
        self.statuses = Counter(entry.status for entry in guests)
        by_updates = defaultdict[Updates, list[Entry]](list)
        for entry in guests:
            by_updates[entry.updates].append(entry)
        self.updates = Counter({updates: len(some) for updates, some in by_updates.items()})
        #: Guests with updates of which none is known to be a security update, although some may be.
        self.unrated = sum(entry.update_status.security is None for entry in by_updates["pending"])
        #: The name of each guest that is left alone, with what keeps it current.
        self.left_alone = [(_with_end(one), one.update_status.kept_by) for one in by_updates["left_alone"]]
        self._guests = guests
        #: Guests with security updates, the most affected first.
        self.exposed = sorted(by_updates["security"], key=guest_search.most_affected)
        self.with_source_fault = [entry for entry in guests if entry.update_status.kept.has_source_fault]
        self.unreported = [entry for entry in guests if entry.status == "unknown"]
        self.unchecked = [one for one in by_updates["unknown"] if not one.update_status.kept.has_source_fault]
        self.to_reboot = [entry for entry in guests if entry.needs_reboot]
        self.reboots = len(self.to_reboot)

    def without(self, ids: Collection[str]) -> "GuestCounts":
        """Return the counts without some guests."""
        return GuestCounts([entry for entry in self._guests if entry.guest.id not in ids]) if ids else self


def list_items(fleet: Overview, guests: GuestCounts, most: int = MAX_SHOWN) -> list[Item]:
    """Return the list, the most urgent first, with the items of at ``most`` so many guests and hosts."""
    unchecked_hosts = sum(host.state == "unknown" and not host.kept.has_source_fault for host in fleet.hosts.values())
    looked_after = guests.without(fleet.unpatched)
    groups = [
        ("state", _outages(fleet)),
        ("storage", _ceph_and_ha(fleet)),
        ("patches", _of_machines(fleet, [state for state in fleet.states if state.tone != "ok"], most, "attention")),
        ("installation", _installation(fleet)),
        ("orders", _failed_work(fleet)),
        ("cves", _urgent_cves(fleet.cves)),
        ("security updates", _security_updates(fleet, guests)),
        ("repositories", _source_faults(fleet, looked_after)),
        ("patches", _dangerous_pins(fleet)),
        ("schedules", _doubtful_work(fleet)),
        ("storage", _node_warnings(fleet)),
        ("findings", _findings(fleet)),
        ("reboots", _kernel_pins(fleet)),
        ("reboots", _reboots(fleet, looked_after)),
        ("state", _unknown_states(fleet, guests)),
        ("updates", _unknown_updates(looked_after, unchecked_hosts)),
        ("patches", _unread(fleet)),
        ("cves", _unknown_cves(fleet.cves)),
    ]
    items = [replace(item, topic=item.topic or topic) for topic, group in groups for item in group]
    return sorted(items, key=lambda item: TONES.index(item.tone))


def handled(fleet: Overview, most: int = MAX_SHOWN) -> list[Item]:
    """Return the items of the guests that need no repair after a failure, and that lost no data."""
    states = [state for state in fleet.states if state.tone == "ok" and not state.record.values("data_loss")]
    return list(_of_machines(fleet, states, most, "handled"))


def with_data_loss(fleet: Overview, most: int = MAX_SHOWN) -> list[Item]:
    """Return the items of the guests that need no repair after a failure, but whose rollback discarded changes."""
    states = [state for state in fleet.states if state.tone == "ok" and state.record.values("data_loss")]
    return list(_of_machines(fleet, states, most, "data-loss"))


def item_of(fleet: Overview, state: State) -> Item:
    """Return the item of a guest or host; a halt that waits for the admin makes it a problem."""
    if state.machine.id in fleet.halts:
        rollout, continues = fleet.halts[state.machine.id]
        record = state.record.adding(
            note=f'this failure halted the rollout "{short(rollout.name or rollout.id[:16])}"',
            planned="the schedule continues with its next run" if continues else "",
            action="" if continues else Advice.of("resume or abort the rollout; see ", Action.SHOW_ROLLOUT(rollout.id)),
        )
        state = replace(state, tone=state.tone if continues else "bad", record=record)
    # The commands of a recovery are of no use within one line.
    detail = "; ".join(line.removesuffix(".") for line in record_text.labelled(state.record.replacing(recovery=None)))
    return Item(state.tone, state.path, short(state.title, 160), detail, state.at, state, about=[state.machine.id])


def open_fixes(fleet: Overview, entry: Entry) -> int:
    """Return the number of a guest's security updates that are neither held nor listed in the guest's own item."""
    return entry.update_status.waits.security - fleet.held.fixes.get(entry.guest.id, 0)


def why_deferred(fleet: Overview, entry: Entry) -> str:
    """Return why a guest's security updates do not simply wait for the next patch run; empty if they do."""
    if entry.update_status.kept_by == "admin":
        return "excluded"
    if entry.guest.id in fleet.unpatched:
        return "not scheduled"
    if entry.guest.id in fleet.broken_ids:
        return "needs repair"
    if open_fixes(fleet, entry) > 0:
        return ""
    return "patch failed" if entry.guest.id in fleet.held.after_failure else "held"


def _outages(fleet: Overview) -> Iterator[Item]:
    for cluster in _with_status(fleet.clusters, "no quorum"):
        title = f"Cluster {short(cluster['cluster_name'])} has no quorum"
        yield Item("bad", NODES, title, "Guests cannot be started or changed.", cluster["updated_at"], topic="quorum")

    offline = _with_status(fleet.nodes, "offline")
    for node in offline[:FIRST_FEW]:
        title = f"Node {short(node['name'])} is offline"
        yield Item(
            "bad",
            f"{NODES}/{node['id']}",
            title,
            "The status of its guests is unknown.",
            node["state_since"],
            about=[node["id"]],
        )
    yield from _more(offline, "bad", NODES, "offline nodes")


def _ceph_and_ha(fleet: Overview) -> Iterator[Item]:
    """Yield degraded data, and the settings of a maintenance that are still on, whoever has made them."""
    for cluster in fleet.clusters:
        shared, name = fleet.shared.get(cluster["id"]), short(cluster["cluster_name"])
        if shared is None or cluster["status"] == "unknown":
            continue
        drained = fleet.in_maintenance.get(cluster["id"])
        if shared.ceph_unread:
            detail = f"{shared.ceph_unread} Run 'ceph status' on a node."
            yield Item("unknown", NODES, f"Health of Ceph in cluster {name} is unknown", detail)
        if shared.is_degraded:
            title, checks = f"Ceph of cluster {name} is degraded", "; ".join(shared.ceph_checks)
            if drained and (drained.rebooted or drained.step == "reboot"):  # it halts unless Ceph recovers
                yield Item("warn", NODES, f"{title} during the maintenance of {short(drained.name)}", checks)
            else:
                yield Item("bad", NODES, title, checks)
        if shared.has_noout and drained is None:
            advice = "Ceph does not rebuild lost replicas until you run 'ceph osd unset noout'."
            yield Item("warn", NODES, f"Ceph of cluster {name} has the flag noout", advice)
        for node in shared.in_ha_maintenance:
            if (cluster["id"], node) in fleet.drained_nodes:  # its maintenance ends the mode, or names it
                continue
            command = f"ha-manager crm-command node-maintenance disable {short(node)}"
            advice = f"HA places no guest on this node until you run '{command}'."
            yield Item("warn", NODES, f"Node {short(node)} is in HA maintenance mode", advice, topic="maintenance")


def _of_machines(fleet: Overview, states: Sequence[State], most: int, card: str) -> Iterator[Item]:
    yield from (item_of(fleet, state) for state in states[:most])
    if others := states[most:]:
        title = f"More {'guests' if all(one.machine.vmid for one in others) else TARGETS[1]}: {len(others):,}"
        names = first_of([short(state.machine.name) for state in others], MAX_NAMED)
        yield Item(others[0].tone, f"{ALL_ITEMS}#{card}", title, f"{names}.", count=len(others))


def _installation(fleet: Overview) -> Iterator[Item]:
    for code in dict.fromkeys(problem.code for problem in fleet.installation):
        alike = [problem for problem in fleet.installation if problem.code == code]
        for one in alike[:FIRST_FEW]:
            topic = "agents" if one.path.startswith(AGENTS) else ""
            yield Item(
                one.tone,
                one.path,
                short(one.title, 160),
                one.cause,
                one.since,
                advice=one.advice,
                topic=topic,
                about=[one.subject],
            )
        if others := alike[FIRST_FEW:]:
            titles = first_of([short(one.title, 160) for one in others], FIRST_FEW)
            yield Item(others[0].tone, others[0].path, f"More of this kind: {len(others)}", titles, count=len(others))


def _failed_work(fleet: Overview) -> Iterator[Item]:
    for row, wait in fleet.waits:
        title = f"Release upgrade of {short(row.name)} waits for a repair"
        detail = " ".join([*wait.failure[:1], f"Without a decision it is rolled back at {wait.deadline()}."])
        yield Item("bad", f"{ORDERS}/{row.order.id}", title, detail)

    for row in fleet.maintenances:
        url, title = f"/console/maintenances/{row.order.id}", f"Maintenance of {short(row.name)} is {row.state}"
        yield Item(
            "bad" if row.state == "halted" else "warn",
            url,
            title,
            " ".join([row.order.reason, *fleet.left_by_maintenance.get(row.order.id, ())]),
            row.order.updated_at,
            topic="maintenance",
        )

    for key, left in fleet.left_by_maintenance.items():
        if left and all(row.order.id != key for row in fleet.maintenances):
            title, detail = "A maintenance was aborted by force", " ".join(["At that time:", *left])
            yield Item("warn", f"/console/maintenances/{key}", title, detail, topic="maintenance")

    yield from (_rollout_item("bad", rollout) for rollout in fleet.rollouts if rollout.state == "halted")

    for row in fleet.failures:
        order = row.order
        title = f"{order_label(order)} of {short(row.name)}: {words(order.outcome or order.status)}"
        yield Item("bad", f"{ORDERS}/{order.id}", title, order.reason, order.finished_at)
    if fleet.failure_count > len(fleet.failures):
        yield Item("bad", f"{ORDERS}?state=failed", f"More failed tasks: {fleet.failure_count - len(fleet.failures)}")


def _urgent_cves(cves: CveAttention) -> Iterator[Item]:
    if cves.overdue:
        names = first_of([f"{row.cve} on {counted(row.targets, *TARGETS)}" for row in cves.overdue], MAX_NAMED)
        title = f"{counted(len(cves.overdue), 'CVE is', 'CVEs are')} overdue"
        yield Item("bad", "/console/cve-report?status=overdue", title, f"{names}.")
    if cves.exploited:
        title = f"{counted(cves.exploited_count, 'exploited CVE is', 'exploited CVEs are')} open"
        more = " and more" if cves.exploited_count > len(cves.exploited) else ""
        yield Item("bad", "/console/cves?show=exploited", title, f"{', '.join(cves.exploited)}{more}.")


def _with_end(entry: Entry) -> str:
    """Return the name of a guest that is left alone, with the day on which its exclusion ends."""
    exclusion = entry.update_status.exclusion
    if entry.update_status.kept_by != "admin" or exclusion is None or exclusion.has_tag or not exclusion.expires_at:
        return entry.guest.name
    return f"{entry.guest.name} until {exclusion.expires_at[:10]}"


def _unread(fleet: Overview) -> Iterator[Item]:
    if fleet.unread:
        name, why = next(iter(fleet.unread.items()))
        title = f"The last monitoring check was incomplete on {first_of([*map(short, fleet.unread)], FIRST_FEW)}"
        yield Item("unknown", GUESTS, title, f"{short(name)}: {short(why, 300)}")


def _unknown_cves(cves: CveAttention) -> Iterator[Item]:
    if cves.unknown:
        title = f"CVEs unknown for {counted(cves.unknown, *TARGETS)}"
        advice = Advice.of(
            "A recent update check or an advisory feed is missing; ", Action.LIST_CVE_TARGETS(), " lists the targets."
        )
        yield Item("unknown", "/console/cve-targets", title, advice=advice)


def _security_updates(fleet: Overview, guests: GuestCounts) -> Iterator[Item]:
    """Yield the security updates, apart from those that the admin has held back and that are not overdue."""
    fixes = {entry.guest.id: open_fixes(fleet, entry) for entry in guests.exposed}
    fixes |= dict.fromkeys(fleet.broken_ids, 0)  # the repair comes first
    hosts = {
        key: host
        for key, host in fleet.hosts.items()
        if guest_search.updates_of(host) == "security" and host.waits.security > fleet.held.fixes.get(key, 0)
    }
    if exposed := [entry for entry in guests.exposed if fixes[entry.guest.id] > 0]:
        title = f"Security updates for {counted(len(exposed), 'guest')}"
        packages = counted(sum(fixes[entry.guest.id] for entry in exposed), "package")
        with_left = islice((entry for entry in exposed if entry.update_status.left), FIRST_FEW)
        left = [f"{short(entry.guest.name)}: {entry.update_status.left}" for entry in with_left]
        detail = " ".join([f"{packages} pending.", *left]) if left else f"{packages} to install."
        item = Item("bad", f"{GUESTS}?updates=security&sort=updates", title, detail)
        item = _with_next_run(fleet, item, {entry.guest.id: entry.update_status for entry in exposed})
        if others := [entry for entry in guests.exposed if fixes[entry.guest.id] <= 0]:
            names = first_of([f"{short(one.guest.name)} ({why_deferred(fleet, one)})" for one in others], FIRST_FEW)
            item = replace(item, detail=f"{item.detail} Not counted here: {names}.")
        yield item
    if hosts:
        yield _host_fixes(fleet, hosts)


def _host_fixes(fleet: Overview, hosts: Mapping[str, Assessment]) -> Item:
    packages = sum(host.waits.security - fleet.held.fixes.get(key, 0) for key, host in hosts.items())
    title = f"Security updates for {counted(len(hosts), 'host')}"
    item = _with_next_run(fleet, Item("bad", AGENTS, title, f"{counted(packages, 'package')} to install."), hosts)
    if item.tone == "bad" and any(host.proxmox is not None for host in hosts.values()):
        return replace(item, advice=Advice.of(Action.PATCH_NODES("NODE"), " plans the update of the nodes."))
    return item


def _with_next_run(fleet: Overview, item: Item, machines: Mapping[str, Assessment]) -> Item:
    """Return an item of security updates as a mere warning if they only wait for their schedule."""
    item = replace(item, about=list(machines))
    troubled = {state.machine.id for state in (*fleet.states, *fleet.seen) if state.tone == "bad"}
    if all(key in fleet.due_soon and key not in troubled and not status.left for key, status in machines.items()):
        return replace(item, tone="warn", detail=f"{item.detail} A schedule installs them within a week.".strip())
    return item


def _dangerous_pins(fleet: Overview) -> Iterator[Item]:
    items = [Item("warn", "/console/holds", one.title, one.advice) for one in fleet.pin_warnings]
    yield from items[:FIRST_FEW]
    yield from _more(items, "warn", "/console/holds", "hosts and guests where a full upgrade would remove packages")


def _source_faults(fleet: Overview, guests: GuestCounts) -> Iterator[Item]:
    items = []
    for agent in fleet.agents:
        host = fleet.hosts.get(agent.id)
        if host is not None and host.kept.has_source_fault:
            items.append(_source_fault(agent.hostname, _url_of(agent), host.kept))
    items += [
        _source_fault(one.guest.name, "/console/updates", one.update_status.kept) for one in guests.with_source_fault
    ]
    yield from items[:FIRST_FEW]
    yield from _more(items, "warn", "/console/updates", "hosts and guests with missing or wrong repositories")


def _source_fault(name: str, url: str, kept: PatchStatus) -> Item:
    fault = "has sources of another release" if kept.trouble_outcome == OTHER_RELEASE else "lacks a repository"
    return Item("warn", url, f"{short(name)} {fault}", kept.trouble)


def _doubtful_work(fleet: Overview) -> Iterator[Item]:
    yield from (_rollout_item("warn", rollout) for rollout in fleet.rollouts if rollout.state != "halted")

    last_runs = [(schedule, schedule.last_run) for schedule in fleet.schedules if schedule.last_run]
    not_run = [(schedule, run) for schedule, run in last_runs if run.state in ("missed", "blocked", "failed")]
    for schedule, run in not_run[:FIRST_FEW]:
        title = f"Last run of schedule {short(schedule.name)}: {run.state}"
        yield Item("warn", f"{SCHEDULES}/{schedule.id}", title, run.reason, run.start)
    yield from _more(not_run, "warn", SCHEDULES, "schedules that did not run")

    warned = [(schedule, schedule.warnings) for schedule in fleet.schedules if schedule.warnings]
    for schedule, warnings in warned[:FIRST_FEW]:
        title = f"Schedule {short(schedule.name)} may not work as configured: {counted(len(warnings), 'warning')}"
        yield Item("warn", f"{SCHEDULES}/{schedule.id}", title, " ".join(warnings[:2]))
    yield from _more(warned, "warn", SCHEDULES, "schedules with warnings")


def _node_warnings(fleet: Overview) -> Iterator[Item]:
    # These two are shown at once, and give way to their findings, which can be muted.
    found = {(item.kind, item.name.partition(" on ")[0]) for item in fleet.findings}
    full = [storage for storage in fleet.full_storages if ("storage_filling", storage["name"]) not in found]
    for storage in full[:FIRST_FEW]:
        url, used = node_url(storage["node"], storage["cluster_name"]), units.percent(storage["used_fraction"])
        title = f"Storage {short(storage['name'])} on {short(storage['node'])} is {used} full"
        yield Item("warn", url, title, "Snapshots and backups may fail.", storage["full_since"])
    yield from _more(full, "warn", "/console/storage", "full storages")

    has_finding = any(kind == "backup_failed" for kind, _ in found)
    yield from _failed_tasks([task for task in fleet.failed_tasks if not (has_finding and task["kind"] in BACKUPS)])


def _failed_tasks(newest_first: Sequence[dict[str, Any]]) -> Iterator[Item]:
    """Yield one item for all attempts at the same thing; HA tries to start a guest on several nodes."""
    attempts: dict[tuple[str, ...], list[dict[str, Any]]] = {}
    for task in newest_first:
        is_of_cluster = task["cluster_name"] and task["about"].isdecimal()
        node = "" if is_of_cluster else task["node"]
        attempts.setdefault((task["cluster_name"], node, task["kind"], task["about"]), []).append(task)
    for tasks in list(attempts.values())[:MAX_SHOWN]:
        last = tasks[0]
        times = f" {counted(len(tasks), 'time')}" if len(tasks) > 1 else ""
        nodes = first_of(sorted({short(task["node"]) for task in tasks}), FIRST_FEW)
        title = f"Proxmox VE task {short(last['kind'])} {short(last['about'])} failed{times} on {nodes}"
        yield Item(
            "warn",
            node_url(last["node"], last["cluster_name"]),
            title,
            last["status"],
            last["started_at"],
            topic="tasks",
        )


def _findings(fleet: Overview) -> Iterator[Item]:
    for kind, found in by_kind(item for item in fleet.findings if item.state == "open").items():
        detail = f"{first_of([item.name for item in found], FIRST_FEW)}." if found[1:] else found[0].detail
        title, since = headline(kind, short(found[0].name), len(found)), min(item.first_seen_at for item in found)
        topic, ids = _FINDING_TOPICS.get(kind, ""), [item.object_id for item in found]
        yield Item("warn", f"/console/findings?kind={kind}", title, detail, since, topic=topic, about=ids)


def _kernel_pins(fleet: Overview) -> Iterator[Item]:
    items = []
    for agent in fleet.agents:
        if (pin := agent.kernel_pin) is not None:
            title = f"Kernel {short(pin.kernel)} is pinned on {short(agent.hostname)}"
            text = kernel_pin.describe(pin, agent.hostname, agent.kernel_version, is_standalone=not agent.cluster_pk)
            items.append(Item("warn", _url_of(agent), title, text, parse_reported(pin.since), about=[agent.id]))
    yield from items[:FIRST_FEW]
    yield from _more(items, "warn", AGENTS, "nodes with a pinned kernel")


def _reboots(fleet: Overview, guests: GuestCounts) -> Iterator[Item]:
    if guests.reboots:
        title = f"Reboot required for {counted(guests.reboots, 'guest')}"
        ids = [entry.guest.id for entry in guests.to_reboot]
        yield Item("warn", f"{GUESTS}?updates=reboot", title, f"Reboot {_names(guests.to_reboot)}.", about=ids)
    if hosts := [key for key, host in fleet.hosts.items() if host.brief["restart_required"]]:
        yield Item("warn", AGENTS, f"Reboot required for {counted(len(hosts), 'host')}", about=hosts)
    items = []
    for agent in fleet.agents:
        host = fleet.hosts.get(agent.id)
        own_pin = host.kept.body.get(KERNEL_PINNED) if host and agent.kernel_pin else None  # it has an item of its own
        if host and (sentences := [text for text in host.not_running if text != own_pin]):
            title = f"Updates of {short(agent.hostname)} are {not_running.STATE}"
            items.append(Item("warn", _url_of(agent), title, " ".join(sentences), about=[agent.id]))
    yield from items[:FIRST_FEW]
    yield from _more(items, "warn", "/console/updates", "nodes with updates that are installed but not running")


def _unknown_states(fleet: Overview, guests: GuestCounts) -> Iterator[Item]:
    clusters = _with_status(fleet.clusters, "unknown")
    for cluster in clusters[:FIRST_FEW]:
        title = f"Quorum of cluster {short(cluster['cluster_name'])} is unknown"
        detail = "No agent reports it."
        healthy = {one.id for one in fleet.agents if one.cluster_pk == cluster["id"]} & fleet.successors
        if healthy - {cluster["agent_id"]}:
            detail = f"The agent on {short(cluster['agent_hostname'])} no longer reports it; another will take over."
        yield Item("unknown", NODES, title, detail, cluster["updated_at"])
    yield from _more(clusters, "unknown", NODES, "unknown clusters")

    if nodes := _with_status(fleet.nodes, "unknown"):
        yield Item("unknown", NODES, f"Status unknown for {counted(len(nodes), 'node')}")
    if count := len(guests.unreported):
        title = f"Status unknown for {counted(count, 'guest')}"
        yield Item("unknown", f"{GUESTS}?status=unknown", title, f"No agent reports {_names(guests.unreported)}.")


def _unknown_updates(guests: GuestCounts, hosts: int) -> Iterator[Item]:
    if count := len(guests.unchecked):
        title = f"Updates unknown for {counted(count, 'guest')}"
        detail = f"A dry run of {_names(guests.unchecked)} lists the updates and changes nothing."
        yield Item("unknown", f"{GUESTS}?updates=unknown", title, detail)
    if hosts:
        yield Item("unknown", AGENTS, f"Updates unknown for {counted(hosts, 'host')}", "No recent update check exists.")
    if guests.unrated:
        title = f"Unrated updates for {counted(guests.unrated, 'guest')}"
        detail = "A repository does not mark security updates or could not be read, or the last task failed."
        yield Item("unknown", f"{GUESTS}?updates=pending", title, detail)


def _names(guests: Sequence[Entry]) -> str:
    return first_of(sorted(short(entry.guest.name) for entry in guests), FIRST_FEW)


def _more(things: Sequence[object], tone: str, url: str, label: str) -> Iterator[Item]:
    if len(things) > FIRST_FEW:
        yield Item(tone, url, f"More {label}: {len(things) - FIRST_FEW}", count=len(things) - FIRST_FEW)


def _rollout_item(tone: str, rollout: Rollout) -> Item:
    title = f"Rollout {short(rollout.name or rollout.id[:16])} is {words(rollout.state)}"
    return Item(tone, f"/console/rollouts/{rollout.id}", title, rollout.reason, rollout.created_at, topic="rollout")


def _url_of(agent: Agent) -> str:
    return f"{AGENTS}/{agent.id}"


def _with_status(rows: list[dict[str, Any]], status: str) -> list[dict[str, Any]]:
    return [row for row in rows if row["status"] == status]
