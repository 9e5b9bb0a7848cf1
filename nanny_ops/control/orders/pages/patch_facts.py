"""What went wrong in a patch, as labelled facts that each stand once on its page."""

from dataclasses import dataclass, replace

from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import condition, failure_history, left_broken, next_steps, patch_story
from nanny_ops.control.patching.scheduled_scan import SCAN_AUTHOR
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.verdict import PASSED, TargetVerdict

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
    told = patch_story.of(tx, order, verdict, is_shown=True)
    why = told.summary.removeprefix(title(verdict).removesuffix(".")).lstrip(".: ")
    is_quoted = told.log_line.rstrip(".") in told.symptom
    facts = [
        Fact("Why", [why]),
        Fact("What broke", [told.symptom]),
        Fact("The log says", [] if is_quoted else [told.log_line], told.log_source),
        Fact("Suspect" if verdict.breakage else "Before", _without_label("Suspect", told.cause)),
        Fact("A model's opinion", patch.explanation.lines() if patch.explanation else []),
        Fact("The guest now" if order.vmid else "The host now", [_state(tx, order, verdict), told.lost_data]),
        Fact("Also", told.notes),
        _next(tx, order, verdict, told, has_button=has_button),
    ]
    facts = [replace(fact, lines=list(filter(None, fact.lines))) for fact in facts]
    return [fact for fact in facts if fact.lines or fact.advice]


def _state(tx: Tx, order: StoredOrder, verdict: TargetVerdict) -> str:
    later = _last_change_after(tx, order)
    today = left_broken.condition_of(tx, order)
    if today.may_be_broken and (later or verdict.is_restored):
        return f"Its condition is now: {today.words}. Its own page says what to do."
    if later and _has_ended_well(tx, later):
        return "It was patched again, and that patch has succeeded."
    if later:
        return "It was patched again or rolled back since; its own page shows the result."
    if verdict.reason(Outcome.ROLLED_BACK) is None:
        return _packages(verdict)
    if not verdict.is_restored:
        return ""
    return f"{patch_story.after_rollback(tx, order)}, without the updates of this patch."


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
    return patch_verdict.of(order).level in PASSED and not (history.has_failed or condition.of(history).may_be_broken)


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


def _next(tx: Tx, order: StoredOrder, verdict: TargetVerdict, told: Story, *, has_button: bool) -> Fact:
    if sequel := patch_story.sequel(tx, order, verdict):
        return Fact("Next", sequel)
    if has_button and not next_steps.goes_on(tx, order):
        return Fact("Next", [])  # the outlook would be the command that does the same as the button
    return Fact("Next", _without_label("Next", told.outlook), advice=told.next_step)


def _without_label(label: str, line: str) -> list[str]:
    """Return the sentences of a message without the label that they have there, since the page has it beside them."""
    text = line.removeprefix(f"{label}: ")
    # Any other first word may be the name of a package, whose case must stay.
    is_word = text.startswith(("the ", "none ", "nothing ", "remove "))
    return [text[0].upper() + text[1:] if is_word else text]
