"""Have the script save the packages that it replaces, record them, and report which updates can go back."""

from collections import defaultdict
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.downgrade import record, search_step
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.targets.script_run import packages_or_none
from nanny_ops.protocol.downgrade import MAX_PACKAGES, UNSUPPORTED, WHY_NOT_SAVED, RecentUpdate
from nanny_ops.protocol.patch_report import NOT_SAVED, Caution
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.plural import first_of

#: The line by which a script says that it has the option ``--save-packages``.
MARK = b"\n# nanny-ops: save-packages\n"
#: Sources that a warning names.
NAMED = 10
#: Seconds that the script takes for saving at most, unless it is given fewer.
SECONDS = 300


def options(context: JobContext) -> list[str]:
    """Return the options for the script. A check for updates gets them too, and only says what would not be saved."""
    job = context.job
    is_check_for_updates = job.dry_run and not context.plan.verifies and job.client is None
    if MARK not in job.script or not (context.plan.save_packages or is_check_for_updates):
        return []
    seconds = job.timeout_seconds // 10  # a stored time limit was chosen for the updates alone
    limit = [f"--save-seconds={int(seconds)}"] if seconds < SECONDS and not job.dry_run else []
    # The script cannot see a thin pool below its file system, and a rehearsal has used up the job's note of that.
    if free := context.journal.facts.storage_free:
        return [f"--save-packages={free // 10 // 1024}", *limit]
    return ["--save-packages", *limit]


def of_run(context: JobContext, stdout: bytes) -> list[Entry]:
    """Return the updates that a run has installed, or would; the script saves before it installs anything."""
    notes = note.read(stdout)
    by_source = defaultdict[str, list[note.Saved]](list)
    for change in packages_or_none(stdout) or ():
        saved = notes.saved.get(change.name)
        if saved and (saved.package.old_version, saved.package.version) == (change.old_version, change.version):
            # Proxmox VE is the distribution of a node. In a guest, Proxmox is a vendor like any other.
            is_own = saved.package.from_distribution or (saved.is_from_proxmox and context.job.vmid is None)
            package = replace(saved.package, security=change.security, from_distribution=is_own)
            by_source[saved.source].append(replace(saved, package=package))
    facts, system = context.journal.facts, _system(notes)
    # The script counts its 14 days from before the installation too.
    began = facts.began or clock.stamp(context.now())
    entries, services = [], _ran_before(context)
    for source, members in by_source.items():
        # The first one gives the update its versions.
        members.sort(key=lambda one: (not one.package.is_upgrade, not one.package.old_version))
        packages = [one.package for one in members[:MAX_PACKAGES]]
        update = RecentUpdate(source=source, packages=packages, patch_id=context.job.job_id, installed_at=began)
        checksums = {one.package.name: one.sha256 for one in members}
        entries.append(Entry(update=update, checksums=checksums, system=system, services=services))
    return entries


def _ran_before(context: JobContext) -> list[str]:
    """Return the enabled services that ran before the patch; its profile lists only those of systemd."""
    baseline = health_baseline.of_job(context)
    units = baseline.before.units.values() if baseline else ()
    scripts = [unit.name for unit in units if unit.has_script and unit.at_boot and unit.sub == "running"]
    return [*context.journal.facts.boot_services, *scripts]


def remember(context: JobContext, stdout: bytes) -> None:
    """Add the updates of a patch to the node's record; a failure of that is none of the patch."""
    if not context.plan.save_packages or not (entries := of_run(context, stdout)):
        return
    try:
        Record.of(context).add(entries, context.now())
    except OSError as error:
        context.log(error)
        context.notes.append(f"A downgrade may be refused, since the updates could not be recorded: {error.strerror}.")


def cautions(context: JobContext, stdout: bytes) -> list[Caution]:
    """Return a warning for each reason why old versions are not saved, except of those that never go back."""
    if context.plan.downgrade is not None or context.journal.facts.rolled_back:
        return []
    sources = defaultdict[str, list[str]](list)
    for entry in of_run(context, stdout):
        for why in {package.not_saved for package in entry.update.packages} - {"", UNSUPPORTED}:
            sources[why].append(entry.update.source)
    start = "A patch would not save" if context.job.dry_run else "The patch did not save"
    found = []
    for why, names in sorted(sources.items()):
        listed = first_of(names, NAMED)
        text = f"{start} {listed} for a downgrade: {WHY_NOT_SAVED.get(why, why)}."
        found.append(Caution(code=NOT_SAVED, subject=listed[:255], text=text))
    return found


def recent_updates(context: JobContext, stdout: bytes) -> list[RecentUpdate] | None:
    """Return the updates that the target has by the output of the job's last run; None if that does not tell."""
    notes = note.read(stdout)
    has_reported_state = bool(notes.saved_files) or notes.installed is not None or notes.reboot_required is not None
    after_step = context.journal.facts.versions_after_step
    is_known = after_step is not None if search_step.is_step(context) else has_reported_state
    if MARK not in context.job.script or not is_known or context.journal.facts.rolled_back:
        return None
    try:
        entries = Record.of(context).read()
    except OSError as error:
        context.log(error)
        return None
    system = _system(notes)
    entries = [one for one in entries if one.update.is_recent(context.now()) and _may_be_same(one.system, system)]
    versions = {package.name: package.old_version for package in notes.left}
    for change in packages_or_none(stdout) or ():
        versions[change.name] = change.old_version if context.job.dry_run else change.version
    versions |= {name: installed for (name, _), installed in notes.saved_files.items()}
    is_unfinished = after_step is None and notes.report().leaves_half_installed
    present = [
        one.update for one in record.still_installed(entries, after_step or versions, is_unfinished=is_unfinished)
    ]
    sources = {one.source for one in present}  # a rollback may have undone the patch of a needed update
    present = [replace(one, needs=one.needs and [name for name in one.needs if name in sources]) for one in present]
    return [_with_files(one, notes) for one in present] if has_reported_state else present


def _with_files(update: RecentUpdate, notes: note.Notes) -> RecentUpdate:
    packages = []
    for package in update.packages:
        was_saved = bool(package.old_version) and not package.not_saved
        is_gone = was_saved and (package.name, package.old_version) not in notes.saved_files
        packages.append(replace(package, not_saved="gone") if is_gone else package)
    return replace(update, packages=packages)


def _system(notes: note.Notes) -> str:
    taken = profile.parse(notes.profiles.get("before", []))
    return taken.system if taken else ""


def _may_be_same(system: str, other: str) -> bool:
    return not system or not other or system == other
