"""What a request would lose, and the way back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import loss as wire_loss
else:
    wire_loss = LazyModule("nanny_ops.protocol.loss")


class LossCalls(Calls):
    """Losses and saved copies."""

    def losses(self, request: wire_loss.LossRequest) -> wire_loss.Losses:
        """Return what a request would lose, without performing it."""
        return self._record(wire_loss.Losses, self._json(self._send("POST", "/api/losses", body=vars(request))))

    def saved_copies(self, limit: int) -> list[wire_loss.SavedCopy]:
        """Return the copies that can be restored, newest first."""
        return [self._record(wire_loss.SavedCopy, row) for row in self._every("/api/saved-copies", {}, limit)]

    def restore_copy(self, key: str) -> wire_loss.SavedCopy:
        """Bring an object back as it was. Raises NotFound, Forbidden, Conflict."""
        answer = self._send("POST", f"/api/saved-copies/{segment(key)}/restore")
        return self._record(wire_loss.SavedCopy, self._json(answer))
