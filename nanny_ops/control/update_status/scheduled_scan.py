"""Scheduled scans: automatic dry runs, so that a target's pending updates are known before a user asks.

Each target is scanned once per interval, at its own offset, and each agent scans one target at a time. The cost for the
target and the network is that a dry run fetches the package lists into a private directory.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus, host_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status.store import scan_store
from nanny_ops.control.update_status.store.scan_store import Candidate
from nanny_ops.errors import NannyError
from nanny_ops.protocol.agents.version import is_below_minimum
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.text.clock import EPOCH, stamp

#: The author of scheduled scans.
SCAN_AUTHOR = "survey"
#: For how long an agent is new: somebody waits for its first checks, which follow each other at once.
NEW = timedelta(hours=1)
#: Seconds that a scan waits for its agent, and that its script may run.
EXPIRY, TIMEOUT_SECONDS = timedelta(hours=1), 900
#: The part of the interval after which a check is due at the earliest; each target has its own offset in the rest.
EARLIEST = 0.9
#: Maximum orders per tick.
BATCH_SIZE = 50


@dataclass(frozen=True)
class Target:
    """One target of an agent: its name here, and what an order calls it."""

    agent: Agent
    scope: str
    key: str
    vmid: str
    #: When its last check had been tried when it was found due.
    tried_at: datetime | None


def find_due(tx: Tx, interval: timedelta, now: datetime, *, of_new: bool = False) -> list[Target]:
    """Return the targets that are due for a check, at most one for each agent that is not checking.

    These are the targets of the new agents, or of all others; so the two can be looked for at the same time.
    """
    outdated = [version for version in agent_store.versions(tx) if is_below_minimum(version)]
    search = scan_store.Search(outdated, SCAN_AUTHOR, now - NEW, of_new, now - interval * EARLIEST)
    due: dict[str, Candidate] = {}
    for found in scan_store.candidates(tx, search, now):
        if len(due) < BATCH_SIZE and found.agent_id not in due and _due_at(found, interval) <= now:
            due[found.agent_id] = found
    agents = agent_store.get_many(tx, due) if due else {}
    return [
        Target(
            agents[key], found.scope, _key(found), f"{found.kind}-{found.vmid}" if found.vmid else "", found.tried_at
        )
        for key, found in due.items()
    ]


def place(tx: Tx, due: Iterable[Target], now: datetime) -> list[StoredOrder]:
    """Order dry runs; one that cannot be ordered is recorded with the reason and tried again an interval later."""
    return [order for target in due for order in _place(tx, target, now)]


def tries_health_check(tx: Tx, person: Person, place: TargetId) -> bool:
    """Return whether a dry run also tries the health check, which costs another call into the target.

    Scheduled scans do. Other dry runs do so after a failure, so that they show a repair at once.
    """
    if person.id == SCAN_AUTHOR:
        return True
    kept = patch_status_store.find(tx, *place)
    return kept is not None and bool(kept.unreadable)


def _due_at(found: Candidate, interval: timedelta) -> datetime:
    """Return when a target's scan is due; each target has its own offset, which spreads the load."""
    tried = EPOCH if found.is_lost else max(found.looked_at or EPOCH, found.tried_at or EPOCH)
    if found.is_wanted and not found.is_lost:
        return tried
    share = int.from_bytes(hashlib.sha256(f"{found.scope} {_key(found)}".encode()).digest()[:4]) / 2**32
    if tried == EPOCH:
        return found.enrolled_at
    return tried + interval * (EARLIEST + (1 - EARLIEST) * share)


def _key(found: Candidate) -> str:
    return host_key(found.agent_id) if found.kind == "host" else f"{found.kind}:{found.vmid}"


def _place(tx: Tx, target: Target, now: datetime) -> list[StoredOrder]:
    team_id = target.agent.team_id
    tx.lock(f"check {target.scope} {target.key}")
    kept = patch_status_store.find(tx, target.scope, target.key)
    if (kept and kept.tried_at) != target.tried_at:  # another control plane was faster
        return []
    row = kept or PatchStatus(scope=target.scope, target=target.key, team_id=team_id)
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
        patch_status_store.put(tx, replace(row, tried_at=now, trouble=error.message, trouble_outcome=None))
        return []
    patch_status_store.put(tx, replace(row, tried_at=now))
    return [order]
