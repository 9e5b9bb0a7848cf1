"""Failed orders that no report tells, such as a reboot or a playbook. That of a machine joins its one item."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.guest_state.attempt import Machines
from nanny_ops.control.guest_state.present import State
from nanny_ops.protocol import result_record
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.clock import parse_stamp


def merge(
    states: Mapping[str, State], machines: Machines, newest_first: Sequence[NamedOrder]
) -> tuple[dict[str, State], list[NamedOrder]]:
    """Return the items with the last failure of each machine, and the failures that are of no machine."""
    merged, others, told = dict(states), [], set()
    for row in newest_first:
        key = row.guest_id or (row.order.agent_id if row.order.target == "host" else "")
        if key not in machines.by_id:
            others.append(row)
        elif key not in told:
            told.add(key)
            merged[key] = _joined(merged.get(key), _state(machines, key, row))
    return merged, others


def _state(machines: Machines, key: str, row: NamedOrder) -> State:
    order, machine = row.order, machines.by_id[key]
    was_refused = order.kind == "reboot" and order.outcome in (Outcome.BLOCKED, Outcome.REFUSED)
    what = f"{'dry run' if order.kind == 'patch' else order.kind} {'was refused' if was_refused else 'failed'}"
    return State(
        machine=machine,
        tone="bad",
        title=f"{machine.name}: {what}",
        record=result_record.of(failure=f"{what}: {order.reason or row.state.replace('_', ' ')}"),
        path=f"/console/orders/{order.id}",
        at=parse_stamp(order.created_at),
        causes=frozenset([order.id]),
        parent_id=order.parent_id or "",
    )


def _joined(own: State | None, failure: State) -> State:
    if own is None:
        return failure
    if own.parent_id and own.parent_id == failure.parent_id:
        return own
    first, second = (own, failure) if own.tone == "bad" else (failure, own)
    return replace(first.including(second), fixes=own.fixes)
