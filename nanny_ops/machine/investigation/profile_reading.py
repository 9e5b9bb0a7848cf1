"""Take a profile outside a job, and answer the subjects kept, pages and patches of ``profile`` for investigations."""

from collections.abc import Sequence

import msgspec

from nanny_ops.diagnosis import profile, profile_history
from nanny_ops.diagnosis.profile import Item, Profile
from nanny_ops.diagnosis.sources.recent_patches import OBSERVED, RecentPatches
from nanny_ops.errors import MachineError
from nanny_ops.machine.investigation import patch_reading
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure import network_probe, probe, probe_checks, target_network
from nanny_ops.machine.procedure.network_probe import NetworkCheck
from nanny_ops.machine.procedure.regressions.period import Period, PeriodStore
from nanny_ops.machine.targets.scope_exec import ScopeExec, error_text
from nanny_ops.patch_scripts.assembled import profile_script
from nanny_ops.protocol.diagnosis import CommandResult
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text import clock

#: Pages that are fetched, and the seconds for each.
MAX_PAGES, PAGE_SECONDS = 4, 4


def take(target: ScopeExec, urls: Sequence[str]) -> Profile:
    """Return the profile of a target with some of its pages. Raises MachineError."""
    result = target.execute(_clean(target, "sh", "-c", profile_script()), probe_checks.PROFILE_SECONDS)
    taken = profile.parse(result.stdout.decode("ascii", "replace").splitlines())
    if taken is None:
        reason = error_text(result) or "it must have sh, awk and timeout, and systemd must answer if it runs"
        raise MachineError(f"The profile of the {target.name} could not be taken: {reason}.")
    return taken.with_items(read_pages(target, urls))


def read_pages(target: ScopeExec, urls: Sequence[str]) -> list[Item]:
    """Fetch the target's own pages, as its probes do. Raises MachineError."""
    probes = [Probe(kind="http", url=url, timeout_seconds=PAGE_SECONDS) for url in urls]
    probes = [*filter(probe.is_local, probes)][:MAX_PAGES]
    checks = [NetworkCheck(url=one.url, seconds=PAGE_SECONDS) for one in probes]
    if not checks or target.scope.type == "node":
        outcomes = [check() for check in checks]
    elif target.scope.type == "container" and (pid := target.pid()):
        outcomes = target_network.run_in_network(pid, checks)
    else:
        outcomes = [_fetch_inside(target, one) for one in probes]
    if unknown := next((outcome.problem for outcome in outcomes if not outcome.page), ""):
        raise MachineError(unknown)
    return [item for outcome in outcomes if (item := profile.parse_item(outcome.page))]


def answer(
    subject: str, target: ScopeExec, store: ProfileStore | None, *, may_read_logs: bool = False
) -> CommandResult:
    """Return the history of a target after a line with the node's time, its pages now, or its recent patches."""
    try:
        history = store.read(target.scope.vmid) if store else None
        period = _observed(store, target.scope.vmid) if store else None
        if subject == "patches":
            output = msgspec.json.encode(_patches(target, period, may_read_logs=may_read_logs)).decode()
        elif history is None:
            output = ""
        elif subject == "kept":
            output = f"now {clock.stamp(clock.now())}\n{profile_history.to_text(history)}"
            if period is not None:
                output += f"{OBSERVED}\n"
        else:
            output = "".join(f"{item.row}\n" for item in read_pages(target, history.pages()))
    except (MachineError, OSError) as error:
        reason = error.message if isinstance(error, MachineError) else f"The profiles cannot be read: {error.strerror}."
        return CommandResult(id="", command="", status="failed", exit_code=-1, error=reason)
    return CommandResult(id="", command="", output=output)


def _observed(store: ProfileStore, vmid: int | None) -> Period | None:
    try:
        period = PeriodStore(store.state_dir, vmid).read()
    except MachineError:  # each regression check reports that, and the history is still of use
        return None
    return period if period and period.is_due(clock.now()) else None


def _patches(target: ScopeExec, period: Period | None, *, may_read_logs: bool) -> RecentPatches:
    if period is None:
        return RecentPatches()
    if not may_read_logs:
        return patch_reading.kept(period, clock.now())
    return patch_reading.compared(patch_reading.ScopeCommands(target), period, clock.now())


def _fetch_inside(target: ScopeExec, page: Probe) -> network_probe.Checked:
    result = target.execute(_clean(target, *probe_checks.build_query(page).argv), PAGE_SECONDS + 1)
    row = probe_checks.page_row(page, result.exit_code, result.stdout.decode("utf-8", "replace"))
    return network_probe.Checked("" if row else "curl is not installed in the guest, or did not end.", row)


def _clean(target: ScopeExec, *argv: str) -> list[str]:
    return ["env", "-i", f"PATH={target.search_path}", "LC_ALL=C", *argv]
