"""The result of a rollback task, and the updates that an admin has undone."""

from collections.abc import Mapping
from typing import Any

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions
from nanny_ops.control.failures.interface import OutsideRollback
from nanny_ops.control.holds.interface import describe_pinned_fixes, pinned_fixes_of_team
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import text
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.snapshots.rollback import DONE, DOUBTFUL, UNCHECKED, RollbackSpec, discarded
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import data_loss, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic.judge import OrderFacts
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import counted, with_rest

_UNDONE_ELSEWHERE = "a rollback, a restore or a downgrade outside nanny-ops removed updates that a patch had installed"
_UNKNOWN_DATA_LOSS = "unknown: a rollback or a restore discards all changes made since its snapshot or backup"


def of_task(tx: Tx, order: StoredOrder, general: ResultRecord) -> ResultRecord:
    """Return the result of a rollback with its data loss; ``general`` has its reason, and the remedy for a failure."""
    if order.outcome in DOUBTFUL:
        headline = "rollback failed" if order.outcome == Outcome.ROLLBACK_FAILED else None
        facts = OrderFacts.of(order)
        kept = data_loss.kept(facts.kept_states)
        if facts.way_out:
            failure = phrases.value(facts.without_way_out(order.reason))
            general = general.replacing(failure=failure, action=Advice.of(facts.way_out).as_value())
        return result_record.merged(general.replacing(headline, data_loss=data_loss.UNCERTAIN), kept)
    if order.outcome not in DONE:
        return general
    done = _rolled_back(tx, order)
    if order.outcome != Outcome.OK:
        return result_record.merged(done.replacing(f"{done.headline}; the guest did not start"), general)
    return done.replacing(status=general.values("status") or done.values("status"))


def of_undone_updates(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of ``updates.undone``, whose rollback task may be unknown."""
    detail, name = record["detail"], record["name"]
    updates, packages = counted(detail["count"], "update"), with_rest(detail["packages"], detail["count"])
    if (order := order_store.find(tx, detail.get("rollback_id", ""))) is not None:
        result = _rolled_back(tx, order)
    elif outside := detail.get("outside_rollback"):
        loss = msgspec.convert(outside, OutsideRollback).data_loss
        result = data_loss.with_action(result_record.of("rolled back or restored in Proxmox VE", data_loss=loss))
    else:
        result = result_record.of(
            "rolled back or downgraded by hand", status=_UNDONE_ELSEWHERE, data_loss=_UNKNOWN_DATA_LOSS
        )
    if detail["held"]:
        result = result_record.merged(result.replacing(f"{result.headline}; {updates} held"), _holds(record, detail))
    else:
        result = result.replacing(
            f"{updates} installed again after your rollback",
            installed=f"{packages}, because no update check had noticed the rollback before the next patch",
            action="if these updates cause the failure again, roll back again",
        )
    places = [one.target.place for one in pinned_fixes_of_team(tx, team_id) if one.target.name == name]
    result = result.adding(note=[describe_pinned_fixes(tx, team_id, place) for place in places])
    return text.of_result(name, result, "/console/holds" if detail["held"] else "/console/orders")


def _rolled_back(tx: Tx, order: StoredOrder) -> ResultRecord:
    """Return the facts of a finished rollback."""
    snapshot, loss = order.request_as(RollbackSpec).snapshot, discarded(tx, order)
    record = result_record.of(
        f"rolled back{'' if order.parent_id else ' by hand'}; {loss.values('data_loss')[0]}",
        status=[f"restored to the snapshot {snapshot}", phrases.value(UNCHECKED)],
        repair=None if order.parent_id else "no downgrade was tried, because the rollback was requested",
        action=Advice.of("to look for failures, run ", Action.INVESTIGATE(status_update.guest_in_command(tx, order))),
    )
    return data_loss.with_action(result_record.merged(record, loss))


def _holds(record: Record, detail: Mapping[str, Any]) -> ResultRecord:
    package, _, version = detail["packages"][0].partition(" ")
    target = detail.get("guest") or record["object"].partition("/")[2] or record["name"]
    option = "--guest" if record["object"].startswith(("lxc/", "qemu/")) else "--host"
    command = held_versions.release_action([(package, version)], option, target)
    fixes = with_rest(detail["security"], detail["fixes"])
    return result_record.of(
        held=f"{with_rest(detail['packages'], detail['count'])}, until newer versions are available",
        pending=fixes and f"security updates among the held versions: {fixes}",
        planned="later patches skip the versions that were undone, and install all other updates",
        action=Advice.of("to allow a held version again, run for example: ", command)
        if detail["count"] > 1
        else Advice.of("to allow the held version again, run: ", command),
    )
