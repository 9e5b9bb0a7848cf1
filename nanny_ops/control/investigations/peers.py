"""Name the guests to which the target of an investigation cannot connect."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import addresses, store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.protocol.diagnosis import Diagnosis, PlanStep
from nanny_ops.protocol.logic.timeline import plan_of, with_timeline
from nanny_ops.protocol.text import printed_command


def with_peers(tx: Tx, order: StoredOrder, diagnosis: Diagnosis) -> Diagnosis:
    """Return a diagnosis that begins its advice with the guests that have the unreachable addresses.

    Only guests of the same team and cluster count, and only if no other guest there has the address too.
    """
    if not diagnosis.unreachable:
        return diagnosis
    guests = store.guests_of(tx, order.team_id, status_update.place(tx, order).scope)
    steps = []
    for address in diagnosis.unreachable:
        holders = [guest for guest in guests if address in addresses.of_guest(guest.body)]
        holders = [guest for guest in holders if guest.status == "running"] or holders
        if len(holders) == 1 and holders[0].vmid != order.vmid:
            steps.append(PlanStep(text=_advice(address, holders[0])))
    if not steps:
        return diagnosis
    causes = [replace(cause, plan=[*steps, *cause.plan]) for cause in diagnosis.causes[:1]] + diagnosis.causes[1:]
    plan = "\n".join([*(step.text for step in steps), plan_of(diagnosis)])
    return with_timeline(replace(diagnosis, causes=causes, resolution_plan=plan), [])


def _advice(address: str, guest: Guest) -> str:
    who = f"{address} is the guest {guest.name} ({guest.vmid})"
    if guest.status != "running":
        return f"{who}, which is {guest.status}."
    return f"{who}. To examine that guest, run 'nanny-ops investigate {printed_command.quote(guest.name)}'."
