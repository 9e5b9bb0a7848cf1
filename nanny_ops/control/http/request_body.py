"""Bodies: read within a limit, and validated against a wire record so that no field is dropped."""

import asyncio
from collections.abc import Callable
from functools import cache
from typing import Any, Generic, TypeVar, cast

from fastapi import Request
from pydantic import ConfigDict, TypeAdapter, ValidationError
from pydantic.dataclasses import dataclass as checked
from pydantic_core import from_json
from starlette.types import Message, Receive

from nanny_ops.control.http.body_limit import BodyLimit
from nanny_ops.control.http.problem import from_error, invalid_json
from nanny_ops.errors import BadRequest, BodyLate, TooLarge, UnknownAction, ValidationFailed

T = TypeVar("T")
Endpoint = TypeVar("Endpoint", bound=Callable[..., Any])
URL_ENCODED = "application/x-www-form-urlencoded"
#: The endpoints that read their body themselves, each with its record.
RECORDS: dict[Callable[..., Any], "Record[Any]"] = {}


def validator(kind: type[T], *, finite: bool = False) -> TypeAdapter[T]:
    """Return the validator of a record; ``finite`` refuses NaN and infinity.

    It is built at its first use, since a large one takes 40 ms, and many are never needed.
    """
    return _validator(cast("type", kind), finite)


@cache
def _validator(kind: type, finite: bool) -> TypeAdapter[Any]:
    if finite:
        kind = checked(kind, config=ConfigDict(allow_inf_nan=False), frozen=True, kw_only=True)
    return TypeAdapter(kind)


class Record(Generic[T]):
    """The validator of one wire record. ``strict`` rejects values that would need conversion."""

    def __init__(self, kind: type[T], example: dict[str, Any], *, strict: bool = False) -> None:
        """Keep the record, and an example for the OpenAPI document."""
        self._kind = kind
        self._strict = strict
        self._example = example

    def parse(self, raw: bytes) -> T:
        """Check a body. Raises BadRequest, or ValidationFailed that names the field."""
        try:
            found = validator(self._kind, finite=True).validate_json(raw, strict=self._strict)
        except ValidationError as error:
            refuse_actions(raw)
            raise from_error(error) from None
        if b'"action"' in raw:
            refuse_actions(raw)
        if b"NaN" in raw or b"Infinity" in raw:
            _refuse_nan(raw)
        return found

    def parse_open(self, raw: bytes) -> tuple[T, dict[str, Any]]:
        """Validate a body and also return all of it, including unknown keys.

        Raises BadRequest or ValidationFailed.
        """
        known = self.parse(raw)
        for name, value in vars(known).items():
            if isinstance(value, str) and "\0" in value:
                raise ValidationFailed(f"{name}: Text must not hold a NUL character", field=name)
        decoded = cast("dict[str, Any]", from_json(raw))
        if not _is_finite(decoded):
            raise BadRequest("A number in the body is too large.")
        return known, decoded

    def is_body_of(self, endpoint: Endpoint) -> Endpoint:
        """Decorate an endpoint that parses this record, so that the OpenAPI document describes its body."""
        RECORDS[endpoint] = self
        return endpoint

    def documented(self) -> dict[str, Any]:
        """Return the OpenAPI description of the body."""
        schema = validator(self._kind, finite=True).json_schema()
        plain = _inlined({key: value for key, value in schema.items() if key != "$defs"}, schema.get("$defs", {}))
        content = {"application/json": {"schema": plain, "example": self._example}}
        return {"requestBody": {"required": True, "content": content}}


async def read(receive: Receive, announced: str | bytes | None, limit: BodyLimit) -> bytes:
    """Return a request's body, given its Content-Length if it has one.

    Raises TooLarge, without reading further, BodyLate, and BadRequest if the client disconnects.
    """
    if announced is not None and int(announced) > limit.size:
        raise _too_large(limit.size)
    try:
        async with asyncio.timeout(limit.seconds):
            return await _read_all(receive, limit.size)
    except TimeoutError:
        raise BodyLate(f"The body did not arrive within {limit.seconds:g} seconds.") from None


