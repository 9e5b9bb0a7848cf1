"""A feed, and the reading of its file as a stream, whether it is compressed or not."""

import codecs
import gzip
import hashlib
import io
import lzma
import zipfile
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from operator import itemgetter
from typing import IO, Any, TypeVar

import ijson
import msgspec

from nanny_ops.control.advisories.feeds.content import Content
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol import text_file

T = TypeVar("T")
MB = 1_000_000
CHUNK = 65_536
#: How deep JSON may be nested, and the bytes after which that is checked.
MAX_DEPTH, PIECE = 32, 2048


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
        decoder, size = codecs.getincrementaldecoder(text_file.marked(chunk) or "utf-8")(), 0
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

    def pairs(self, path: str, kind: type[T]) -> Iterator[tuple[str, T]]:
        """Yield the keys and values of the JSON object at a path, one at a time."""
        for key, value in self._parse(ijson.kvitems_coro, path):
            yield key, _convert(value, kind, key)

    def items(self, path: str, kind: type[T]) -> Iterator[T]:
        """Yield the JSON values at a path, in which ``item`` stands for each element of a list."""
        for value in self._parse(ijson.items_coro, path):
            yield _convert(value, kind, path)

    def lines(self) -> Iterator[str]:
        """Yield the lines of a text."""
        rest = b""
        for chunk in self.chunks():
            *whole, rest = (rest + chunk).replace(b"\r", b"\n").split(b"\n")
            if len(rest) > CHUNK:
                raise ValueError("it has a line that does not end")
            yield from (line.decode() for line in whole if line)
        yield rest.decode()

    def _parse(self, make_parser: Any, path: str) -> Iterator[Any]:
        found = ijson.sendable_list()
        parser = make_parser(found, path, use_float=True)
        for piece in _shallow(self.chunks()):
            parser.send(piece)
            yield from found
            found.clear()
        parser.close()
        yield from found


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


def _shallow(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield JSON in pieces. Raises ValueError if it is nested deeply: ijson's memory grows with the square of that."""
    events, depth = ijson.sendable_list(), 0
    parser = ijson.basic_parse_coro(events, use_float=True)
    for piece in (chunk[start : start + PIECE] for chunk in chunks for start in range(0, len(chunk), PIECE)):
        parser.send(piece)
        kinds = Counter(map(itemgetter(0), events))
        depth += kinds["start_map"] + kinds["start_array"] - kinds["end_map"] - kinds["end_array"]
        if depth > MAX_DEPTH:
            raise ValueError("it is nested too deeply")
        events.clear()
        yield piece


def _convert(value: Any, kind: type[T], where: str) -> T:
    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise ValueError(f"it is in another format at {where[:64]!r} ({error})") from None
