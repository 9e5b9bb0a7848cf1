"""Holds that are proposed after a rollback, so that the other targets do not get the same version."""

import shlex
from collections.abc import Collection
from datetime import datetime, timedelta
from itertools import groupby

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.package_pattern import bare_name, first_match
from nanny_ops.control.patching.store import hold_store, offered_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.package_exception import PROPOSED_DAYS, ProposedHold
from nanny_ops.protocol.patch import PatchTerms

#: How long after a rollback a hold is proposed.
RECENT = timedelta(days=30)


def find(tx: Tx, teams: Collection[str], now: datetime) -> list[ProposedHold]:
    """Return the versions that were rolled back on one guest and are pending on others, by name.

    A proposal ends once the team holds the package, or the guest has installed that version after all.
    """
    rows = offered_store.rolled_back(tx, teams, now - RECENT)
    orders = order_store.get_many(tx, {row.order_id for row in rows})
    held = {
        team_id: [hold.package for hold in hold_store.active(tx, team_id, now) if hold.scope == "fleet"]
        for team_id in {row.team_id for row in rows}
    }
    found = []
    for (name, version, team_id, order_id), pending in groupby(sorted(rows, key=_version), _version):
        order, targets = orders.get(order_id), [row.target for row in pending]
        if order is None or order.team_id != team_id or first_match(name, held[team_id]):
            continue
        if order.target in targets and targets[1:]:
            found.append(_proposal(tx, order, name, version, len(targets) - 1))
    return found


def _version(row: offered_store.RolledBack) -> tuple[str, str, str, str]:
    return row.name, row.version, row.team_id, row.order_id


def _proposal(tx: Tx, order: StoredOrder, name: str, version: str, waiting: int) -> ProposedHold:
    agent = agent_store.find(tx, order.agent_id)
    guest = proxmox_store.known_guest(tx, (agent and agent.cluster_pk) or order.agent_id, order.vmid or 0)
    where = guest.name if guest else order.target
    reason = f"{version} was rolled back on {where}"
    return ProposedHold(
        package=name,
        version=version,
        rolled_back_on=where,
        order_id=order.id,
        team_id=order.team_id,
        waiting=waiting,
        reason=reason,
        command=shlex.join(
            ["nanny-ops", "hold", "add", bare_name(name), "--reason", reason, "--days", str(PROPOSED_DAYS)]
        ),
    )


def warnings(tx: Tx, team_id: str, terms: PatchTerms, now: datetime) -> dict[tuple[str, str], list[str]]:
    """Return a warning for each target, by agent and target, that a patch would give a version of a proposed hold."""
    proposals = (
        {(item.package, item.version): item for item in find(tx, [team_id], now)} if terms.mode == "apply" else {}
    )
    named: dict[tuple[str, str], dict[str, list[str]]] = {}
    for row in offered_store.rolled_back(tx, [team_id], now - RECENT) if proposals else ():
        chosen = (not terms.only or row.name in terms.only) and not first_match(row.name, terms.exclude)
        if chosen and (item := proposals.get((row.name, row.version))):
            of_target = named.setdefault((row.agent_id, row.target), {})
            of_target.setdefault(item.rolled_back_on, []).append(f"{row.name} {row.version}")
    advice = "'nanny-ops hold proposals' shows how to hold that back."
    return {
        key: [
            f"It would get what was rolled back on {where}: {join_names(names)}. {advice}"
            for where, names in of.items()
        ]
        for key, of in named.items()
    }
