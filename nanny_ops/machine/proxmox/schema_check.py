"""Check data against its record before it is sent, since the control plane rejects reports with an invalid field."""

import types
from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields, is_dataclass
from functools import cache, reduce
from math import isfinite
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

from annotated_types import Ge, Le, MaxLen, MinLen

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
        return reduce(_both, map(_bound, inner[1:]), _check(inner[0]))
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


def _both(first: Validator, second: Validator) -> Validator:
    """Chain checks directly: a generator for each value costs more than the checks."""
    return lambda value: first(value) and second(value)


def _either(first: Validator, second: Validator) -> Validator:
    return lambda value: first(value) or second(value)


def _plain(kind: Any) -> Validator:
    if kind is float:
        return lambda value: isinstance(value, int | float) and isfinite(value)
    if kind is str:
        return lambda value: isinstance(value, str) and "\0" not in value
    if is_dataclass(kind):
        return lambda value: isinstance(value, Mapping) and _is_valid_record(kind, value)
    return lambda value: isinstance(value, kind)


def _is_valid_record(record: Any, value: Mapping[str, Any]) -> bool:
    needed = {name for name, (_, must) in _fields(record).items() if must}
    return needed <= set(value) and not conform(record, value)[1]


def _bound(limit: Any) -> Validator:
    match limit:
        case Ge(ge=least):
            return lambda value: value >= least
        case Le(le=most):
            return lambda value: value <= most
        case MinLen(min_length=least):
            return lambda value: len(value) >= least
        case MaxLen(max_length=most):
            return lambda value: len(value) <= most
    return lambda _: True
