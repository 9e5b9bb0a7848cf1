"""Client methods for windows; a ``key`` is an ID or a name."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import window as wire
else:
    wire = LazyModule("nanny_ops.protocol.window")


class WindowCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for windows."""

    def add_window(self, window: Mapping[str, Any]) -> wire.Window:
        """Create a window; fields as in WindowRequest. Raises ValidationFailed, Conflict."""
        return self._record(wire.Window, self._json(self._send("POST", "/api/windows", body=dict(window))))

    def replace_window(self, key: str, window: Mapping[str, Any]) -> wire.Window:
        """Replace the whole definition of a window. Raises NotFound, ValidationFailed, Conflict."""
        answer = self._send("PUT", f"/api/windows/{segment(key)}", body=dict(window), repeatable=True)
        return self._record(wire.Window, self._json(answer))

    def windows(self, limit: int = PAGE) -> list[wire.Window]:
        """List windows by name."""
        return [self._record(wire.Window, row) for row in self._every("/api/windows", {}, limit)]

    def window(self, key: str) -> wire.Window:
        """Show a window. Raises NotFound."""
        return self._record(wire.Window, self._object("GET", f"/api/windows/{segment(key)}"))

    def preview_window(self, window: str | Mapping[str, Any], count: int = 10) -> wire.WindowPreview:
        """Show the next occurrences of a stored window, or of a definition. Raises NotFound, ValidationFailed."""
        query = {"count": str(count)}
        if isinstance(window, str):
            answer = self._send("GET", f"/api/windows/{segment(window)}/preview", query=query, repeatable=True)
        else:
            answer = self._send("POST", "/api/windows/preview", body=dict(window), query=query, repeatable=True)
        return self._record(wire.WindowPreview, self._json(answer))

    def remove_window(self, key: str) -> None:
        """Delete a window. Raises NotFound, and Conflict while a schedule uses it."""
        self._send("DELETE", f"/api/windows/{segment(key)}")
