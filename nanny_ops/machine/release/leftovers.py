"""What an admin still has to do in a guest after its release upgrade."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from nanny_ops.diagnosis.profile import listed
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.release import interpreters
from nanny_ops.protocol.installed import InstalledReport
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.readiness import MAX_CHECKS, Check, ReadinessReport
from nanny_ops.protocol.text.plural import counted

#: Libraries, and packages that are not needed any more, would hide the obsolete packages that matter.
_QUERY = """echo "kernel $(uname -r)"; echo "build $(uname -v)"
unneeded=$(apt-get -s autoremove) || exit
obsolete=$(apt list '?obsolete !?garbage !?section(libs)') || exit
echo "$unneeded" | awk '$1 == "Remv" { print "unneeded", $2 }'
echo "$obsolete" | awk -F / 'NF > 1 { print "obsolete", $1 }'
"""
#: The key that is recorded if the packages could not be listed.
_UNLISTED = "unlisted"
#: The remedies after the upgrade, for the checks whose own remedy is about preparing it.
_AFTERWARDS = {
    "php": "Unless you or a repair have done so, copy your settings and pools to the same places in /etc/php/8.4.",
    "modules": "Unless you or a repair have done so, install those that you need again, as their owner.",
    "python-venv": "Unless you or a repair have done so, run 'python3 -m venv --upgrade FOLDER' for each environment, "
    "and install its modules again; the old ones are in FOLDER/lib/python3.11/site-packages. "
    "For pipx, run 'pipx reinstall-all' as their owner.",
}


def record(context: JobContext) -> None:
    """Record the running kernel of the upgraded guest, and the packages that it may do without."""
    (answer,) = run_queries(context.target, [Query(argv=["sh", "-c", _QUERY], seconds=120, max_output=100_000)])
    found: dict[str, list[str]] = {}
    if answer.code != 0 or not answer.complete:
        found[_UNLISTED] = []
    for line in answer.output.splitlines() if answer.code is not None else ():
        key, _, value = line.partition(" ")
        found.setdefault(key, []).append(plain(value)[:255])
    context.remember(leftovers=found)


def with_new_kernel(context: JobContext, installed: InstalledReport) -> InstalledReport:
    """Return the script's inventory with the kernel that runs since the reboot."""
    found = context.journal.facts.leftovers
    kernel, build = found.get("kernel", [installed.kernel]), found.get("build", [installed.kernel_build])
    return replace(installed, kernel=kernel[0], kernel_build=build[0])


def to_do(context: JobContext, readiness: ReadinessReport, conffiles: Sequence[str]) -> list[Check]:
    """Return the tasks: those that the readiness check has foreseen, and those that the upgrade has left."""
    found = context.journal.facts.leftovers
    own = list(_tasks(conffiles, found.get("unneeded", []), found.get("obsolete", [])))
    if _UNLISTED in found:
        text = "The packages that are not needed any more, or that get no more fixes, could not be listed."
        own.append(_task("obsolete-packages", text, "Run 'apt-get -s autoremove' and \"apt list '?obsolete'\"."))
    return [*(_afterwards(check) for check in readiness.checks if check.after), *own][-MAX_CHECKS:]


def _afterwards(check: Check) -> Check:
    """Return a check without what has been true only before the upgrade."""
    text = check.text.removesuffix(interpreters.ROLLBACK).rstrip()
    return replace(check, text=text, remedy=_AFTERWARDS.get(check.name, check.remedy))


def _tasks(conffiles: Sequence[str], unneeded: Sequence[str], obsolete: Sequence[str]) -> Iterator[Check]:
    if conffiles:
        text = f"Changed configuration files were kept, and Debian's new ones are {listed(conffiles, ', ')}."
        yield _task("new-configuration", text, "Compare each with the file beside it, and take over what you need.")
    if unneeded:
        text = f"{counted(len(unneeded), 'package is', 'packages are')} not needed any more: {listed(unneeded, ', ')}."
        yield _task("autoremove", text, "Run 'apt-get autoremove' in the guest, and read its list before you agree.")
    if obsolete:
        text = f"No repository has these packages, so they get no more fixes: {listed(obsolete, ', ')}."
        yield _task("obsolete-packages", text, "List them with \"apt list '?obsolete'\", and replace or remove them.")


def _task(name: str, text: str, remedy: str) -> Check:
    return Check(name=name, level="attention", text=text[:1000], remedy=remedy, after=True)
