"""Rollouts that wait for a reading of Proxmox VE take their next step when it arrives, not half a minute later."""

from datetime import datetime

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.rollouts.store import wait_store


def after_report(tx: Tx, agent: HostAgent, now: datetime) -> None:
    """Wake the rollouts that have a waiting target in an agent's scope, if its report answers a question.

    Mere polls wake nothing: a large fleet sends several a second, and each would cost a step.
    """
    waiting = wait_store.rollouts_waiting_near(tx, agent.team_id, agent.id)
    if not waiting or not fresh_reading.was_asked(tx, agent.id, now):
        return
    for rollout_id in waiting:
        wakeup_store.add_by_id(tx, rollout_id, agent.team_id, now)
