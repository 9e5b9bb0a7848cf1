"""The reason with which an admin has a guest interrupted outside its maintenance window."""

from typing import Annotated

from annotated_types import MaxLen

#: Empty for an ordinary request. The audit log records it.
Emergency = Annotated[str, MaxLen(255)]
