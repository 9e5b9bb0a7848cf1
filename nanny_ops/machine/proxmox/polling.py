"""Root's access to the API for a job that polls a guest, which must not start ``pvesh`` for each look."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import GuestAgentError, GuestStopped, MachineError
from nanny_ops.machine.proxmox.task import Api

#: The calls that are repeated. They change nothing, and a token gets the same answer as root, or none.
_POLLS = ("/status/current", "/agent/ping")


@dataclass(frozen=True)
class PollingApi:
    """Polls with the token of jobs; root makes all other calls, and those polls that the token cannot."""

    root: Api
    token: Api

    def get(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``GET /path``."""
        return self._call(path, lambda api: api.get(path, **parameters))

    def post(self, path: str, /, **parameters: Any) -> Any:
        """Send ``POST /path``."""
        return self._call(path, lambda api: api.post(path, **parameters))

    def put(self, path: str, /, **parameters: Any) -> Any:
        """Send ``PUT /path``."""
        return self.root.put(path, **parameters)

    def delete(self, path: str, /, **parameters: Any) -> Any:
        """Send ``DELETE /path``."""
        return self.root.delete(path, **parameters)

    def _call(self, path: str, call: Callable[[Api], Any]) -> Any:
        if not path.endswith(_POLLS):
            return call(self.root)
        try:
            return call(self.token)
        except (GuestAgentError, GuestStopped):  # that is the answer
            raise
        except MachineError:
            return call(self.root)
