"""The digest of a request or plan, which does not change when a record gains a field."""

import hashlib
import json
from dataclasses import Field, fields
from typing import Any


def digest_of(content: object) -> str:
    """Return the SHA-256 of JSON values and dataclasses, without the fields that have their default value."""
    return hashlib.sha256(json.dumps(content, default=_chosen_fields, sort_keys=True).encode()).hexdigest()


def _chosen_fields(record: Any) -> dict[str, Any]:
    values = ((field, getattr(record, field.name)) for field in fields(record))
    return {field.name: value for field, value in values if value != _default(field)}


def _default(field: Field[Any]) -> Any:
    return field.default_factory() if callable(field.default_factory) else field.default
