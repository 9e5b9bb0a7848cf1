"""Scheduled scans: automatic dry runs, so that a target's pending updates are known before a user asks.

Each target is scanned once per interval, at its own offset, and each agent scans one target at a time. The cost for the
target and the network is that a dry run fetches the package lists into a private directory.
"""

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.capability import SCHEDULED_SCAN, supports
from nanny_ops.control.agents.store import agent_store, duplicate_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import patch_status_store, selection_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep, host_key
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import NannyError
from nanny_ops.protocol.clock import EPOCH, stamp
from nanny_ops.protocol.feature import JOIN, QEMU
from nanny_ops.protocol.patch import PatchRequest

#: The author of scheduled scans.
SCAN_AUTHOR = "survey"
#: For how long an agent is new: somebody waits for its first checks, which follow each other at once.
NEW = timedelta(hours=1)
#: Earliest and latest time of the first check by an agent of an earlier release, whose programs expect no order yet.
FIRST, SPREAD = timedelta(minutes=10), timedelta(hours=1)
#: Seconds that a scan waits for its agent, and that its script may run.
EXPIRY, TIMEOUT_SECONDS = timedelta(hours=1), 900
#: Maximum orders per tick.
BATCH_SIZE = 50


@dataclass(frozen=True)
class Target:
    """One target of an agent: its name here, and what an order calls it."""

    agent: Agent
    scope: str
    key: str
    vmid: str


def find_due(tx: Tx, interval: timedelta, now: datetime, *, of_new: bool = False) -> list[Target]:
    """Return the targets that are due for a check, at most one for each agent that is not checking.

    These are the targets of the new agents, or of all others; so the two can be looked for at the same time.
    """
    due: dict[str, Target] = {}
    new = {agent.id: agent.team_id for agent in agent_store.enrolled_since(tx, now - NEW) if JOIN in agent.features}
    if of_new and not new:
        return []
    busy = patch_status_store.busy(tx, SCAN_AUTHOR)
    for team_id in {new[key] for key in new.keys() - busy} if of_new else team_store.every(tx):
        known = patch_status_store.of_teams(tx, [team_id])
        scanners = agent_store.get_many(tx, {row.agent_id for row in known.values() if row.agent_id})
        for target in _targets(tx, team_id, now):
            agent_id = target.agent.id
            if (agent_id in new) != of_new or agent_id in busy or agent_id in due or len(due) >= BATCH_SIZE:
                continue
            kept = known.get((target.scope, target.key))
            if due_at(target, None if _is_lost(kept, scanners, now) else kept, interval) <= now:
                due[agent_id] = target
    return list(due.values())


def place(tx: Tx, due: Iterable[Target], now: datetime) -> list[StoredOrder]:
    """Order dry runs; one that cannot be ordered is recorded with the reason and tried again an interval later."""
    return [order for target in due for order in _place(tx, target, now)]


def due_at(target: Target, kept: Upkeep | None, interval: timedelta) -> datetime:
    """Return when a target's scan is due; each target has its own offset, which spreads the load."""
    tried = EPOCH if kept is None else max(kept.looked_at or EPOCH, kept.tried_at or EPOCH)
    if kept is not None and kept.body.get(CHECK_DUE):
        return tried
    share = int.from_bytes(hashlib.sha256(f"{target.scope} {target.key}".encode()).digest()[:4]) / 2**32
    if tried == EPOCH:
        return target.agent.created_at + (timedelta() if JOIN in target.agent.features else FIRST + SPREAD * share)
    return tried + interval * (0.9 + 0.1 * share)


def _is_lost(kept: Upkeep | None, scanners: Mapping[str, Agent], now: datetime) -> bool:
    """Return whether the target's last scan succeeded and its agent has gone silent since."""
    if kept is None or (kept.tried_at or EPOCH) > (kept.looked_at or EPOCH):
        return False
    scanner = patch_status.scanned_by(kept, scanners)
    return scanner is not None and is_silent(scanner, now)


def _targets(tx: Tx, team_id: str, now: datetime) -> Iterator[Target]:
    """Yield the targets of each agent that can scan: its host, then the guests that run on its node."""
    enrolled, _ = agent_store.page(tx, [team_id], patch_status.MAX_ROWS, 0)
    duplicates = duplicate_store.of_team(tx, team_id, now)
    capable = [
        agent
        for agent in enrolled
        if agent.status != "revoked" and supports(agent, SCHEDULED_SCAN) and not is_silent(agent, now)
        if agent.id not in duplicates
    ]
    nodes = {agent_id: place for place, agent_id in selection_store.reporting(tx, [team_id]).items()}
    running: dict[tuple[str, str], list[GuestSummary]] = {}
    for guest in selection_store.guest_summaries(tx, [team_id]):
        if guest.status == "running" and guest.unknown_since is None and not guest.template:
            running.setdefault((guest.scope, guest.node), []).append(guest)
    for agent in capable:
        scope = agent.cluster_pk or agent.id
        yield Target(agent, scope, host_key(agent.id), "")
        for guest in running.get(nodes.get(agent.id, ("", "")), ()):
            if guest.scope == scope and (guest.kind == "lxc" or QEMU in agent.features):
                yield Target(agent, scope, f"{guest.kind}:{guest.vmid}", f"{guest.kind}-{guest.vmid}")


def _place(tx: Tx, target: Target, now: datetime) -> list[StoredOrder]:
    team_id = target.agent.team_id
    kept = patch_status_store.find(tx, target.scope, target.key)
    row = kept or Upkeep(scope=target.scope, target=target.key, team_id=team_id)
    row = replace(row, body={name: value for name, value in row.body.items() if name != CHECK_DUE})
    person = Person(SCAN_AUTHOR, SCAN_AUTHOR, SCAN_AUTHOR, is_admin=False, roles={team_id: "operator"})
    request = PatchRequest(
        agent_id=target.agent.id,
        mode="dry-run",
        vmid=target.vmid,
        timeout_seconds=TIMEOUT_SECONDS,
        expires_at=stamp(now + EXPIRY),
    )
    try:
        order, _ = order_service.place(tx, person, "patch", request, "", now)
    except NannyError as error:
        patch_status_store.put(tx, replace(row, tried_at=now, trouble=error.message))
        return []
    patch_status_store.put(tx, replace(row, tried_at=now))
    return [order]
