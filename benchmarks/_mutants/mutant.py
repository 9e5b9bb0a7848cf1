"""The record of a mutant, which mutmut's environment writes and that of the tests reads."""

from dataclasses import dataclass
from enum import StrEnum


class Kind(StrEnum):
    """The ways in which the source is changed."""

    CONDITION = "a condition is fixed"
    CHECK = "a check is not called"
    OPERATOR = "an operator is changed"


@dataclass(frozen=True, kw_only=True)
class Mutant:
    """One expression of a function, and its replacement."""

    kind: str
    #: Below ``nanny_ops``.
    path: str
    function: str
    line: int
    #: The expression's place in the file, in characters.
    start: int
    end: int
    replacement: str
    #: The truth that the replacement always has. Only a test that gives the expression the other one can notice it.
    #: A check is true when it raises an exception.
    fixed: bool | None
    #: The change in words that stay the same when its line moves.
    change: str

    @property
    def name(self) -> str:
        """Return the name under which ``equivalent.toml`` lists it."""
        return f"{self.function}: {self.change}"

    @property
    def site(self) -> str:
        """Return a key for the expression, which several mutants may share."""
        return f"{self.path}:{self.start}:{self.end}"
