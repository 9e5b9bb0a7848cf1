"""Whether a patch has only left updates out. It is read from the result, so it holds for agents of every release."""

from nanny_ops.protocol.logic import health
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.verdict import DOWN

#: Outcomes of a package manager that has not done all its work.
_OF_SCRIPT = frozenset({Outcome.PARTIAL, Outcome.SCRIPT_FAILED, Outcome.QUARANTINED, Outcome.DISK_FULL})
#: Outcomes of a target that could not be prepared. A broken clone or a wrong signature concerns the others too.
_OF_PREPARATION = frozenset(
    {
        Outcome.HOOK_FAILED,
        Outcome.UNPROTECTED,
        Outcome.NOT_REHEARSED,
        Outcome.NO_GUEST_AGENT,
        Outcome.INTERPRETER_MISSING,
    }
)


def is_incomplete(patch: OrderFacts) -> bool:
    """Return whether a patch has failed to install some updates or all, and has done its target no harm."""
    if not (patch.applies and patch.began) or patch.report.lock_left:
        return False
    if patch.end is StepEnd.FAILED_UNCHANGED:
        return patch.outcome in _OF_PREPARATION
    if patch.outcome in GOOD:
        return patch.end is StepEnd.DONE and lacks_image(patch.report) and _is_as_before(patch)
    if patch.end in {StepEnd.INSTALLATION_REPAIRED, StepEnd.INSTALLATION_STOPPED_LATE}:
        return _is_as_before(patch)
    if patch.end is not StepEnd.FAILED or patch.outcome not in _OF_SCRIPT:
        return False
    return _has_ended_in_order(patch) and _is_as_before(patch)


def lacks_updates(report: PatchReport) -> bool:
    """Return whether a patch has failed to get a package, an index or an image."""
    lacks_package = any(package.why in {"not_fetched", "failed", "not_upgradable"} for package in report.left)
    return lacks_package or bool(report.not_refreshed) or lacks_image(report)


def lacks_only_repair(report: PatchReport) -> bool:
    """Return whether a patch has done all that it can beside a half-installed package."""
    return report.leaves_half_installed and report.end != StepEnd.NO_NETWORK and not lacks_updates(report)


def lacks_image(report: PatchReport) -> bool:
    """Return whether the pull of an image has failed."""
    return any(image.why == "not_pulled" for image in report.images)


def _has_ended_in_order(patch: OrderFacts) -> bool:
    """Return whether a script has left no damage of its own, for which no package could be held back."""
    if patch.outcome == Outcome.PARTIAL:
        return True
    if patch.outcome == Outcome.QUARANTINED:  # it has found the damage
        return not patch.package_count
    was_seen_healthy = any(probe.stage == "after" and probe.healthy for probe in patch.report.probes)
    return was_seen_healthy and not patch.report.leaves_half_installed


def _is_as_before(patch: OrderFacts) -> bool:
    after = [probe for probe in patch.report.probes if probe.stage == "after"]
    if health.newly_failing(after, health.excused_by(patch.report)):
        return False
    return judge(Facts(patch=patch, has_parent=True)).without(Outcome.QUARANTINED).level not in DOWN
