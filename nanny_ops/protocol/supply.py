"""The supply catalog: shapes and prices of nodes, guests, storage and models."""

from dataclasses import dataclass, field
from typing import Annotated, Any

from annotated_types import MaxLen, MinLen


@dataclass(frozen=True, kw_only=True)
class SupplyRequest:
    """An option of the catalog. ``pricing`` needs ``hourly_rate`` and ``currency``; both objects are kept as sent."""

    name: Annotated[str, MinLen(1), MaxLen(255)]
    type: Annotated[str, MinLen(1), MaxLen(64)]
    specifications: dict[str, Any] = field(default_factory=dict)
    pricing: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class SupplyOption:
    """A stored option of the catalog."""

    id: int
    name: str
    type: str
    specifications: dict[str, Any]
    pricing: dict[str, Any]
