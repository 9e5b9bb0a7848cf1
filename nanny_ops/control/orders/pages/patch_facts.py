"""What went wrong in a patch, as labelled facts that each stand once on its page."""

from dataclasses import dataclass, replace

from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import failure_history, next_steps
from nanny_ops.control.patching.scheduled_scan import SCAN_AUTHOR
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.protocol import updater
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.verdict import DOWN, PASSED, Breakage, TargetVerdict

#: The newest orders of a target among which a later patch is looked for.
_LATER_ORDERS = 50


@dataclass(frozen=True)
class Fact:
    """Sentences under a label; ``source`` names the log that they are quoted from."""

    label: str
    lines: list[str]
    source: str = ""
    #: Stands before the lines. It quotes nothing of a guest, so its commands become buttons.
    advice: str = ""


def title(verdict: TargetVerdict) -> str:
    """Return the sentence of a verdict's worst reason."""
    return verdict.reasons[0].entry.sentence


def of_trouble(
    tx: Tx, order: StoredOrder, patch: PatchOperation, verdict: TargetVerdict, *, has_button: bool
) -> list[Fact]:
    """Return the facts of a patch that needs attention; ``has_button`` if the page offers to install the rest."""
    verdict = next_steps.corrected(tx, order, verdict)
    suspicion = next_steps.suspicion(tx, order, verdict)
    facts = [Fact("Why", _why(verdict))]
    if verdict.breakage:
        facts += _of_breakage(verdict.breakage, suspicion)
    else:
        facts.append(Fact("Before", suspicion))
    facts += [
        Fact("A model's opinion", patch.explanation.lines() if patch.explanation else []),
        _state(tx, order, verdict),
        Fact("Also", verdict.further()),
        _next(tx, order, patch, verdict, has_button=has_button),
    ]
    return [fact for fact in facts if fact.lines or fact.advice]


def _why(verdict: TargetVerdict) -> list[str]:
    """Return what the first line of a verdict says beyond the title."""
    first = verdict.headlines()[0]
    rest = first.removeprefix(title(verdict).removesuffix(".")).lstrip(".: ")
    return [rest] if rest else []


def _of_breakage(breakage: Breakage, suspicion: list[str]) -> list[Fact]:
    what = replace(breakage, line="", package="").lines()
    is_quoted = breakage.line.rstrip(".") in breakage.what
    if updater.is_application(breakage.package):
        breakage = replace(breakage, package=f"The application {breakage.package.removeprefix(updater.PREFIX)}")
    return [
        Fact("What broke", what),
        Fact("The log says", [] if is_quoted else [breakage.line], breakage.subject),
        Fact("Suspect", _without_label("Suspect", [breakage.suspect, *suspicion])),
    ]


def _state(tx: Tx, order: StoredOrder, verdict: TargetVerdict) -> Fact:
    label = "The guest now" if order.vmid else "The host now"
    lines = []
    later = _last_change_after(tx, order)
    if later and _has_ended_well(tx, later):
        lines.append("It was patched again, and that patch has succeeded.")
    elif later:
        lines.append("It was patched again or rolled back since; its own page shows the result.")
    elif verdict.reason(Outcome.ROLLED_BACK) is None:
        lines.append(_packages(verdict))
    elif verdict.level not in DOWN:
        lines.append("It runs as before, without the updates of this patch.")
    if verdict.discarded_seconds is not None:
        lines.append(verdict.lost_data())
    return Fact(label, lines)


def _packages(verdict: TargetVerdict) -> str:
    if verdict.changed is None:
        return "Whether its packages have changed is not known."
    if not verdict.changed:
        return "No package was changed."
    if verdict.level in PASSED:
        return "The updates are installed."
    return "Packages were changed, and stay so."


def _has_ended_well(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order is a patch that has passed on its target, which has lost nothing since."""
    if order.kind != "patch" or order.finished_at is None or order.request_as(PatchSpec).clone_only:
        return False
    history = failure_history.of_target(tx, order)
    return patch_verdict.of(order).level in PASSED and not (history.has_failed or history.damage or history.loss)


def _last_change_after(tx: Tx, order: StoredOrder) -> StoredOrder | None:
    """Return the newest later order that may have changed the target; its rollout's rollback is in its verdict."""
    if order.finished_at is None:
        return None
    wanted = activity_store.Filter(
        teams=[order.team_id],
        kinds=["patch", "rollback"],
        target=order.target,
        agents=[order.agent_id],
        not_by=SCAN_AUTHOR,
        since=order.finished_at,
    )
    for later in activity_store.page(tx, wanted, _LATER_ORDERS, 0)[0]:
        if later.id == order.id or later.started_at is None:
            continue
        if later.kind == "patch" and later.request_as(PatchSpec).mode == "apply":
            return later
        if later.kind == "rollback" and not (order.parent_id and later.parent_id == order.parent_id):
            return later
    return None


def _next(tx: Tx, order: StoredOrder, patch: PatchOperation, verdict: TargetVerdict, *, has_button: bool) -> Fact:
    if sequel := next_steps.sequel(tx, order, verdict):
        return Fact("Next", sequel)
    if has_button and not next_steps.goes_on(tx, order):
        return Fact("Next", [])  # the outlook would be the command that does the same as the button
    lines = _without_label("Next", next_steps.outlook(tx, order, verdict))
    if has_button or (lines and verdict.reasons[0].code == Outcome.ROLLED_BACK):
        return Fact("Next", lines)
    snapshot = patch.report.snapshot_name() if patch.report else None
    is_upgrade = patch.release_upgrade is not None
    remedy = verdict.remedy(order.target, order.id, snapshot, is_shown=True, is_upgrade=is_upgrade)
    return Fact("Next", lines, advice=remedy)


def _without_label(label: str, lines: list[str]) -> list[str]:
    """Return the sentences of a message without the label that they have there, since the page has it beside them."""
    found = []
    for line in filter(None, lines):
        text = line.removeprefix(f"{label}: ")
        # Any other first word may be the name of a package, whose case must stay.
        is_word = text.startswith(("the ", "none ", "nothing ", "remove "))
        found.append(text[0].upper() + text[1:] if is_word else text)
    return found
