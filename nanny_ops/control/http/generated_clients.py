"""The changes to the OpenAPI document without which a generated client loses answers or protection."""

from collections.abc import Iterator
from typing import Any

from nanny_ops.protocol.logic import careful

Schema = dict[str, Any]
#: Has the default of a field that ``careful`` fills in. Generators ignore it, whereas a client sends each ``default``.
PLAIN_DEFAULT = "x-default-unless-careful"
#: Marks a field that only a careful request may leave out.
PLAIN_REQUIRED = "x-required-unless-careful"
BYTES = "application/octet-stream"
#: The beginnings of the media types that generators can send, and of those that they can read.
_SENT = ("application/json", "application/x-www-form-urlencoded", "multipart/form-data", BYTES)
_READ = ("application/json", "text/", BYTES)


def prepare(document: Schema) -> None:
    """Change a document whose schemas have their final names."""
    schemas = document["components"]["schemas"]
    _set_titles(schemas)
    for operations in document["paths"].values():
        for operation in operations.values():
            body = operation.get("requestBody", {}).get("content", {})
            for record in _careful_records(body.get("application/json", {}).get("schema", {}), schemas):
                _leave_to_careful(record)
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


def _careful_records(schema: Schema, schemas: dict[str, Schema], *, is_part: bool = False) -> Iterator[Schema]:
    """Yield the records of a body that have the field ``careful``, and their parts, such as the policy."""
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rpartition("/")[2]]
    fields = schema.get("properties", {})
    is_careful = is_part or "careful" in fields
    if is_careful and fields:
        yield schema
    for inner in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *fields.values()):
        yield from _careful_records(inner, schemas, is_part=is_careful)


def _leave_to_careful(record: Schema) -> None:
    """Let a client leave out the fields that ``careful`` fills in; a value that is sent counts as the user's choice."""
    filled = careful.schedule({})
    for name in record["properties"].keys() & {*filled, *filled["policy"], *careful.MAINTENANCE}:
        field = record["properties"][name]
        if "default" in field:
            field[PLAIN_DEFAULT] = field.pop("default")
        if name in record.get("required", ()):
            record["required"].remove(name)
            field[PLAIN_REQUIRED] = True


def _offer_bytes(content: Schema, known: tuple[str, ...]) -> None:
    """Also describe a file as plain bytes, since a generator drops a body or an answer whose type it does not know."""
    if content and not any(media_type.startswith(known) for media_type in content):
        content[BYTES] = {"schema": {"type": "string", "format": "binary"}}
