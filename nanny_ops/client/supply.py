"""Client methods for the supply catalog."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import supply as wire
else:
    wire = LazyModule("nanny_ops.protocol.supply")

PATH = "/api/supply-catalog"


class SupplyCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for the supply catalog."""

    def supply_options(self) -> list[wire.SupplyOption]:
        """List the first 1,000 options, the maximum of a team."""
        return self._records(wire.SupplyOption, PATH)

    def add_supply_option(self, option: Mapping[str, Any]) -> wire.SupplyOption:
        """Add an option; fields as in SupplyRequest."""
        return self._record(wire.SupplyOption, self._json(self._send("POST", PATH, body=dict(option))))

    def remove_supply_option(self, option_id: int) -> wire.SupplyOption:
        """Delete an option. Raises NotFound."""
        return self._record(wire.SupplyOption, self._json(self._send("DELETE", f"{PATH}/{option_id}")))
