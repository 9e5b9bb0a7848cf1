"""A feed, and the reading of its file as a stream, whether it is compressed or not."""

import codecs
import gzip
import hashlib
import io
import lzma
import zipfile
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain
from typing import IO, Any, TypeVar

import ijson
import msgspec

from nanny_ops.control.advisories.feeds.content import Content
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text import text_file

T = TypeVar("T")
MB = 1_000_000
CHUNK = 65_536
#: How deep JSON may be nested.
MAX_DEPTH = 32
#: Bytes of one entry, and of one text outside the entries. An entry takes over twenty times as much memory.
MAX_ENTRY = 2 * MB
#: What ijson reports: a kind, and a key or a value.
Event = tuple[str, Any]
_STARTS, _ENDS = ("start_map", "start_array"), ("end_map", "end_array")


@dataclass(slots=True)
class _Entry:
    """How many bytes were read since the present entry began, to within a chunk."""

    size: int = 0


class Document:
    """The file of a feed. Each pass over it starts at its beginning and ends at ``cap`` unpacked bytes."""

    def __init__(self, file: IO[bytes], cap: int) -> None:
        """Read nothing yet."""
        self.file, self.cap = file, cap

    def chunks(self) -> Iterator[bytes]:
        """Yield the text in UTF-8, without a byte-order mark. Raises ValueError."""
        self.file.seek(0)
        magic = self.file.read(6)
        self.file.seek(0)
        stream: IO[bytes] | io.BufferedIOBase = self.file
        if magic.startswith(b"\x1f\x8b"):
            stream = gzip.GzipFile(fileobj=self.file, mode="rb")
        elif magic == b"\xfd7zXZ\0":
            stream = lzma.LZMAFile(self.file)  # noqa: SIM115  the file is the caller's
        chunk = stream.read(CHUNK)
        text_file.check_mark(chunk)
        decoder, size = codecs.getincrementaldecoder("utf-8-sig")(), 0
        while chunk:
            text = decoder.decode(chunk)
            if not size and text.lstrip().startswith("<"):
                raise ValueError("it is a web page, such as that of a proxy or of an error")
            size = self.within_cap(size + len(chunk))
            yield text.encode()
            chunk = stream.read(CHUNK)

    def within_cap(self, size: int) -> int:
        """Return a number of unpacked bytes. Raises ValueError if it is too large."""
        if size > self.cap:
            raise ValueError(f"it is larger than {self.cap // MB} MB, several times its usual size")
        return size

    def values(self, path: str, kind: type[T]) -> Iterator[tuple[tuple[str, ...], T]]:
        """Yield the JSON values at a path, one at a time, each with its keys. Raises ValueError.

        In the path, ``*`` stands for each key of an object, and ``item`` for each element of a list.
        """
        entry = _Entry()
        for keys, value in _values_at(path.split("."), chain.from_iterable(self._events(entry)), entry):
            yield keys, converted(keys, value, kind)

    def items(self, path: str, kind: type[T]) -> Iterator[T]:
        """Yield the same without their keys."""
        return (value for _, value in self.values(path, kind))

    def lines(self) -> Iterator[str]:
        """Yield the lines of a text."""
        rest = b""
        for chunk in self.chunks():
            *whole, rest = (rest + chunk).replace(b"\r", b"\n").split(b"\n")
            if len(rest) > CHUNK:
                raise ValueError("it has a line that does not end")
            yield from (line.decode() for line in whole if line)
        yield rest.decode()

    def _events(self, entry: _Entry) -> Iterator[list[Event]]:
        events = ijson.sendable_list()
        parser = ijson.basic_parse_coro(events, use_float=True)
        for chunk in filter(None, self.chunks()):
            entry.size += len(chunk)
            if entry.size > MAX_ENTRY:
                raise ValueError(f"one of its entries is larger than {MAX_ENTRY // MB} MB")
            parser.send(chunk)
            yield events
            events.clear()
        parser.close()
        yield events


@dataclass(frozen=True)
class Feed:
    """One file to fetch."""

    name: str
    url: str
    #: Its name in a bundle and on a mirror.
    file: str
    #: Maximum bytes, packed and unpacked: several times its usual size.
    cap: int
    read: Callable[[Document, Content], None]
    #: Whether it changes so often that a month without a change means a mirror that has stopped.
    is_busy: bool = True
    #: The publisher's other addresses, which are tried if ``url`` fails.
    other_urls: tuple[str, ...] = ()


def parse(feed: Feed, file: IO[bytes]) -> Content:
    """Read the whole file of a feed. Raises ValidationFailed."""
    content = Content()
    try:
        if not file.seek(0, io.SEEK_END):
            raise ValueError("it is empty")  # noqa: TRY301  as the readers do
        feed.read(Document(file, feed.cap), content)
    except (EOFError, ijson.JSONError, zipfile.BadZipFile, gzip.BadGzipFile, lzma.LZMAError, zlib.error) as error:
        raise refusal(feed, "it is cut off, damaged or in another format") from error
    except UnicodeError as error:
        raise refusal(feed, "it is not text in UTF-8") from error
    except (ValueError, RecursionError) as error:
        raise refusal(feed, str(error)[:200]) from error
    if not (content.facts or content.ends):
        raise refusal(feed, "it has no entries, or is in another format")
    return content


def converted(keys: tuple[str, ...], value: object, kind: type[T]) -> T:
    """Return a JSON value as a type. Raises ValueError, which names its place."""
    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise ValueError(f"it is in another format at {'.'.join(keys)[:100]!r} ({error})") from None


def digest_of(file: IO[bytes]) -> str:
    """Return the SHA-256 of a file."""
    file.seek(0)
    digest = hashlib.sha256()
    while chunk := file.read(CHUNK):
        digest.update(chunk)
    return digest.hexdigest()


def refusal(feed: Feed, reason: str) -> ValidationFailed:
    """Return the error for a file that is not taken."""
    return ValidationFailed(f"The feed {feed.name} was refused: {reason}. Nothing was changed; check its source.")


def _values_at(path: list[str], events: Iterator[Event], entry: _Entry) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Find values by a path with wildcards, which ijson lacks; its own paths also grow with the square of the depth."""
    keys: list[str] = []
    for kind, value in events:
        entry.size = 0
        if kind == "map_key":
            keys[-1] = value
        elif kind in _ENDS:
            keys.pop()
        elif len(keys) == len(path) and all(part in ("*", key) for part, key in zip(path, keys, strict=True)):
            yield tuple(keys), _build(kind, value, events, len(keys))
        elif kind in _STARTS:
            keys.append("item")
            _check_depth(len(keys))


def _build(kind: str, value: Any, events: Iterator[Event], depth: int) -> Any:
    """Return the value that begins with an event."""
    if kind not in _STARTS:
        return value
    _check_depth(depth)
    if kind == "start_array":
        return [_build(*event, events, depth + 1) for event in iter(events.__next__, ("end_array", None))]
    return {key: _build(*next(events), events, depth + 1) for _, key in iter(events.__next__, ("end_map", None))}


def _check_depth(depth: int) -> None:
    if depth > MAX_DEPTH:
        raise ValueError("it is nested too deeply")
