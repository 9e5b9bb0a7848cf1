"""Client methods for Proxmox VE, pending updates, events and the audit log."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.client.response import decode_list

if TYPE_CHECKING:
    from nanny_ops.protocol import exclusion as wire_exclusion
    from nanny_ops.protocol import installed as wire_installed
    from nanny_ops.protocol import overview as wire
    from nanny_ops.protocol.views import image as wire_image
else:
    wire_image = LazyModule("nanny_ops.protocol.views.image")
    wire = LazyModule("nanny_ops.protocol.overview")
    wire_exclusion = LazyModule("nanny_ops.protocol.exclusion")
    wire_installed = LazyModule("nanny_ops.protocol.installed")

InventoryNoun = Literal["clusters", "nodes", "guests", "storages", "tasks"]


class FleetCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for the fleet."""

    def overview(self) -> wire.FleetOverview:
        """Show what needs attention, the fleet in numbers, and the next runs of schedules."""
        return self._record(wire.FleetOverview, self._json(self._send("GET", "/api/overview", repeatable=True)))

    def mark_seen(self, name: str) -> wire.Attention:
        """Hide the overview's item of a guest or host until its next failure. Raises NotFound, Conflict, Forbidden."""
        return self._record(wire.Attention, self._json(self._send("PUT", f"/api/overview/seen/{segment(name)}")))

    def upkeep(self, limit: int = PAGE, **filters: str) -> list[dict[str, Any]]:
        """List the patch status of hosts and guests; filters are state, support, security and restart."""
        return list(self._every("/api/upkeep", filters, limit))

    def images(self, limit: int = PAGE, *, guest_id: str = "", state: str = "") -> list[wire_image.ImageRow]:
        """List the container images of all guests or of one, those with updates first. Raises NotFound."""
        rows = self._every("/api/images", {"guest_id": guest_id, "state": state}, limit)
        return [self._record(wire_image.ImageRow, row) for row in rows]

    def switch_image_checks(self, *, on: bool) -> None:
        """Switch the asking of registries on or off. Raises Forbidden, and Conflict if the configuration decides."""
        decode_list(self._send("PATCH", "/api/settings", body={"image_checks": "on" if on else "off"}, repeatable=True))

    def installed_packages(self, name: str, limit: int = PAGE, version: str = "") -> wire_installed.InstalledSearch:
        """Find where a package is installed, by its name, its source or a pattern. Raises ValidationFailed."""
        items: list[Any] = []
        while True:
            query = {
                "name": name,
                "version": version,
                "offset": str(len(items)),
                "limit": str(min(PAGE, limit - len(items))),
            }
            answer = self._send("GET", "/api/packages/installed", query=query, repeatable=True)
            page = self._fields(answer, "items", "total")
            items += page["items"]
            if not page["items"] or len(items) >= min(limit, page["total"]):
                return self._record(
                    wire_installed.InstalledSearch, page | {"items": items, "limit": limit, "offset": 0}
                )

    def listed_packages(self, name: str, limit: int = PAGE) -> list[dict[str, Any]]:
        """Find where the last checks and patches have listed a package, as pending or as upgraded."""
        return list(self._every("/api/packages", {"name": name}, limit))

    def inventory(self, noun: InventoryNoun, limit: int = PAGE, **filters: str) -> list[dict[str, Any]]:
        """List what agents have reported of Proxmox VE; filters as in the API, empty ones are ignored."""
        return list(self._every(f"/api/proxmox/{noun}", filters, limit))

    def inventory_item(self, noun: InventoryNoun, key: str) -> dict[str, Any]:
        """Show one inventory item with everything reported about it. Raises NotFound."""
        return self._object("GET", f"/api/proxmox/{noun}/{segment(key)}", "id")

    def exclude_guest(self, guest_id: str, reason: str = "", expires_at: str = "") -> wire_exclusion.GuestExclusion:
        """Leave a guest alone, until a time in ISO 8601 or for good. Raises NotFound, Forbidden, ValidationFailed."""
        body = {"reason": reason, "expires_at": expires_at}
        answer = self._send("PUT", f"/api/proxmox/guests/{segment(guest_id)}/exclusion", body=body, repeatable=True)
        return self._record(wire_exclusion.GuestExclusion, self._json(answer))

    def include_guest(self, guest_id: str) -> wire_exclusion.GuestExclusion:
        """End the exclusion of a guest; its tag no-patch still counts. Raises NotFound, Forbidden."""
        answer = self._send("DELETE", f"/api/proxmox/guests/{segment(guest_id)}/exclusion", repeatable=True)
        return self._record(wire_exclusion.GuestExclusion, self._json(answer))

    def usage_history(
        self, noun: InventoryNoun, key: str, resolution: str = "", since: str = "", until: str = ""
    ) -> dict[str, Any]:
        """Return what a node, guest or storage used, oldest first. Raises NotFound, ValidationFailed."""
        requested = {"resolution": resolution, "since": since, "until": until}
        query = {name: value for name, value in requested.items() if value}
        path = f"/api/proxmox/{noun}/{segment(key)}/history"
        return self._fields(self._send("GET", path, query=query, repeatable=True), "points")

    def fleet_events(self, limit: int = PAGE, **filters: str) -> list[dict[str, Any]]:
        """List what has happened in the fleet, newest first; filters are kind, about, guest_id and after (a seq)."""
        return list(self._every("/api/proxmox/events", filters, limit))

    def audit(self, limit: int = PAGE, **filters: str) -> list[dict[str, Any]]:
        """List who did what, newest first; filters are action, actor, object, since and until. Raises Forbidden."""
        return list(self._every("/api/audit", filters, limit))

    def audit_export(self) -> Iterator[bytes]:
        """Yield every entry with its hashes as lines of JSON, oldest first, as they come. Raises Forbidden."""
        return self._download("/api/audit/export", {})
