"""The switch that stops all changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nanny_ops.client.call import Calls
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import pause as wire_pause
else:
    wire_pause = LazyModule("nanny_ops.protocol.pause")


class PauseCalls(Calls):
    """The pause of the caller's teams."""

    def pause_status(self) -> wire_pause.PauseStatus:
        """Return whether changes are paused, and the tasks in progress."""
        return self._record(wire_pause.PauseStatus, self._object("GET", "/api/pause"))

    def pause_changes(self, reason: str = "", until: str = "") -> wire_pause.PauseStatus:
        """Stop all changes. Raises Forbidden, ValidationFailed."""
        answer = self._send("PUT", "/api/pause", body={"reason": reason, "until": until}, repeatable=True)
        return self._record(wire_pause.PauseStatus, self._json(answer))

    def resume_changes(self) -> wire_pause.PauseStatus:
        """Allow changes again. Raises Forbidden."""
        return self._record(wire_pause.PauseStatus, self._json(self._send("DELETE", "/api/pause", repeatable=True)))
