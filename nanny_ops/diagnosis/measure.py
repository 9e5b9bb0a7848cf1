"""Probes and their measures: records whose fields have types and units."""

import functools
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from nanny_ops.diagnosis.survey import Survey
from nanny_ops.protocol.diagnosis import TargetType
from nanny_ops.protocol.text.redaction import masked

Bytes = Annotated[int, "bytes"]
#: A fraction, where 1 is 100%.
Share = Annotated[float, "share"]
Seconds = Annotated[float, "seconds"]
Value = bool | int | float | str | None
#: A measure as rules see it; a field is None where its value is unknown.
Values = dict[str, Value]

ALL_TARGETS: tuple[TargetType, ...] = ("node", "container", "vm")
MAX_TEXT = 240
_KINDS = {bool: "boolean", int: "number", float: "number", str: "text"}
#: A field, a noun that it counts, and a verb that agrees with that; templates are written in the plural.
_COUNTED = re.compile(
    r"\{(\w+)\}((?: (?!of |and )[a-z]+){0,2}?) (attempts|connections|copies|cores|descriptors|devices|entries|errors|"
    r"faults|files|kernels|nodes|pages|periods|processes|programs|queries|releases|rows|runs|scans|sessions|times)\b"
    r"( (?:are|were|wait)\b)?"
)
_VERBS = {" are": " is", " were": " was", " wait": " waits", None: ""}


@dataclass(frozen=True)
class Probe:
    """A function that yields measures of type ``record``; ``subject`` is its name in answers."""

    name: str
    subject: str
    record: type
    read: Callable[[Survey], Iterator[Any]]
    targets: tuple[TargetType, ...] = ALL_TARGETS
    #: Template that describes a measure when no rule matches.
    normal: str = ""
    #: The text to report if there is no measure; empty if the subject then does not exist on the machine.
    absent: str = ""
    #: Subjects from which it takes its measures; unless they were read completely, it calls nothing normal.
    relies_on: tuple[str, ...] = ()
    #: Whether a measure shows neither a fault nor health; unless a rule matches, it is listed as not checked.
    is_inconclusive: Callable[[Values], bool] = lambda _: False
    #: Whether a measure shows a failure. Its subject is then not called normal, even if no rule makes it a cause.
    is_failure: Callable[[Values], bool] = lambda _: False

    @functools.cached_property
    def fields(self) -> dict[str, str]:
        """Return the kind of each field: boolean, text, number, bytes, share or seconds."""
        return {name: _kind(hint) for name, hint in get_type_hints(self.record, include_extras=True).items()}

    def render(self, template: str, values: Values) -> str:
        """Replace each ``{field}`` of a template by its value with its unit."""
        template = _COUNTED.sub(lambda found: _singular(found) if values.get(found[1]) == 1 else found[0], template)
        return template.format_map({name: format_value(values.get(name), kind) for name, kind in self.fields.items()})


def _singular(found: re.Match[str]) -> str:
    noun = re.sub(r"(?<=ss)es$|s$", "", re.sub(r"ies$", "y", found[3]))
    return f"{{{found[1]}}}{found[2]} {noun}{_VERBS[found[4]]}"


def _kind(hint: Any) -> str:
    if get_origin(hint) is Annotated:
        return str(get_args(hint)[1])
    return _KINDS.get(hint) or _kind(get_args(hint)[0])


def printable(text: str) -> str:
    """Return a machine's text as one short line without secrets and control characters."""
    text = masked(text[: 4 * MAX_TEXT].encode(errors="replace")).decode(errors="replace")
    text = "".join(letter if letter.isprintable() else "?" for letter in " ".join(text.split()))
    return text if len(text) <= MAX_TEXT else text[: MAX_TEXT - 3] + "..."


def format_value(value: Value, kind: str) -> str:
    """Return a value as it appears in an answer."""
    if value is None or isinstance(value, str):
        return value or "(unknown)"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if kind == "share":
        return f"{value:.0%}"
    if kind == "bytes":
        return _scaled(value, {"TiB": 2**40, "GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "B": 1})
    if kind == "seconds":
        return _scaled(value, {"d": 86400, "h": 3600, "min": 60, "s": 1, "ms": 0.001})
    return f"{round(value, 2):g}" if abs(value) < 1 else f"{value:.1f}".removesuffix(".0")


def _scaled(value: float, units: dict[str, float]) -> str:
    unit = next((unit for unit, size in units.items() if abs(value) >= size), list(units)[-1])
    return f"{format_value(value / units[unit], 'number')} {unit}"


def ratio(part: float, whole: float) -> float:
    """Divide to four decimal places; 0 if the divisor is 0."""
    return round(part / whole, 4) if whole > 0 else 0.0
