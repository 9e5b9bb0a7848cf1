"""The check of an uploaded archive, without unpacking more than an agent would."""

import bz2
import gzip
import io
import lzma
import tarfile
import zlib
from collections.abc import Callable
from functools import partial
from typing import Any, BinaryIO

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.release import CONTENT_CAP, MANIFEST, MANIFEST_CAP, MAX_ENTRIES, read_manifest

#: Bytes of one extended header, which tarfile reads into memory whatever size it claims, and of all headers.
HEADER_CAP, HEADERS_CAP = 16 * 1024, MAX_ENTRIES * 4096
#: The compressions that agents read, by their first bytes.
COMPRESSIONS: dict[bytes, Callable[[BinaryIO], Any]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
    b"\x5d\x00\x00": lzma.open,
}
TOO_FAR = f"it unpacks to more than {CONTENT_CAP // 2**20} MiB or {MAX_ENTRIES} entries, or a header is too long."


def version_of(file: BinaryIO) -> str:
    """Return the version of the archive in a file; blocks. Raises ValidationFailed."""
    file.seek(0)
    start = file.read(8)
    file.seek(0)
    unpacked = next((unpack(file) for mark, unpack in COMPRESSIONS.items() if start.startswith(mark)), file)
    try:
        with tarfile.open(fileobj=_Bounded(unpacked), mode="r:") as archive:
            manifest = _read_manifest(archive)
    except (tarfile.TarError, EOFError, OSError, ValueError, RecursionError, zlib.error, lzma.LZMAError) as error:
        raise ValidationFailed(f"This is not a release of the agent: {error}", field="archive") from error
    if manifest is None:
        raise ValidationFailed(f"This is not a release of the agent: it has no {MANIFEST}.", field="archive")
    return read_manifest(manifest)


def _read_manifest(archive: tarfile.TarFile) -> bytes | None:
    """Go through all entries, so that an archive which every agent would refuse is refused here."""
    manifest, left = None, CONTENT_CAP
    for number, entry in enumerate(archive):
        left -= entry.size
        if number >= MAX_ENTRIES or left < 0:
            raise ValueError(TOO_FAR)
        is_manifest = entry.name.removeprefix("./") == MANIFEST and entry.isreg() and entry.size <= MANIFEST_CAP
        if manifest is None and is_manifest and (content := archive.extractfile(entry)):
            manifest = b"".join(iter(partial(content.read, HEADER_CAP // 2), b""))
    return manifest


class _Bounded(io.RawIOBase):
    """A tar file of which only headers and a manifest can be read; it skips forward only, and not without end."""

    def __init__(self, source: BinaryIO) -> None:
        self._source, self._left = source, HEADERS_CAP + MANIFEST_CAP

    def read(self, size: int = -1) -> bytes:
        """Read a small piece. Raises ValueError."""
        self._left -= size
        if not 0 <= size <= HEADER_CAP or self._left < 0:
            raise ValueError(TOO_FAR)
        return self._source.read(size)

    def seek(self, offset: int, _whence: int = io.SEEK_SET) -> int:
        """Skip to a position; a compressed file is unpacked up to there. Raises ValueError."""
        if not self.tell() <= offset <= CONTENT_CAP + HEADERS_CAP:
            raise ValueError(TOO_FAR)
        return self._source.seek(offset)

    def tell(self) -> int:
        """Return the position."""
        return self._source.tell()
