"""The changes to the OpenAPI document without which a generated client loses answers or protection."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

Schema = dict[str, Any]
#: Has the default of a field whose omission counts. Generators ignore it, whereas a client sends each ``default``.
DEFAULT = "x-default"
#: Marks a field that only a careful request, or the change of a schedule, may leave out.
PLAIN_REQUIRED = "x-required-unless-careful"
BYTES = "application/octet-stream"
#: The beginnings of the media types that generators can send, and of those that they can read.
_SENT = ("application/json", "application/x-www-form-urlencoded", "multipart/form-data", BYTES)
_READ = ("application/json", "text/", BYTES)


class Defaults(NamedTuple):
    """The values that the control plane gives to omitted fields, by field name."""

    patch: Mapping[str, Any]
    drain: Mapping[str, Any]


def prepare(document: Schema, defaults: Defaults) -> None:
    """Change a document whose schemas have their final names."""
    schemas = document["components"]["schemas"]
    _set_titles(schemas)
    for operations in document["paths"].values():
        for operation in operations.values():
            body = operation.get("requestBody", {}).get("content", {})
            for record, is_partial in _filled_records(body.get("application/json", {}).get("schema", {}), schemas):
                _leave_to_control_plane(record, defaults, is_partial=is_partial)
            _offer_bytes(body, _SENT)
            for response in operation["responses"].values():
                _offer_bytes(response.get("content", {}), _READ)


def _set_titles(schemas: dict[str, Schema]) -> None:
    """Make titles unique. A generator names a class by the title, and a field's choices by the record's and its own."""
    for name, schema in schemas.items():
        schema["title"] = name
        for field in schema.get("properties", {}).values():
            if "title" in field and name + field["title"].replace(" ", "") in schemas:
                field["title"] += " Value"


def _filled_records(
    schema: Schema, schemas: dict[str, Schema], *, is_part: bool = False
) -> Iterator[tuple[Schema, bool]]:
    """Yield the records of a body that get safeguards, and whether each has the field ``careful`` or is part of one."""
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rpartition("/")[2]]
    fields = schema.get("properties", {})
    is_partial = is_part or "careful" in fields
    if fields and (is_partial or "optional_safeguards" in fields):
        yield schema, is_partial
    for inner in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *fields.values()):
        yield from _filled_records(inner, schemas, is_part=is_partial)


def _leave_to_control_plane(record: Schema, defaults: Defaults, *, is_partial: bool) -> None:
    """Keep a client from sending values that its user has not chosen; they replace defaults and stored values."""
    fields = record["properties"]
    usual = defaults.patch if fields.keys() & {"policy", "mode"} else defaults.drain
    for name, field in fields.items():
        if "default" in field and (is_partial or name in usual):
            field[DEFAULT] = field.pop("default")
        if name in usual:
            field[DEFAULT] = usual[name]
        if is_partial and name in {"policy", "mode"} and name in record.get("required", ()):
            record["required"].remove(name)
            field[PLAIN_REQUIRED] = True


def _offer_bytes(content: Schema, known: tuple[str, ...]) -> None:
    """Also describe a file as plain bytes, since a generator drops a body or an answer whose type it does not know."""
    if content and not any(media_type.startswith(known) for media_type in content):
        content[BYTES] = {"schema": {"type": "string", "format": "binary"}}
