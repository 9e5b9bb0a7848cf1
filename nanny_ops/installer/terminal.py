"""What the installer says and asks."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TypeVar

from nanny_ops.errors import SettingsError

T = TypeVar("T")


@dataclass(frozen=True)
class Terminal:
    """The person who installs; without ``asks`` each question gets its default."""

    asks: bool
    read: Callable[[str], str] = input

    def say(self, text: str = "") -> None:
        """Print a line at once."""
        print(harmless(text), flush=True)

    def warn(self, *warnings: str) -> None:
        """Print each warning as a line."""
        for warning in warnings:
            self.say(f"Warning: {warning}")

    def table(self, rows: Mapping[str, str]) -> None:
        """Print names and values in two columns, between empty lines."""
        width = max(map(len, rows)) + 2
        self.say("\n" + "".join(f"  {name:<{width}}{value}\n" for name, value in rows.items()))

    def ask(self, question: str, default: str, check: Callable[[str], T], option: str) -> T:
        """Ask until ``check`` accepts the answer, and return what it makes of it.

        Raises SettingsError, naming ``option``, if there is neither an answer nor a default.
        """
        if not self.asks:
            if not default:
                raise SettingsError(f"{question}: give {option}. Nothing was changed.")
            return check(default)
        while True:
            try:
                answer = self.read(f"{question}{f' [{default}]' if default else ''}: ")
            except EOFError:
                raise SettingsError(f"There is no answer; give {option}. Nothing was changed.") from None
            try:
                return check(answer.strip() or default)
            except SettingsError as error:
                self.say(error.message)


def harmless(text: str) -> str:
    """Replace what could steer a terminal; a text may quote the container, or a guest's name."""
    return "".join(
        one if one.isprintable() or one == "\n" else "\N{REPLACEMENT CHARACTER}" for one in text.expandtabs()
    )


def yes_or_no(answer: str) -> bool:
    """Return whether an answer is yes. Raises SettingsError for one that is neither."""
    if answer.lower() not in ("y", "yes", "n", "no"):
        raise SettingsError("Answer yes or no.")
    return answer.lower().startswith("y")
