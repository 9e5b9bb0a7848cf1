"""Client methods for releases of the agent and updates to them."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import release as wire_release
    from nanny_ops.protocol import update as wire_update
else:
    wire_release = LazyModule("nanny_ops.protocol.release")
    wire_update = LazyModule("nanny_ops.protocol.update")

T = TypeVar("T")


class UpdateCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for the agents' own versions."""

    def add_release(self, archive: Path) -> wire_release.Release:
        """Add a release, or return the existing one. Raises ValidationFailed, Forbidden, TooLarge."""
        with archive.open("rb") as file:
            return self._record(wire_release.Release, self._json(self._send("POST", "/api/releases", content=file)))

    def releases(self, limit: int) -> list[wire_release.Release]:
        """List releases, newest first."""
        return [self._record(wire_release.Release, row) for row in self._every("/api/releases", {}, limit)]

    def release(self, release_id: str) -> wire_release.Release:
        """Show one release. Raises NotFound."""
        return self._fetch_record(wire_release.Release, "GET", f"/api/releases/{segment(release_id)}")

    def sign_release(self, release_id: str, key_id: str, signature: str) -> list[str]:
        """Add a signature and return the names of all keys that have signed. Raises NotFound, ValidationFailed."""
        body = {"key_id": key_id, "signature": signature}
        path = f"/api/releases/{segment(release_id)}/signatures"
        signed = self._fields(self._send("POST", path, body=body, repeatable=True), "signatures")
        return [signature["key_id"] for signature in signed["signatures"]]

    def place_update(self, order: Mapping[str, Any]) -> wire_update.Update:
        """Order an update; fields as in UpdateRequest. Raises ValidationFailed, Forbidden, NotFound, Conflict."""
        return self._record(wire_update.Update, self._json(self._send("POST", "/api/updates", body=dict(order))))

    def updates(self, limit: int, **filters: str) -> list[wire_update.Update]:
        """List updates, newest first; filters are agent_id, status and outcome."""
        return [self._record(wire_update.Update, row) for row in self._every("/api/updates", filters, limit)]

    def update(self, update_id: str) -> wire_update.Update:
        """Show an update. Raises NotFound."""
        return self._fetch_record(wire_update.Update, "GET", f"/api/updates/{segment(update_id)}")

    def cancel_update(self, update_id: str) -> wire_update.Update:
        """Cancel an update. Raises NotFound, Forbidden, Conflict when it has begun or ended."""
        return self._fetch_record(wire_update.Update, "POST", f"/api/updates/{segment(update_id)}/cancel")

    def _fetch_record(self, kind: type[T], method: str, path: str) -> T:
        return self._record(kind, self._json(self._send(method, path, repeatable=True)))
