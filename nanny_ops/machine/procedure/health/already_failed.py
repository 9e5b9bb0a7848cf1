"""Name the services that a patch has found failed on a target that updates itself.

The health check compares with that state, so it passes a target that an automatic update has broken earlier.
"""

from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import ALREADY_FAILED, AUTOMATIC_UPDATES, MAX_STEPS, Caution, PatchReport


def added_to(context: JobContext, report: PatchReport) -> PatchReport:
    """Return a report with a caution for those services, unless they ran after the patch."""
    if context.job.dry_run or not report.cautions_of(AUTOMATIC_UPDATES):
        return report
    facts = context.journal.facts
    before, after = Sample(profile_rows=facts.profile_before), Sample(profile_rows=facts.profile_after)
    failed = {item.name for item in before.served.items if item.kind == "service" and item.state == "failed"}
    failed -= {item.name for item in after.services}
    names = sorted(name for name in failed if not name.startswith("systemd-"))  # those fail in many sound containers
    if not names:
        return report
    listed = plain(profile.listed(names, ", "))[:255]
    text = f"{listed} had failed before the patch. The cause is not known; it may be an automatic update."
    caution = Caution(code=ALREADY_FAILED, subject=listed, text=text)
    return replace(report, cautions=[*report.cautions, caution][:MAX_STEPS], notes=[*report.notes, text][:MAX_STEPS])
