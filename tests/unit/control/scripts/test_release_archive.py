"""An uploaded archive is read no further than an agent would unpack it."""

import bz2
import gzip
import io
import json
import lzma
import tarfile
from collections.abc import Callable

import pytest

from nanny_ops.control.scripts.release_archive import version_of
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.release import CONTENT_CAP, MAX_ENTRIES


def entry(name: str, content: bytes = b"", size: int | None = None, kind: bytes = tarfile.REGTYPE) -> bytes:
    header = tarfile.TarInfo(name)
    header.type, header.size = kind, len(content) if size is None else size
    return header.tobuf(tarfile.GNU_FORMAT) + content + bytes(-len(content) % tarfile.BLOCKSIZE)


MANIFEST = entry("./manifest.json", json.dumps({"name": "nanny-agent", "version": "1.2", "x": "x" * 50_000}).encode())
END = bytes(2 * tarfile.BLOCKSIZE)


@pytest.mark.parametrize("pack", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_the_version_is_read_with_any_compression(pack: Callable[[bytes], bytes]) -> None:
    archive = entry(f"wheels/{'x' * 200}.whl", bytes(100_000)) + MANIFEST + entry("pip.whl", b"x") + END
    assert version_of(io.BytesIO(pack(archive))) == "1.2"


@pytest.mark.parametrize(
    "rest",
    [
        entry("././@LongLink", size=3 * 2**30, kind=tarfile.GNUTYPE_LONGNAME),
        entry("pax", size=3 * 2**30, kind=tarfile.XHDTYPE),
        entry("large", size=CONTENT_CAP),
        entry("x") * MAX_ENTRIES,
        entry("././@LongLink", b"x", kind=tarfile.GNUTYPE_LONGNAME) * 5000,
    ],
    ids=["long name", "long header", "large file", "many files", "many names"],
)
def test_version_of_rejects_a_decompression_bomb(rest: bytes) -> None:
    with pytest.raises(ValidationFailed, match="not a release of the agent"):
        version_of(io.BytesIO(gzip.compress(MANIFEST + rest + END)))


def test_nothing_is_read_behind_an_entry_with_a_negative_size() -> None:
    """Python takes that entry for the end of the archive, or without the fix of CVE-2025-8194 seeks backwards."""
    archive = entry("pip.whl", bytes(4096)) + entry("backwards", size=-2048) + MANIFEST + END
    with pytest.raises(ValidationFailed, match="not a release of the agent"):
        version_of(io.BytesIO(gzip.compress(archive)))


@pytest.mark.parametrize("archive", [b"", b"\x1f\x8b\x08" + b"\0" * 7 + b"\xff" * 99, b"\xfd7zXZ" + b"x" * 99, b"BZhx"])
def test_a_damaged_archive_is_refused(archive: bytes) -> None:
    with pytest.raises(ValidationFailed, match="not a release of the agent"):
        version_of(io.BytesIO(archive))
