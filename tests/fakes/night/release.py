"""What differs between the present product and release 0.10.0, on which ``--release`` plays the same nights."""

import msgspec

from nanny_ops import __version__

_IS_PRESENT = __version__ != "0.10.0"


def bytes_of(part: object) -> bytes:
    """Return the JSON that an agent sends for a part of a request."""
    return part if isinstance(part, bytes) else msgspec.json.encode(part)


def listed(*fields: str) -> str:
    """Return a row of ``data_files.sh``; 0.10.0 lacks the last field of each."""
    return "\t".join(fields if _IS_PRESENT else fields[:-1])
