"""Forms: validation, and the input of a refused form when its page is shown again."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pydantic import ValidationError
from starlette.datastructures import FormData

from nanny_ops.control.http.problem import from_validation
from nanny_ops.control.http.request_body import validator
from nanny_ops.control.orders import order_kind
from nanny_ops.errors import BadRequest, NannyError
from nanny_ops.protocol.action import Advice

T = TypeVar("T")
#: What to enter instead, by the type of pydantic's error; its own sentences are written for programmers.
PROBLEMS = {
    "missing": "enter a value.",
    "string_too_short": "enter {min_length} or more characters.",
    "string_too_long": "enter at most {max_length} characters.",
    "too_short": "give {min_length} or more.",
    "too_long": "give at most {max_length}.",
    "string_pattern_mismatch": "the format is not valid; check the value for spaces and special characters.",
    "greater_than": "enter a number above {gt}.",
    "greater_than_equal": "enter {ge} or more.",
    "less_than": "enter a number below {lt}.",
    "less_than_equal": "enter at most {le}.",
    "int_parsing": "enter a whole number.",
    "int_from_float": "enter a whole number.",
    "float_parsing": "enter a number.",
    "finite_number": "enter a number.",
    "time_parsing": "enter a time such as 02:00.",
    "bool_parsing": "give true or false.",
}


def parse(record: type[T], values: Mapping[str, Any]) -> T:
    """Build a record with the checks and the default safeguards of the API. Raises ValidationFailed."""
    kind = order_kind.of_request(record)
    try:
        return validator(record).validate_python(kind.with_safeguards(dict(values)) if kind else values)
    except ValidationError as error:
        raise refusal(error.errors()) from None


def refusal(errors: Iterable[Mapping[str, Any]]) -> BadRequest:
    """Return pydantic's errors as one that says what to enter."""
    return from_validation([{**item, "msg": _problem(item)} for item in errors])


def _problem(item: Mapping[str, Any]) -> str:
    if item["type"] in PROBLEMS:
        return PROBLEMS[item["type"]].format_map(item.get("ctx", {}))
    return str(item["ctx"]["error"] if item["type"] == "value_error" else item["msg"])


@dataclass
class FormState:
    """What the macros of fields need while one page is rendered."""

    sent: FormData = field(default_factory=FormData)
    error: NannyError | None = None
    #: Whether ``sent`` is the query of a filter, whose fields are those outside all forms that are posted.
    is_filter: bool = False
    _key: str = ""
    _label: str = ""
    _names: Counter[str] = field(default_factory=Counter)

    def begin(self, key: str) -> str:
        """Record which form is rendered from here on, and return its key."""
        self._key = key
        return key

    @property
    def _is_refused(self) -> bool:
        return self.sent.get("_form") == self._key if self._key else self.is_filter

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

    def error_of(self, name: str, label: str) -> Advice:
        """Return the message if it is about this field."""
        if not self._is_refused or self.error is None:
            return Advice()
        path = self.error.field
        if name not in (path, *path.split(".")):
            return Advice()
        self._label = self._label or label
        return Advice.of_error(self.error, self.error.message.removeprefix(f"{path}: ")[:500])

    def sentence(self) -> Advice:
        """Return the message, with the label of its field in place of the name once that is rendered."""
        return sentence_of(self.error, self._label) if self.error else Advice()


def sentence_of(error: NannyError, label: str = "") -> Advice:
    """Return the message of an error for a page: with a label, or else words, in place of the path of its field."""
    problem = error.message.removeprefix(f"{error.field}: ")
    if problem == error.message:
        return Advice.of_error(error, problem)
    name = next((part for part in reversed(error.field.split(".")) if not part.isdigit()), "value")
    label = label or name.removesuffix("_id").replace("_", " ").capitalize()
    return Advice.of_error(error, f"{label}: {problem}")
