"""The patch scripts of this package, by their names."""

import hashlib
from functools import cache

from nanny_ops.patch_scripts.assembled import assembled
from nanny_ops.patch_scripts.distribution import SERVED


def content(name: str) -> bytes:
    """Return a script as it runs. Raises KeyError for a name that none has."""
    if name not in SERVED:
        raise KeyError(name)
    return assembled(f"{name}.sh")


@cache
def digests() -> dict[str, str]:
    """Return the SHA-256 of each script."""
    return {name: hashlib.sha256(content(name)).hexdigest() for name in SERVED}


def identifier(name: str, sha256: str) -> str:
    """Return the id of a version of any script: its name and the beginning of its SHA-256."""
    return f"{name}-{sha256[:16]}"