async def _read_all(receive: Receive, cap: int) -> bytes:
    body, more = bytearray(), True
    while more:
        message = await receive()
        if message["type"] == "http.disconnect":
            raise BadRequest("The body ended early.")
        body += message.get("body", b"")
        if len(body) > cap:
            raise _too_large(cap)
        more = message.get("more_body", False)
    return bytes(body)


def _too_large(cap: int) -> TooLarge:
    return TooLarge(f"The body of this request may have {cap} bytes; send less at once.", limit=cap)


async def read_of(request: Request, limit: BodyLimit) -> bytes:
    """Do the same for a request object; also raise TooLarge for too many JSON values or form fields."""
    body = await read(request.receive, request.headers.get("content-length"), limit)
    if len(body) > limit.values:
        is_form = request.headers.get("content-type", "").partition(";")[0].strip().lower() == URL_ENCODED
        check_values(body, limit.values, is_form=is_form)
    return body


def check_values(body: bytes, most: int, *, is_form: bool = False) -> None:
    """Raise TooLarge if a body has more values than this; they are counted without being parsed.

    A form counts as JSON too, since some routes read JSON whatever the Content-Type says.
    """
    if (is_form and body.count(b"&") + body.count(b";") > most) or _has_more_values(body, most):
        raise TooLarge(f"The body of this request may have {most} values; send less at once.", limit=most)


def _has_more_values(body: bytes, most: int) -> bool:
    if _separators(body) <= most or not body.lstrip(b"\xef\xbb\xbf\xfe\xff\0 \t\r\n").startswith((b"{", b"[")):
        return False
    if b"\0" in body:  # UTF-16 or UTF-32, in which a quote's byte may be a part of any character
        return True
    # Without the escapes, every second part is outside of texts. A value and its key have four quotes.
    parts = body.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"', 4 * most + 1)
    return len(parts) > 4 * most + 1 or _separators(b"".join(parts[::2])) > most


def _separators(json: bytes) -> int:
    return json.count(b",") + json.count(b"[") + json.count(b"{")


def replay(body: bytes, receive: Receive) -> Receive:
    """Return a channel that gives a body that has been read already, and then waits for the disconnect."""
    unread = [{"type": "http.request", "body": body}]

    async def again() -> Message:
        return unread.pop() if unread else await receive()

    return again


def check_json(raw: bytes) -> None:
    """Raise BadRequest for a body that is empty or not JSON in UTF-8, or that has a lone surrogate."""
    try:
        from_json(raw)
    except ValueError as error:
        raise invalid_json(str(error)) from None


def refuse_actions(raw: bytes) -> None:
    """Raise UnknownAction for a body with an ``action``: that belongs to another dialect."""
    try:
        decoded = from_json(raw)
    except ValueError:
        return
    if isinstance(decoded, dict) and "action" in decoded:
        raise UnknownAction("This address takes reports without an 'action'; actions are sent to POST /api/auth.")


def _refuse_nan(raw: bytes) -> None:
    """Raise BadRequest for NaN and Infinity, also in unknown fields: they are not JSON, and bodies are stored."""
    try:
        from_json(raw, allow_inf_nan=False)
    except ValueError:
        raise BadRequest("The body is not valid JSON: NaN and Infinity are not numbers there.") from None


def _is_finite(value: Any) -> bool:
    if isinstance(value, dict):
        return all(_is_finite(item) for item in value.values())
    if isinstance(value, list):
        return all(_is_finite(item) for item in value)
    return not isinstance(value, float) or abs(value) != float("inf")


def _inlined(schema: Any, definitions: dict[str, Any]) -> Any:
    """Replace references by their definitions, since they would point outside an OpenAPI document's components."""
    if isinstance(schema, list):
        return [_inlined(item, definitions) for item in schema]
    if not isinstance(schema, dict):
        return schema
    if "$ref" in schema:
        return _inlined(definitions[schema["$ref"].rpartition("/")[2]], definitions)
    return {key: _inlined(value, definitions) for key, value in schema.items()}
