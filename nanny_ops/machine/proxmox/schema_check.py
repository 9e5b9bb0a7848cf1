"""Check data against its record before it is sent, since the control plane rejects reports with an invalid field."""

import types
from collections.abc import Callable, Mapping, Sequence
from dataclasses import MISSING, fields, is_dataclass
from functools import cache, reduce
from math import inf, isfinite
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

Body = dict[str, Any]
Validator = Callable[[Any], bool]


def conform(record: type, body: Mapping[str, Any]) -> tuple[Body | None, list[str]]:
    """Remove invalid fields from the data of a record and return both the data and their names.

    The data is None if a required field is invalid. Fields that the record does not have are kept.
    """
    known = _fields(record)
    invalid = [name for name, value in body.items() if name in known and not known[name][0](value)]
    if any(known[name][1] for name in invalid):
        return None, invalid
    return {name: value for name, value in body.items() if name not in invalid} if invalid else dict(body), invalid


@cache
def _fields(record: type) -> dict[str, tuple[Validator, bool]]:
    """Return for each field its check and whether it is required."""
    hints = get_type_hints(record, include_extras=True)
    return {
        field.name: (_check(hints[field.name]), field.default is MISSING and field.default_factory is MISSING)
        for field in fields(record)
    }


def _check(kind: Any) -> Validator:
    origin, inner = get_origin(kind), get_args(kind)
    if origin is Annotated:
        return _bounded(inner[0], inner[1:])
    if origin in (Union, types.UnionType):
        fits = reduce(_either, (_check(item) for item in inner if item is not types.NoneType))
        return (lambda value: value is None or fits(value)) if types.NoneType in inner else fits
    if origin is Literal:
        return lambda value: value in inner
    if origin is list:
        each = _check(inner[0])
        return lambda value: isinstance(value, list) and all(map(each, value))
    if origin is dict:
        key, item = map(_check, inner)
        return lambda value: isinstance(value, dict) and all(key(k) and item(v) for k, v in value.items())
    return _plain(kind)


def _bounded(kind: Any, limits: Sequence[Any]) -> Validator:
    """Check a type and all of its limits in one function: a call for each costs more than the checks."""
    fits = _check(kind)
    least = max((getattr(limit, "ge", getattr(limit, "min_length", -inf)) for limit in limits), default=-inf)
    most = min((getattr(limit, "le", getattr(limit, "max_length", inf)) for limit in limits), default=inf)
    if (least, most) == (-inf, inf):
        return fits
    if kind is int:
        return lambda value: isinstance(value, int) and least <= value <= most
    if kind is float:
        return lambda value: fits(value) and least <= value <= most
    return lambda value: fits(value) and least <= len(value) <= most


def _either(first: Validator, second: Validator) -> Validator:
    return lambda value: first(value) or second(value)


def _plain(kind: Any) -> Validator:
    if kind is float:
        return lambda value: isinstance(value, (int, float)) and isfinite(value)
    if kind is str:
        return lambda value: isinstance(value, str) and "\0" not in value
    if is_dataclass(kind):
        return lambda value: isinstance(value, Mapping) and _is_valid_record(kind, value)
    return lambda value: isinstance(value, kind)


def _is_valid_record(record: Any, value: Mapping[str, Any]) -> bool:
    needed = {name for name, (_, must) in _fields(record).items() if must}
    return needed <= set(value) and not conform(record, value)[1]
