"""The states of a target's updates and support. They are apart from its row, whose records take long to load."""

from typing import Literal

#: ``unknown``: not checked recently, not completely, or only by an agent that is revoked or offline.
UpdateState = Literal["up_to_date", "pending", "unknown"]
Support = Literal["supported", "ending", "ended", "rolling", "unknown"]
