"""Client methods for patch orders and package exceptions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, Literal

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import hold as wire_hold
    from nanny_ops.protocol import package_history as wire_history
    from nanny_ops.protocol import patch as wire_patch
else:
    wire_hold = LazyModule("nanny_ops.protocol.hold")
    wire_history = LazyModule("nanny_ops.protocol.package_history")
    wire_patch = LazyModule("nanny_ops.protocol.patch")


class PatchCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for patches."""

    def place_patch(self, order: Mapping[str, Any], *, key: str = "") -> wire_patch.PatchOperation:
        """Order a dry run or an apply; fields as in PatchRequest. With a ``key`` it is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/patches", body=dict(order), headers=headers, repeatable=bool(key))
        return self._record(wire_patch.PatchOperation, self._json(answer))

    def patches(self, limit: int = PAGE, **filters: str) -> list[wire_patch.PatchOperation]:
        """List orders, newest first; filters are agent_id, status, outcome, guest_id, vmid and mode."""
        return [self._record(wire_patch.PatchOperation, row) for row in self._every("/api/patches", filters, limit)]

    def package_history(self, limit: int = PAGE, **filters: str) -> list[wire_history.PackageHistoryRow]:
        """List package changes, newest first; filters are since, until, agent_id, guest_id, vmid and outcome."""
        rows = self._every("/api/package-history", filters, limit)
        return [self._record(wire_history.PackageHistoryRow, row) for row in rows]

    def package_history_export(self, **filters: str) -> Iterator[bytes]:
        """Yield those changes as CSV, oldest first, as they come. Raises Unreachable if the download ends early."""
        return self._download("/api/package-history/export", filters)

    def patch(self, operation_id: str) -> wire_patch.PatchOperation:
        """Show an order with its package list. Raises NotFound."""
        return self._record(wire_patch.PatchOperation, self._object("GET", f"/api/patches/{segment(operation_id)}"))

    def cancel_patch(self, operation_id: str) -> wire_patch.PatchOperation:
        """Cancel an order. Raises NotFound, Forbidden, Conflict when it has ended otherwise."""
        return self._record(
            wire_patch.PatchOperation, self._object("POST", f"/api/patches/{segment(operation_id)}/cancel")
        )

    def release_patch(self, operation_id: str) -> wire_patch.PatchOperation:
        """Release an ended order's target for other orders.

        Raises NotFound, Forbidden, Conflict when it has not ended.
        """
        return self._record(
            wire_patch.PatchOperation, self._object("POST", f"/api/patches/{segment(operation_id)}/release")
        )

    def add_exception(self, body: Mapping[str, Any]) -> wire_hold.PackageException:
        """Hold a package back; fields as in ExceptionRequest. Raises ValidationFailed, Forbidden, NotFound."""
        return self._record(
            wire_hold.PackageException, self._json(self._send("POST", "/api/package-exceptions", body=dict(body)))
        )

    def proposed_holds(self, limit: int = PAGE, **filters: str) -> list[wire_hold.ProposedHold]:
        """List the versions that were rolled back on one guest and are pending on others; the filter is suspects."""
        rows = self._every("/api/package-exceptions/proposals", filters, limit)
        return [self._record(wire_hold.ProposedHold, row) for row in rows]

    def exceptions(self, limit: int = PAGE, **filters: str) -> list[wire_hold.PackageException]:
        """List packages that are held back, newest first; the filter is active."""
        return [
            self._record(wire_hold.PackageException, row)
            for row in self._every("/api/package-exceptions", filters, limit)
        ]

    def exception(self, key: str) -> wire_hold.PackageException:
        """Show one exception. Raises NotFound."""
        return self._record(wire_hold.PackageException, self._object("GET", f"/api/package-exceptions/{segment(key)}"))

    def remove_exception(self, key: str) -> wire_hold.PackageException:
        """Remove an exception. Raises NotFound, Forbidden."""
        return self._record(
            wire_hold.PackageException, self._object("DELETE", f"/api/package-exceptions/{segment(key)}")
        )

    def release_suspect(self, key: str, target_id: str) -> wire_hold.PackageException:
        """Release a suspect for one guest or agent. Raises NotFound."""
        answer = self._send("DELETE", f"/api/package-exceptions/{segment(key)}/targets/{segment(target_id)}")
        return self._record(wire_hold.PackageException, self._json(answer))

    def output(self, operation_id: str, stream: Literal["stdout", "stderr"], offset: int = 0) -> bytes:
        """Return a script's output from a byte offset; while it runs, the output so far. Raises Forbidden."""
        path = f"/api/patches/{segment(operation_id)}/{stream}"
        return self._send("GET", path, query={"offset": str(offset)}, repeatable=True).content
