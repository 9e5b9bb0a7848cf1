"""The steps of a release upgrade before its snapshot: check the guest, and download all that the upgrade needs.

They change nothing in the guest but :data:`PLACE`, so a rollback does not discard what it wrote during the download.
"""

from nanny_ops.machine.procedure import step_script
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.release import apt_files, readiness
from nanny_ops.machine.targets.script_run import packages_or_none
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.readiness import ReadinessReport
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.text.plural import counted

#: The folder in the guest with the new sources, the indexes and the packages; ``apt_release.sh`` names it too.
PLACE = "/var/cache/nanny-ops-release"
STEP = "download"
#: The exit code with which the script refuses its plan.
REFUSES = 9
#: Seconds to remove the folder.
REMOVAL = 300
_EMPTY = 'rm -rf -- "$1" && mkdir -p "$1/files/etc/apt"'


def prepare(context: JobContext, upgrade: ReleaseUpgrade) -> None:
    """Run both steps. Raises StepFailed, with ``nothing_to_do`` if the guest has the release already."""
    checked: list[readiness.Checked] = []

    def check() -> str:
        checked.append(readiness.check(context.target, context.pve))
        return _admit(context, checked[0].readiness, upgrade)

    context.check_cancelled()
    context.step("readiness", check)
    if checked[0].readiness.release == upgrade.to:
        raise StepFailed(Outcome.NOTHING_TO_DO, f"The guest has Debian {upgrade.to} already.", says_unchanged=True)
    context.check_cancelled()
    context.step(STEP, lambda: _download(context, checked[0], upgrade))


def remove(context: JobContext) -> str:
    """Remove what was downloaded. Raises StepFailed, MachineError."""
    if context.journal.begun(STEP) and context.journal.ended(STEP) is None:  # its supervisor was killed
        context.target.halt(step_script.run_id(context, STEP))
    if context.target.command(["rm", "-rf", "--", PLACE], REMOVAL).exit_code != 0:
        raise StepFailed(Outcome.AGENT_ERROR, f"{PLACE} could not be removed from the guest.")
    return "The downloaded packages are removed."


def _admit(context: JobContext, found: ReadinessReport, upgrade: ReleaseUpgrade) -> str:
    """Record the readiness, and raise StepFailed unless it allows the upgrade."""
    context.journal.note(readiness=found)
    if found.distribution == "debian" and found.release == upgrade.to:
        return f"The guest runs Debian {upgrade.to}."
    if not found.upgradable or found.next_release != upgrade.to:
        has = f"{found.distribution} {found.release}".strip() or "a system that cannot be read"
        why = " ".join(check.text for check in found.checks if check.level == "unknown")
        raise _refusal(f"A guest with {has} cannot be upgraded to Debian {upgrade.to}. {why}".strip())
    if context.pve is None:
        raise _refusal(f"The upgrade needs Proxmox VE's API for the reboot: {context.no_pve}")
    if refusals := found.refusals(upgrade.overrides):
        names = list(dict.fromkeys(check.name for check in refusals))
        remedies = f"'nanny-ops release-upgrade show {context.job.vmid}' has the remedies."
        options = " ".join(f"--override {name}" for name in names)
        state = f"The guest is not ready for Debian {upgrade.to}: {', '.join(names)}."
        raise _refusal(f"{state} {remedies} To upgrade anyway, give {options}.")
    overridden = list(dict.fromkeys(check.name for check in found.refusals([])))
    context.journal.note(overridden=overridden)
    return f"Overridden: {', '.join(overridden)}." if overridden else "There is no known obstacle."


def _refusal(reason: str) -> StepFailed:
    return StepFailed(Outcome.REFUSED, f"{reason} Nothing was changed.", says_unchanged=True)


def _download(context: JobContext, checked: readiness.Checked, upgrade: ReleaseUpgrade) -> str:
    """Run the job's script with ``--download-only``. Raises StepFailed, MachineError."""
    if context.target.command(["sh", "-c", _EMPTY, "sh", PLACE], REMOVAL).exit_code != 0:
        raise StepFailed(Outcome.AGENT_ERROR, f"{PLACE} could not be created in the guest.")
    skips = ["--skip-repositories"] if "repository" in upgrade.overrides else []
    apt_files.write(context.target, checked.files, root=f"{PLACE}/files")
    result = step_script.run(context, context.target, STEP, [*context.job.argv, "--download-only", *skips])
    if result.outcome in GOOD and result.done is not None:
        packages = [package for package in packages_or_none(result.done.stdout) or () if package.version]
        return f"{counted(len(packages), 'package is', 'packages are')} ready to install."
    outcome = Outcome.REFUSED if result.done and result.done.exit_code == REFUSES else result.outcome
    if outcome is Outcome.CANCELLED:
        raise StepFailed(outcome, "The task was cancelled during the download.", says_unchanged=True)
    reason = f"The download failed, before any change. {result.reason}"
    raise StepFailed(outcome, reason, says_unchanged=True)
