"""Client methods for schedules; a ``key`` is an ID or a name."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import schedule as wire
else:
    wire = LazyModule("nanny_ops.protocol.schedule")


class ScheduleCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for schedules."""

    def add_schedule(self, schedule: Mapping[str, Any], *, dry: bool = False) -> wire.Schedule:
        """Create a schedule, or with ``dry`` only check it. Raises NotFound, ValidationFailed, Conflict.

        The fields are those of ScheduleRequest; ``time`` may stand for the window, and ``careful`` for the defaults.
        """
        return self._schedule("POST", "", schedule, dry=dry)

    def replace_schedule(self, key: str, schedule: Mapping[str, Any], *, dry: bool = False) -> wire.Schedule:
        """Replace the whole definition of a schedule. Raises NotFound, ValidationFailed, Conflict."""
        return self._schedule("PUT", f"/{segment(key)}", schedule, dry=dry)

    def schedules(self, limit: int = PAGE) -> list[wire.Schedule]:
        """List schedules by name."""
        return [self._record(wire.Schedule, row) for row in self._every("/api/schedules", {}, limit)]

    def schedule(self, key: str) -> wire.Schedule:
        """Show a schedule. Raises NotFound."""
        return self._record(wire.Schedule, self._object("GET", f"/api/schedules/{segment(key)}"))

    def preview_schedule(self, key: str) -> wire.Schedule:
        """Show a schedule with ``preview``, its next run in plain words. Raises NotFound."""
        answer = self._send("GET", f"/api/schedules/{segment(key)}", query={"preview": "true"}, repeatable=True)
        return self._record(wire.Schedule, self._json(answer))

    def remove_schedule(self, key: str) -> None:
        """Delete a schedule and abort its unfinished work. Raises NotFound."""
        self._send("DELETE", f"/api/schedules/{segment(key)}")

    def pause_schedule(self, key: str, until: str = "") -> wire.Schedule:
        """Pause a schedule until a time, or until it is resumed."""
        return self._schedule("POST", f"/{segment(key)}/pause", {"until": until})

    def resume_schedule(self, key: str) -> wire.Schedule:
        """End a pause and undo a skip."""
        return self._schedule("POST", f"/{segment(key)}/resume", {})

    def skip_schedule(self, key: str) -> wire.Schedule:
        """Leave out the next occurrence. Raises Conflict if there is none."""
        return self._schedule("POST", f"/{segment(key)}/skip", {})

    def run_schedule(self, key: str, **request: Any) -> wire.Schedule:
        """Open a window now; fields as in ScheduleRunRequest. Raises Conflict if nothing can start."""
        return self._schedule("POST", f"/{segment(key)}/run", request)

    def schedule_runs(self, key: str, limit: int = PAGE) -> list[wire.ScheduleRun]:
        """List the runs of a schedule, newest first."""
        rows = self._every(f"/api/schedules/{segment(key)}/runs", {}, limit)
        return [self._record(wire.ScheduleRun, row) for row in rows]

    def schedule_calendar(self, month: str = "", time_zone: str = "", key: str = "") -> wire.ScheduleCalendar:
        """Show a month, written as ``2027-01``, of all schedules or of one."""
        query = {"month": month, "time_zone": time_zone, "schedule": key}
        answer = self._send("GET", "/api/schedules/calendar", query=query, repeatable=True)
        return self._record(wire.ScheduleCalendar, self._json(answer))

    def schedule_feed(self, key: str = "") -> bytes:
        """Return the iCalendar file of all schedules or of one."""
        return self._send("GET", "/api/schedules/calendar.ics", query={"schedule": key}, repeatable=True).content

    def _schedule(self, method: str, path: str, body: Mapping[str, Any], *, dry: bool = False) -> wire.Schedule:
        answer = self._send(method, f"/api/schedules{path}", body=dict(body), query={"dry": "true"} if dry else {})
        return self._record(wire.Schedule, self._json(answer))
