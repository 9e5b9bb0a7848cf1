"""The result of a downgrade or of a search."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress
from nanny_ops.control.failures import searches
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import event_facts, task_result, text
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol import result_record
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.result_record import ResultRecord


def describe(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of ``downgrade.ended``."""
    order = order_store.find(tx, record["id"])
    if order is not None and (stored := order.result_as(Progress).record) is not None:
        result = task_result.with_pinned_fixes(tx, team_id, order.request_as(DowngradeSpec).place, stored)
    else:
        result = _of_details(tx, record)
    return text.of_result(record["name"], result, f"/console/downgrades/{record['id']}")


def _of_details(tx: Tx, record: Record) -> ResultRecord:
    """Return the result of a downgrade that was deleted, or of which only the reason is known."""
    detail = record["detail"]
    noun = "search" if searches.is_search(tx, record["id"]) else "downgrade"
    ending = "ended" if detail["outcome"] in GOOD else f"ended with the result {event_facts.words(detail['outcome'])}"
    failure = {"ended": "; the failure no longer occurs", "stays": "; the failure continues"}.get(detail["symptom"], "")
    downgraded = join_names(detail["packages"])
    return result_record.of(f"{noun} {ending}{failure}", status=detail["reason"], downgraded=downgraded)
