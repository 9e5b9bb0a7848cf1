"""The rules by which a finding is not reported; each kind of evidence names those that apply to it.

A rule gets the findings that stand before the present one. ``judgement.py`` has the excuses that only stop its clock.
"""

from collections.abc import Callable, Sequence

from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.protocol.patch_report import LATENT

Excuse = Callable[[Finding, Sequence[Finding], SampleContext], bool]


def is_told(finding: Finding, earlier: Sequence[Finding], _scene: SampleContext) -> bool:
    """Return whether the subject is already lost in this way, as when two abilities go at once; for all kinds."""
    return any(one.key == finding.key and one.weight != "note" for one in earlier) or finding in earlier


def comes_and_goes(finding: Finding, _earlier: Sequence[Finding], scene: SampleContext) -> bool:
    """Return whether the history of the target has seen the subject come and go by itself."""
    return finding.key[:2] in scene.unsteady


def went_with_its_service(finding: Finding, earlier: Sequence[Finding], scene: SampleContext) -> bool:
    """Return whether a listener is closed because its service is down, crashes, or comes and goes by itself."""
    owner = finding.change.item.unit
    if finding.change.how != "gone":
        return False
    if ("service", owner) in scene.unsteady:
        return True
    # The successor of a service that was replaced has to open its ports.
    troubles = {one.change.how for one in earlier if one.key[:2] == ("service", owner)} - {"replaced"}
    unit = scene.now.find(owner)
    if unit is not None and unit.has_status and unit.is_up and unit.restarts < 2:
        return "crashing" in troubles
    return bool(troubles)


def is_lost_already(finding: Finding, earlier: Sequence[Finding], _scene: SampleContext) -> bool:
    """Return whether the subject has a loss that shows now, beside which a further one is no news."""
    return any(one.change.lost and one.change.how not in LATENT for one in earlier if one.key[:2] == finding.key[:2])


def says_no_more(sign: Finding, earlier: Sequence[Finding], _scene: SampleContext) -> bool:
    """Return whether the service of a sign, such as new errors in a log, has a finding of at least that weight."""
    # That a service would not start again says nothing of how it works now.
    weights = {one.weight for one in earlier if one.unit == sign.unit and one.change.how not in LATENT}
    weaker = {"note", "weak"} if sign.weight == "lost" else {"note"}
    return sign.weight != "firm" and not weights <= weaker


#: Those of a service that runs, and only shows signs of trouble.
OF_SIGNS = (comes_and_goes, says_no_more)
