"""Whether a target is as healthy as before its patch: one answer, for the node and the control plane."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from nanny_ops.protocol.patch_report import LATENT, PatchReport, ProbeResult, ServiceChange, Watch

#: The name of the probe that compares all services with their state before the patch.
SERVICES = "services"
_DOWN = ("gone", "failed", "crashing")


@dataclass(frozen=True)
class Health:
    """A target against its state before the patch."""

    #: ``unproven``: nothing is worse, but no probe has passed either, as when the order has none.
    state: Literal["as_before", "unproven", "unknown", "worse"]
    #: What is worse, or why that is not known.
    reason: str = ""

    @property
    def is_acceptable(self) -> bool:
        """Return whether nothing speaks against the target."""
        return self.state in {"as_before", "unproven"}

    def after_rollback(self, snapshot: str) -> str:
        """Return the sentence about a guest that has this health after its rollback."""
        start = f"Rolled back to {snapshot}"
        if self.state == "worse":
            return f"{start}, but the guest is still not healthy: {self.reason[:1000].rstrip('.')}."
        if self.state == "unknown":
            return f"{start}, but whether the guest is healthy is unknown. {self.reason[:1000]}".rstrip()
        if self.state == "unproven":
            return f"{start}; the guest runs, but no probe has shown that it is healthy."
        return f"{start}; the guest is as healthy as before."


def loss_stays(patched: Sequence[ServiceChange] | None, restored: Sequence[ServiceChange] | None) -> bool:
    """Return whether a guest has each of its losses after the rollback too, or some of them and no new one."""
    earlier, later = _lost(patched), _lost(restored)
    if not earlier:
        return False
    if all(any(_is_same_failure(one, other) for other in later) for one in earlier):
        return True
    left = [change for change in later if change.is_lost_now]
    return bool(left) and all(_was_lost(change, earlier) for change in left) and has_regained(earlier, later)


def has_regained(patched: Sequence[ServiceChange] | None, restored: Sequence[ServiceChange] | None) -> bool:
    """Return whether a rollback has ended a loss. The updates then stay suspected, even if another loss stays."""
    left = {(change.kind, change.name) for change in _lost(restored)}
    return any((change.kind, change.name) not in left for change in _lost(patched))


def blames_updates(broken: PatchReport, restored: PatchReport) -> bool:
    """Return whether the updates have failed beside a loss that stays, by the reports before and after the rollback."""
    return bool(broken.failed_packages()) or has_regained(broken.losses(), restored.service_changes)


def _lost(changes: Sequence[ServiceChange] | None) -> list[ServiceChange]:
    return [change for change in changes or () if change.lost]


def _was_lost(later: ServiceChange, earlier: Sequence[ServiceChange]) -> bool:
    # The ports and sockets of a service that is down have no changes of their own.
    if later.kind in ("port", "socket") and any(one.kind == "service" and one.how in _DOWN for one in earlier):
        return True
    return any(_is_same_failure(one, later) for one in earlier)


def _is_same_failure(earlier: ServiceChange, later: ServiceChange) -> bool:
    if (earlier.kind, earlier.name) != (later.kind, later.name):
        return False
    # A rollback starts the guest anew, so a service that could not start again is down by now.
    if later.how in _DOWN:
        return earlier.how in (*_DOWN, *LATENT)
    return later.how == earlier.how


def after_lasting_failure(snapshot: str, *, has_helped: bool) -> str:
    """Return the sentence about a guest whose loss stays."""
    if has_helped:
        return f"Rolled back to {snapshot}, which has ended one failure; another loss stays."
    return f"Rolled back to {snapshot}, but the loss stays, so the updates are not its cause."


def was_checked(patch: PatchReport) -> bool:
    """Return whether a check has seen the target after a patch; without one, a good verdict only lacks bad news."""
    return patch.watch is not None or any(probe.healthy for probe in patch.probes if probe.stage != "before")


def excused_by(patch: PatchReport) -> set[str]:
    """Return the names of the probes that failed or could not run before a patch; they are not blamed on it."""
    return {probe.name for probe in patch.probes if probe.stage == "before" and not probe.healthy}


def newly_failing(probes: Iterable[ProbeResult], excused: Collection[str]) -> list[ProbeResult]:
    """Return the probes that passed before the patch, and now fail or cannot run.

    Services that cannot be read are not among them: that is doubt, which rolls nothing back.
    """
    found = []
    for probe in probes:
        is_unread = probe.name == SERVICES and probe.healthy is None
        if not probe.healthy and not is_unread and probe.name not in excused:
            found.append(probe)
    return found


def compare(
    probes: Sequence[ProbeResult],
    excused: Collection[str],
    changes: Sequence[ServiceChange] | None,
    watch: Watch | None,
) -> Health:
    """Judge one health check by its probes, and by what the probe ``services`` has found, if it ran.

    A service that works now and would not start again is no loss here; the verdict reports it.
    """
    if failing := newly_failing(probes, excused):
        return Health("worse", "; ".join(f"{probe.name}: {probe.reason}" for probe in failing))
    if lost := [change.text for change in changes or () if change.is_lost_now]:
        return Health("worse", "; ".join(lost))
    if watch is not None and watch.result == "broken":
        return Health("worse", watch.reason)
    if watch is not None and watch.result == "unknown":
        return Health("unknown", watch.reason)
    for probe in probes:
        if probe.name == SERVICES and probe.healthy is None and SERVICES not in excused:
            return Health("unknown", probe.reason)
    if watch is None and not any(probe.healthy for probe in probes):
        return Health("unproven")
    return Health("as_before")
