"""Track which objects the control plane has received, so that unchanged ones are not sent again."""

from collections.abc import Mapping
from typing import Any

import msgspec

#: Fields that change constantly and are sent with the usage anyway.
_VOLATILE = {"uptime"}


class Delta:
    """Hashes of the objects that were received, and of those in the current report."""

    def __init__(self) -> None:
        """Start without any received object."""
        self._serial = 0
        self._arrived: dict[str, int] = {}
        self._sent: dict[str, int] = {}

    def begin(self, acknowledged: int) -> None:
        """Start a report; ``acknowledged`` is the serial of the last received one, 0 to send all objects."""
        if acknowledged == 0:
            self._arrived = {}
        elif acknowledged == self._serial:
            self._arrived = self._sent
        self._serial, self._sent = self._serial + 1, {}

    @property
    def serial(self) -> int:
        """Return the serial of the current report."""
        return self._serial

    def changed(self, key: str, body: Mapping[str, Any]) -> bool:
        """Add an object to this report and return whether it must be sent."""
        rested = {name: value for name, value in body.items() if name not in _VOLATILE}
        self._sent[key] = hash(msgspec.json.encode(rested))
        return self._arrived.get(key) != self._sent[key]
