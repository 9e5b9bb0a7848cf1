"""Checks of text that users enter and that ends up in arguments: names of packages, tags."""

import math
import re

from nanny_ops.errors import ValidationFailed

PACKAGE_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9+._:-]*")
MAX_DEPTH = 20
_UNSTORABLE = re.compile("[\\x00\\ud800-\\udfff]")


def is_package(text: str) -> bool:
    """Check whether a text can be a package name in any distribution."""
    return PACKAGE_NAME.fullmatch(text) is not None


def tags(text: str) -> list[str]:
    """Return a guest's tags in lower case; Proxmox VE accepts comma, semicolon and space as separators."""
    return [tag for tag in text.lower().replace(";", ",").replace(" ", ",").split(",") if tag]


def check_storable(value: object, field: str = "", depth: int = 0) -> None:
    """Raise ValidationFailed for decoded JSON that one of the databases cannot store or return."""
    if depth > MAX_DEPTH:
        raise ValidationFailed(f"{field}: may be nested {MAX_DEPTH} levels deep.", field=field)
    if isinstance(value, dict):
        for key, item in value.items():
            check_storable(key, field)
            check_storable(item, field or key, depth + 1)
    elif isinstance(value, list):
        for item in value:
            check_storable(item, field, depth + 1)
    elif isinstance(value, str) and _UNSTORABLE.search(value):
        raise ValidationFailed(f"{field}: remove the NUL character or lone surrogate.", field=field)
    elif isinstance(value, float) and not math.isfinite(value):
        raise ValidationFailed(f"{field}: numbers must be finite.", field=field)
