"""Forms: validation, and the input of a refused form when its page is shown again."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any, TypeVar

from pydantic import TypeAdapter, ValidationError
from starlette.datastructures import FormData

from nanny_ops.control.http.problem import from_error
from nanny_ops.errors import NannyError

T = TypeVar("T")


def parse(record: type[T], values: Mapping[str, Any]) -> T:
    """Build a record with the checks of the API. Raises ValidationFailed."""
    kind: type = record
    try:
        parsed: T = _adapter(kind).validate_python(values)
    except ValidationError as error:
        raise from_error(error) from None
    return parsed


@cache
def _adapter(record: type) -> TypeAdapter[Any]:
    return TypeAdapter(record)


@dataclass
class FormState:
    """What the macros of fields need while one page is rendered."""

    sent: FormData = field(default_factory=FormData)
    error: NannyError | None = None
    _is_refused: bool = False
    _sentence: str = ""
    _names: Counter[str] = field(default_factory=Counter)

    def begin(self, key: str) -> str:
        """Record which form is rendered from here on, and return its key."""
        self._is_refused = bool(key) and self.sent.get("_form") == key
        return key

    @property
    def needs_reason(self) -> bool:
        """Return whether this form was refused, and would be accepted as an emergency."""
        return self._is_refused and self.error is not None and bool(self.error.details.get("may_override"))

    def id_of(self, name: str) -> str:
        """Return a new element id for a field."""
        self._names[name] += 1
        return f"field-{name}-{self._names[name]}"

    def value_of(self, name: str, default: object) -> object:
        """Return what was typed into a field, else the default."""
        return self.sent.get(name, default) if self._is_refused else default

    def is_checked(self, name: str, value: object, default: bool) -> bool:
        """Return whether a checkbox was ticked, else the default."""
        return str(value) in self.sent.getlist(name) if self._is_refused else default

    def error_of(self, name: str, label: str) -> str:
        """Return the message if it is about this field."""
        if not self._is_refused or self.error is None:
            return ""
        path, problem = self.error.field, self.error.problem
        if name not in (path, *path.split(".")):
            return ""
        self._sentence = self._sentence or (f"{label}: {problem}" if problem != self.error.message else "")
        return problem[:500]

    def sentence(self) -> str:
        """Return the message, with the label of its field in place of the name once that is rendered."""
        return self._sentence or (self.error.message if self.error else "")
