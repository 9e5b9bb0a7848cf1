"""Shared code of the client's API methods."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from typing import IO, Any, TypeVar
from urllib.parse import quote

import httpx

from nanny_ops.client.response import decode, decode_list, decode_object, record
from nanny_ops.errors import NotFound

T = TypeVar("T")
#: Page size.
PAGE = 200


class Calls(ABC):
    """Base class of the per-resource mixins; :class:`nanny_ops.client.Client` combines them and sends the requests."""

    @abstractmethod
    def _send(
        self,
        method: str,
        path: str,
        *,
        body: object = None,
        content: IO[bytes] | None = None,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        repeatable: bool = False,
        timeout: float | None = None,
    ) -> httpx.Response: ...

    @abstractmethod
    def _every(self, path: str, filters: Mapping[str, str], limit: int) -> Iterator[dict[str, Any]]: ...

    @abstractmethod
    def _download(self, path: str, filters: Mapping[str, str]) -> Iterator[bytes]: ...

    def _record(self, kind: type[T], values: Any) -> T:
        return record(kind, values)

    def _records(self, kind: type[T], path: str) -> list[T]:
        """Return the records of a list that has no pages."""
        return [record(kind, row) for row in decode_list(self._send("GET", path, repeatable=True))]

    def _json(self, answer: httpx.Response) -> Any:
        return decode(answer)

    def _fields(self, answer: httpx.Response, *needed: str) -> dict[str, Any]:
        return decode_object(answer, *needed)

    def _object(self, method: str, path: str, *needed: str) -> dict[str, Any]:
        """Send an idempotent request and return the response's JSON object, which has the needed fields."""
        return decode_object(self._send(method, path, repeatable=True), *needed)


def segment(text: str) -> str:
    """Return an ID or name escaped as a single path segment (RFC 3986, 3.3).

    Raises NotFound for an empty one and for dots, which would change the path.
    """
    if text in {"", ".", ".."}:
        raise NotFound(f"'{text}' is not an id or a name.")
    return quote(text, safe="", errors="surrogateescape")  # arguments may not be valid Unicode
