"""What the page of a patch says first: the state of its target, what followed the order, and the way back."""

from dataclasses import dataclass, field, replace
from datetime import datetime
from urllib.parse import urlencode

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.pages import patch_facts
from nanny_ops.control.orders.pages.patch_facts import Fact
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import next_steps
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.verdict import TargetVerdict

INSTALLED = "The updates are installed."
UNCHECKED = "No health check has compared its services."
_DOING = {"reboot": "The updates are installed, and a reboot follows.", "probe": "Its services are being checked."}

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
    facts: list[Fact] = field(default_factory=list)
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
        facts = [Fact("Waiting", [target.reason])] if target.reason else []
        return replace(result, tone="busy", title=_DOING[target.step], facts=facts)
    result = replace(result, snapshot_id=_snapshot_id(tx, person, order, verdict, now))
    if verdict and verdict.reasons and verdict.tone in {"bad", "warn"}:
        if verdict.breakage and order.team_id in person.teams_as("operator"):
            result = _with_remainder(tx, order, result)
        facts = patch_facts.of_trouble(tx, order, patch, verdict, has_button=bool(result.others))
        return replace(result, tone=verdict.tone, title=patch_facts.title(verdict), facts=facts)
    if verdict and verdict.level == "success" and verdict.changed and patch.mode == "apply":
        return _as_success(result, patch, target)
    return result


def _with_remainder(tx: Tx, order: StoredOrder, result: PatchResult) -> PatchResult:
    rest = next_steps.remainder(tx, order)
    if rest is None:
        return result
    options = [(_FORM_FIELDS.get(name, name), "true") for name in rest.options]
    query = urlencode([*(("exclude", name) for name in rest.exclude), *options])
    return replace(result, others=rest.updates, others_query=query)


def _as_success(result: PatchResult, patch: PatchOperation, target: Target | None) -> PatchResult:
    report = patch.report
    lines, tone = [], "ok"
    if report and report.watch and report.watch.result == "healthy":
        lines.append(f"{health.NO_NEW_FAULT}.")
    elif not (report and health.was_checked(report)):
        tone = "plain"
        lines.append(UNCHECKED)
    if target and target.orders.reboot:
        lines.append("It was rebooted.")
    facts = [Fact("Afterwards", lines)] if lines else []
    title = "The older versions are installed." if patch.downgrade else INSTALLED
    if patch.downgrade and patch.downgrade.restore:
        title = "The versions for this step of the search are installed."
    return replace(result, tone=tone, title=title, facts=facts)


def _snapshot_id(tx: Tx, person: Person, order: StoredOrder, verdict: TargetVerdict | None, now: datetime) -> str:
    if order.team_id not in person.teams_as("operator") or verdict is None or verdict.reason("rolled_back"):
        return ""
    if order.finished_at is None:  # the order still needs its snapshot, so a rollback would be refused
        return ""
    wanted = snapshot_store.Filter(operation_id=order.id, kind="snapshot", states=("made", "kept"))
    return next((row.id for row in snapshot.page(tx, person, wanted, 1, 0, now)[0] if row.there is not False), "")
