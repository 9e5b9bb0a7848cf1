"""What all parts of nanny-ops need to know of an option. It stands beside the option's field, in ``Annotated``."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

#: The lines of a schedule's description to which a flag can add words.
Line = Literal["updates", "after a failure"]


@dataclass(frozen=True, kw_only=True)
class Option:
    """The declaration of an option; all but ``help`` is only for a flag that is off by default."""

    #: The flag without which it has no effect, and is therefore not named.
    only_with: str = ""
    #: The line of a schedule's description that names it, and its words there. Otherwise it gets a line of its own.
    words: tuple[Line, str] | None = None
    #: With a help text it becomes ``--name/--no-name`` of ``patch`` and ``schedule``.
    help: str = ""

    def matters(self, policy: Mapping[str, object]) -> bool:
        """Return whether it would have an effect among these options."""
        return not self.only_with or bool(policy[self.only_with])
