"""What a patch has left in need of repair, and the probes that can show that it is repaired."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Self

from nanny_ops.control.patch_records.options import UNIT
from nanny_ops.diagnosis.comparison import Observation, compare, usual
from nanny_ops.protocol.dependency import CLIENT
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import Abilities, PatchReport, ServiceChange
from nanny_ops.protocol.probe import MAX_PROBES, STATELESS, Probe
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason

#: Losses that one look at a unit or a port cannot tell from health.
_UNSEEN = frozenset({"crashing", "loopback", "disabled", "cannot_start", "stopped", "unaccepted", "deserted"})


@dataclass(frozen=True, kw_only=True)
class Damage:
    """The damage of a patch; it keeps all that a later check needs, since retention deletes the order."""

    order_id: str
    text: str
    probes: list[dict[str, Any]] = field(default_factory=list)
    #: Whether passing these probes shows the repair.
    is_visible: bool = True
    #: Names of probes that failed before the patch too.
    excused: list[str] = field(default_factory=list)
    #: The names of the services, ports and pages that were lost; empty if they are unknown.
    lost: list[str] = field(default_factory=list)
    #: The names of the guests that have failed as its clients; no look at the target itself shows their repair.
    failed_clients: list[str] = field(default_factory=list)
    #: The abilities that went with the losses; empty unless they can take the place of a comparison for all of them.
    abilities: Abilities = field(default_factory=dict)
    #: The names of the admin's own probes that have failed, and then all of theirs that a dry run can repeat.
    failed_probes: list[str] = field(default_factory=list)
    own_probes: list[Probe] = field(default_factory=list)
    #: Whether the health check has come to no result, so that a patch without one cannot end the doubt.
    is_health_unknown: bool = False
    #: The verdict behind the text, and the end of its patch; None if they are unknown.
    verdict: TargetVerdict | None = None
    since: datetime | None = None
    #: Whether a rollback has worked, and has not brought the function back.
    has_outlasted_rollback: bool = False

    @classmethod
    def of(
        cls, order_id: str, verdict: TargetVerdict, reports: Sequence[PatchReport], ordered: Sequence[Probe]
    ) -> Self:
        """Read the reports of the later checks and, last, of the patch, which had the ``ordered`` probes."""
        excused = health.excused_by(reports[-1])
        latest = next((report.probes for report in reports if report.probes), [])
        failed = sorted({probe.name for probe in health.newly_failing(latest, {health.SERVICES, *excused})})
        lost = [change for report in reports for change in report.service_changes or () if change.lost]
        probes = list(filter(None, map(_probe, {change.name: change for change in lost}.values())))
        units = [{"kind": "unit", "unit": name} for name in reports[-1].boot_services if UNIT.fullmatch(name)]
        abilities = _merged([report.lost_abilities for report in reports])
        return cls(
            order_id=order_id,
            text=verdict.as_text(),
            probes=(probes if lost else units)[:MAX_PROBES],
            is_visible=not lost or (bool(probes) and _UNSEEN.isdisjoint(change.how for change in lost)),
            excused=sorted(excused),
            lost=sorted({change.name for change in lost}),
            failed_clients=sorted({change.name for change in lost if change.kind == CLIENT}),
            abilities=abilities if all(change.name in abilities or _is_probed(change) for change in lost) else {},
            failed_probes=failed if any(probe.kind != health.SERVICES for probe in ordered) else [],
            own_probes=[probe for probe in ordered if failed and probe.kind in STATELESS],
            is_health_unknown=any(report.watch and report.watch.result == "unknown" for report in reports),
            verdict=verdict,
            has_outlasted_rollback=reports[-1].end == StepEnd.LOSS_STAYS,
        )

    @property
    def known_verdict(self) -> TargetVerdict:
        """Return its verdict; if that is unknown, the level and the reason that follow from the other fields."""
        if self.verdict is not None:
            return self.verdict
        reason = VerdictReason(code="health_unknown" if self.is_health_unknown and not self.lost else "unhealthy")
        return TargetVerdict(level=reason.entry.level, reasons=[reason])

    @property
    def is_only_doubt(self) -> bool:
        """Return whether no check has seen a loss, nor that there is none."""
        return self.known_verdict.level == "unknown"

    @property
    def needs_comparison(self) -> bool:
        """Return whether something was lost that its probes cannot see."""
        return not self.is_visible or len(self.lost) > len(self.probes)

    def adding(self, later: Self) -> Self:
        """Return the damage after a further patch has done harm; that one has never seen the earlier losses."""
        are_complete = all(damage.abilities or not damage.needs_comparison for damage in (self, later))
        return replace(
            self,
            probes=[*self.probes, *(probe for probe in later.probes if probe not in self.probes)][:MAX_PROBES],
            is_visible=self.is_visible and later.is_visible,
            lost=sorted({*self.lost, *later.lost}),
            failed_clients=sorted({*self.failed_clients, *later.failed_clients}),
            abilities=_merged([self.abilities, later.abilities]) if are_complete else {},
            failed_probes=sorted({*self.failed_probes, *later.failed_probes}),
            own_probes=[*self.own_probes, *(probe for probe in later.own_probes if probe not in self.own_probes)],
            is_health_unknown=self.is_health_unknown or later.is_health_unknown,
            verdict=later.verdict if self.is_only_doubt and not later.is_only_doubt else self.verdict,
        )

    def has_abilities_back(self, report: PatchReport) -> bool:
        """Return whether a report has all abilities that were lost; that needs no baseline, and holds on any node."""
        return bool(self.abilities) and not compare(usual(_observed(self.abilities)), _observed(report.abilities))

    def passes_own_probes(self, report: PatchReport) -> bool:
        """Return whether each of the admin's probes that had failed has passed in a report."""
        return {probe.name for probe in report.probes if probe.healthy}.issuperset(self.failed_probes)

    def is_ended_by(self, patch: PatchReport) -> bool:
        """Return whether a patch that has passed has also seen all that was lost.

        Passing alone shows nothing, since a patch compares its target with the broken state in which it found that.
        """
        seen = set(patch.boot_services)
        if self.is_health_unknown and not (patch.watch or seen):
            return False
        if self.has_abilities_back(patch):
            seen.update(self.abilities)
        elif self.needs_comparison:
            return False
        probed = {probe.get("unit") or f"tcp/{probe['port']}" for probe in self.probes}
        return probed <= seen and self.passes_own_probes(patch)


def _observed(abilities: Abilities) -> list[Observation]:
    return [Observation("", name, ability) for name, words in abilities.items() for ability in words]


def _merged(parts: Sequence[Abilities]) -> Abilities:
    merged: Abilities = {}
    for part in parts:
        for name, abilities in part.items():
            merged[name] = sorted({*merged.get(name, ()), *abilities})
    return merged


def _is_probed(change: ServiceChange) -> bool:
    return change.how not in _UNSEEN and _probe(change) is not None


def _probe(change: ServiceChange) -> dict[str, Any] | None:
    if change.kind in {"service", "timer"} and UNIT.fullmatch(change.name):
        return {"kind": "unit", "unit": change.name}
    port = change.name.removeprefix("tcp/")
    return {"kind": "tcp", "port": int(port)} if change.kind == "port" and port.isdecimal() else None
