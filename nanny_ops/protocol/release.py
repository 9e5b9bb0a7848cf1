"""Releases of the agent: an archive with everything to install, named by its version and checksum.

An archive is a tar file with ``manifest.json``, ``requirements.txt`` (every line with its hashes) and ``wheels/``.
"""

import json
import re
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import ValidationFailed

#: The name in every manifest.
NAME = "nanny-agent"
MANIFEST, REQUIREMENTS, WHEELS = "manifest.json", "requirements.txt", "wheels"
#: Maximum sizes in bytes of an archive, its manifest and its unpacked content; maximum number of entries.
ARCHIVE_CAP, MANIFEST_CAP, CONTENT_CAP, MAX_ENTRIES = 128 * 2**20, 2**20, 512 * 2**20, 2000
_VERSION = re.compile(r"[0-9A-Za-z][0-9A-Za-z.!+_-]{0,63}")


@dataclass(frozen=True, kw_only=True)
class Release:
    """A release of the agent."""

    id: str
    version: str
    sha256: str
    #: Bytes of the archive.
    size: int
    created_by: str
    created_at: str


def is_version(text: str) -> bool:
    """Return whether a text is a valid version, which is also used as part of a folder name."""
    return bool(_VERSION.fullmatch(text))


def identifier(version: str, sha256: str) -> str:
    """Return the ID of a release, which identifies exactly this archive."""
    return f"{NAME}-{re.sub('[^0-9A-Za-z._-]', '-', version)}-{sha256[:16]}"


def read_manifest(content: bytes) -> str:
    """Return the version in a manifest. Raises ValidationFailed."""
    try:
        manifest: Any = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise ValidationFailed(f"{MANIFEST} is not JSON: {error}", field=MANIFEST) from error
    if not isinstance(manifest, dict) or manifest.get("name") != NAME:
        raise ValidationFailed(f"{MANIFEST} does not belong to {NAME}.", field=MANIFEST)
    version = manifest.get("version")
    if not isinstance(version, str) or not is_version(version):
        raise ValidationFailed(f"{MANIFEST} contains no valid version.", field=MANIFEST)
    return version
