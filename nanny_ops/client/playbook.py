"""Client methods for playbooks and their runs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import play_report as wire_report
    from nanny_ops.protocol import playbook_run as wire_run
else:
    wire_report = LazyModule("nanny_ops.protocol.play_report")
    wire_run = LazyModule("nanny_ops.protocol.playbook_run")

#: Events per request.
EVENTS = 500


class PlaybookCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for playbooks."""

    def playbooks(self, limit: int) -> list[dict[str, Any]]:
        """List the playbooks that may be run. Raises Unavailable where Ansible is not installed."""
        return list(self._every("/api/playbooks", {}, limit))

    def playbook(self, name: str) -> dict[str, Any]:
        """Show a playbook with its parameters. Raises NotFound."""
        return self._object("GET", f"/api/playbooks/{segment(name)}", "options")

    def run_playbook(self, order: Mapping[str, Any]) -> wire_run.PlaybookRun:
        """Order a run; fields as in PlaybookRunRequest. Raises ValidationFailed, Forbidden, NotFound, Conflict."""
        return self._record(
            wire_run.PlaybookRun, self._json(self._send("POST", "/api/playbook-runs", body=dict(order)))
        )

    def playbook_scope(self, order: Mapping[str, Any]) -> wire_run.PlaybookScope:
        """Return which hosts such a run would get. Raises as run_playbook."""
        answer = self._send("POST", "/api/playbook-runs/scope", body=dict(order), repeatable=True)
        return self._record(wire_run.PlaybookScope, self._json(answer))

    def playbook_runs(self, limit: int, **filters: str) -> list[wire_run.PlaybookRun]:
        """List runs, newest first; filters are playbook and status."""
        return [self._record(wire_run.PlaybookRun, row) for row in self._every("/api/playbook-runs", filters, limit)]

    def playbook_run(self, run_id: str) -> wire_run.PlaybookRun:
        """Show a run. Raises NotFound."""
        return self._record(
            wire_run.PlaybookRun,
            self._json(self._send("GET", f"/api/playbook-runs/{segment(run_id)}", repeatable=True)),
        )

    def cancel_playbook_run(self, run_id: str) -> wire_run.PlaybookRun:
        """Cancel a run. Raises NotFound, Forbidden, Conflict when it has ended."""
        return self._record(
            wire_run.PlaybookRun,
            self._json(self._send("POST", f"/api/playbook-runs/{segment(run_id)}/cancel", repeatable=True)),
        )

    def playbook_events(self, run_id: str, after: int = 0) -> list[dict[str, Any]]:
        """Return a run's next events after a ``seq``, oldest first; empty if there are no more."""
        query = {"after": str(after), "limit": str(EVENTS)}
        path = f"/api/playbook-runs/{segment(run_id)}/events"
        answer = self._send("GET", path, query=query, repeatable=True)
        body: list[dict[str, Any]] = self._fields(answer, "items")["items"]
        return body

    def playbook_output(self, run_id: str, offset: int = 0) -> bytes:
        """Return the next chunk of Ansible's output from a byte offset. Raises Forbidden, NotFound."""
        path = f"/api/playbook-runs/{segment(run_id)}/output"
        body: bytes = self._send("GET", path, query={"offset": str(offset)}, repeatable=True).content
        return body

    def play_reports(self, limit: int, **filters: str) -> list[dict[str, Any]]:
        """List results of plays that ran elsewhere, newest first; filters are playbook, outcome and check."""
        return list(self._every("/api/play-reports", filters, limit))

    def play_report(self, report_id: str) -> wire_report.PlayReportDetail:
        """Show one report with its hosts and tasks. Raises NotFound."""
        return self._record(
            wire_report.PlayReportDetail,
            self._json(self._send("GET", f"/api/play-reports/{segment(report_id)}", repeatable=True)),
        )
