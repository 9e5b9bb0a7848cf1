"""The downgrade that the story of a target offers, and what that story says after one."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep
from nanny_ops.control.patching.downgrade import order as patch_downgrade
from nanny_ops.control.patching.downgrade import recent_updates
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.support.validators import is_package
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import EPOCH


@dataclass(frozen=True)
class Offer:
    """Sentences for the next step, and the command in them that changes the target; empty if there is none."""

    text: str = ""
    command: str = ""


def command(named: str, *words: str) -> str:
    """Return the command line; ``named`` stands for the target."""
    return shlex.join(["nanny-ops", "patch", "downgrade", named, *words])


def reinstall_command(named: str, updates: Sequence[RecentUpdate]) -> str:
    """Return the command that installs downgraded updates again, and nothing else."""
    names = ",".join(one.name for update in updates for one in update.packages if is_package(one.name))
    return shlex.join(["nanny-ops", "patch", named, "--only", names, "--include-held", names])


def of(tx: Tx, place: Place, named: str, suspects: Sequence[str]) -> Offer:
    """Return the offer for a target with a symptom; ``suspects`` are installed packages, the likeliest first."""
    status = patch_status_store.find(tx, *place)
    # A guest has chosen these names, and a next step quotes nothing that could pass for a further command.
    updates = [one for one in recent_updates.of(tx, status) if is_package(one.source)]
    if status is None or not updates or not _is_allowed(tx, status):
        return Offer()
    seen_at = status.tried_at or EPOCH  # a story has no clock, and each check drops the updates that have expired
    possible = [one for one in updates if not downgrade.refusal(one.source, [one], seen_at)]
    search = command(named, "--search")
    likeliest = next((one for name in suspects for one in updates if one.has(name)), None)
    if likeliest is None:
        text = f"To find the update and take it back with all data kept, run '{search}'."
        return Offer(text, search) if possible else Offer()
    own = _of_suspect(likeliest, named, seen_at)
    if any(one != likeliest for one in possible):
        return Offer(f"{own.text} If that update is not the cause, '{search}' tries the others.", own.command)
    return own


def _of_suspect(update: RecentUpdate, named: str, now: datetime) -> Offer:
    refusal = downgrade.refusal(update.source, [update], now)
    line = command(named, update.source)
    if refusal is None:
        fix = " That removes a security fix." if any(one.security for one in update.packages) else ""
        return Offer(f"To take the update back and keep all data, run '{line}'.{fix}", line)
    if refusal.code == "vendor":
        line = command(named, update.source, "--allow-vendor")
        risk = f"The update of {update.source} is a vendor's release, which may have migrated its data."
        return Offer(f"{risk} If its maker supports going back, run '{line}'.", line)
    if refusal.code in {"kernel", "certificates"}:
        return Offer(refusal.text)
    return Offer(f"The previous version of {update.source} is not saved, so it cannot be downgraded.")


def _is_allowed(tx: Tx, status: Upkeep) -> bool:
    agent = agent_store.find(tx, status.agent_id or "")
    return agent is None or patch_downgrade.is_allowed(tx, agent, target_key.parse(status.target).vmid or "host")
