"""What a patch has left in need of repair, and the probes that can show that it is repaired."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from nanny_ops.control.patching.options import UNIT
from nanny_ops.protocol.patch_report import PatchReport, ServiceChange
from nanny_ops.protocol.probe import MAX_PROBES
from nanny_ops.protocol.verdict import TargetVerdict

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

    @classmethod
    def of(cls, order_id: str, verdict: TargetVerdict, reports: Sequence[PatchReport]) -> Self:
        """Read the reports of the later checks and, last, of the patch."""
        lost = [change for report in reports for change in report.service_changes or () if change.lost]
        probes = list(filter(None, map(_probe, {change.name: change for change in lost}.values())))
        units = [{"kind": "unit", "unit": name} for name in reports[-1].boot_services if UNIT.fullmatch(name)]
        return cls(
            order_id=order_id,
            text=" ".join(verdict.headlines()),
            probes=(probes if lost else units)[:MAX_PROBES],
            is_visible=not lost or (bool(probes) and _UNSEEN.isdisjoint(change.how for change in lost)),
            excused=[probe.name for probe in reports[-1].probes if probe.stage == "before" and not probe.healthy],
        )


def _probe(change: ServiceChange) -> dict[str, Any] | None:
    if change.kind in {"service", "timer"} and UNIT.fullmatch(change.name):
        return {"kind": "unit", "unit": change.name}
    port = change.name.removeprefix("tcp/")
    return {"kind": "tcp", "port": int(port)} if change.kind == "port" and port.isdecimal() else None
