"""Which packages an exclusion or a hold names; the patch scripts match in the same way."""

import re
from collections.abc import Collection
from fnmatch import fnmatchcase

from nanny_ops.control.support.validators import is_package
from nanny_ops.errors import ValidationFailed

#: The architecture that apt appends after a colon, and rpm after a dot.
ARCHITECTURE = re.compile(r":[^:]*$|\.(i[3-6]86|x86_64|aarch64|armv7hl|ppc64le|s390x)$")


def check(field: str, pattern: str) -> None:
    """Raise ValidationFailed unless a text is a package name, in which ``*`` and ``?`` may stand for characters."""
    if not is_package(re.sub(r"[*?]", "a", pattern)):
        raise ValidationFailed(
            f"{field}: {pattern!r} is not the name of a package. Give one name, or a pattern with * for any text and ? "
            "for one character, such as 'linux-image-*'.",
            field=field,
        )


def first_match(name: str, patterns: Collection[str]) -> str | None:
    """Return the name itself if it is among the patterns, else the first that matches it, in any architecture."""
    if name in patterns:
        return name
    bare = ARCHITECTURE.sub("", name)
    return next((pattern for pattern in patterns if fnmatchcase(name, pattern) or fnmatchcase(bare, pattern)), None)
