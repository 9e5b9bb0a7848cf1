"""The head of the page of a patch: its record, the tasks that followed, and the buttons."""

from dataclasses import dataclass, field, replace
from datetime import datetime
from urllib.parse import urlencode

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details.interface import remainder_of_patch
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.pages import since_patch
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.protocol import result_record
from nanny_ops.protocol.logic import health, patch_description
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import TargetVerdict

_DOING = {"reboot": "Updates installed; a reboot follows", "probe": "Updates installed; the health check is running"}

#: The names that options of a patch have in the form of a guest, where they differ.
_FORM_FIELDS = {"update_images": "images", "run_updaters": "updaters"}


@dataclass(frozen=True, kw_only=True)
class PatchResult:
    """The head of the page; it is not shown without a ``title``."""

    verdict: TargetVerdict | None
    #: The orders of the steps that its rollout took after the patch.
    later: dict[str, str]
    tone: str = "plain"
    title: str = ""
    record: ResultRecord = field(default_factory=ResultRecord)
    #: The snapshot that the person may roll back to.
    snapshot_id: str = ""
    #: The number of updates that a patch without the suspects installs, and the query of the form that starts it.
    others: int = 0
    others_query: str = ""


def read(tx: Tx, person: Person, order: StoredOrder, patch: PatchOperation, now: datetime) -> PatchResult:
    """Return the result of a patch. In a rollout its verdict includes the reboot and the checks after that."""
    target = rollout_store.target_of_patch(tx, order.parent_id, order.target, order.id) if order.parent_id else None
    later = {step: key for step, key in target.orders.to_stored().items() if step != "patch"} if target else {}
    verdict = rollout_verdict.of(target) if target and later else patch.verdict
    result = PatchResult(verdict=verdict, later=later)
    if target and patch.finished_at and target.state in {"pending", "running"} and target.step in _DOING:
        return replace(result, tone="busy", title=_DOING[target.step], record=result_record.of(status=target.reason))
    if verdict is None or patch.record is None:
        return result
    record = patch_description.beside_table(patch.record, patch.package_list or ())
    result = replace(result, snapshot_id=_snapshot_id(tx, person, order, verdict, now))
    if verdict.tone in {"bad", "warn"}:
        record = record.adding(status=since_patch.status(tx, order, verdict))
        if verdict.breakage and order.team_id in person.teams_as("operator"):
            result = _with_remainder(tx, order, result)
    title = phrases.sentence(record.headline).removesuffix(".")
    return replace(result, tone=_tone(patch, verdict), title=title, record=record)


def _tone(patch: PatchOperation, verdict: TargetVerdict) -> str:
    """Return the colour of a result; only a health check makes a successful patch green."""
    is_checked = patch.mode == "apply" and patch.report is not None and health.was_checked(patch.report)
    return "plain" if verdict.tone == "ok" and not is_checked else verdict.tone


def _with_remainder(tx: Tx, order: StoredOrder, result: PatchResult) -> PatchResult:
    rest = remainder_of_patch(tx, order)
    if rest is None:
        return result
    options = [(_FORM_FIELDS.get(name, name), "true") for name in rest.options]
    query = urlencode([*(("exclude", name) for name in rest.exclude), *options])
    return replace(result, others=rest.updates, others_query=query)


def _snapshot_id(tx: Tx, person: Person, order: StoredOrder, verdict: TargetVerdict | None, now: datetime) -> str:
    if order.team_id not in person.teams_as("operator") or verdict is None or verdict.reason("rolled_back"):
        return ""
    if order.finished_at is None:  # the order still needs its snapshot, so a rollback would be refused
        return ""
    wanted = snapshot_store.Filter(operation_id=order.id, kind="snapshot", states=("made", "kept"))
    return next((row.id for row in snapshot.page(tx, person, wanted, 1, 0, now)[0] if row.there is not False), "")
