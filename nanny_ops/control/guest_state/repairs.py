"""The guests and hosts that a patch has left or found in need of repair, for as long as that lasts."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.guests import naming
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.protocol.logic import target_key


@dataclass(frozen=True, kw_only=True)
class NeededRepair:
    """A repair; ``target_id`` is the id of the guest, or of a host's agent."""

    target_id: str
    order_id: str
    since: datetime
    problem: str
    advice: str

    @property
    def text(self) -> str:
        """Return the problem and the advice."""
        return f"{self.problem} {self.advice}"


def needed(tx: Tx, team_ids: Iterable[str]) -> list[NeededRepair]:
    """Return those of some teams, without destroyed guests and revoked agents."""
    found = []
    for team_id in team_ids:
        for (scope, target), history in failure_history.of_team(tx, team_id).items():
            key = target_key.parse(target)
            damage, since = (history.damage, history.broken_at) if history.damage else (history.loss, history.lost_at)
            if damage is None or (present := _id_and_name(tx, scope, key)) is None:
                continue
            target_id, name = present
            patch = f"nanny-ops patch {naming.in_command(tx, team_id, scope, target) or name}"
            advice = f"Repair it and run '{patch}'. If it is fine as it is, run '{patch} --accept-loss'."
            repair = NeededRepair(
                target_id=target_id,
                order_id=damage.order_id,
                since=since,
                problem=damage.describe(since),
                advice=advice,
            )
            found.append(repair)
    return found


def _id_and_name(tx: Tx, scope: str, key: target_key.TargetKey) -> tuple[str, str] | None:
    if key.is_host:
        agent = agent_store.find(tx, key.agent_id)
        return (agent.id, agent.hostname) if agent and agent.status != "revoked" else None
    guest = proxmox_store.known_guest(tx, scope, int(key.vmid))
    return (guest.id, guest.name) if guest and not guest.gone_at else None
