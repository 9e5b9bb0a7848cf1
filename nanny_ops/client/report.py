"""Client methods for reports."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import report as wire
else:
    wire = LazyModule("nanny_ops.protocol.report")

PATH = "/api/reports"


class ReportCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for reports."""

    def reports(self, limit: int) -> list[wire.ReportSummary]:
        """List reports, newest first."""
        return [self._record(wire.ReportSummary, row) for row in self._every(PATH, {}, limit)]

    def report(self, report_id: str) -> wire.WorkReport:
        """Return the report of a schedule's run, a rollout or a node maintenance. Raises NotFound."""
        return self._record(wire.WorkReport, self._object("GET", f"{PATH}/{segment(report_id)}"))
