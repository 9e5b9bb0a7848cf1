"""Checks of what people send in conversations. Text is stored exactly as sent, or refused."""

import json
import math
import re
from typing import Any

from nanny_ops.errors import ValidationFailed

#: Bytes of metadata as JSON, and its levels.
METADATA_SIZE, METADATA_DEPTH = 16 * 1024, 16
#: Ids that clients choose; "." and ".." could not be sent in a path.
KEY = re.compile(r"(?!\.\.?$)[A-Za-z0-9_.:-]{1,64}")
UNSTORABLE = re.compile("[\0\ud800-\udfff]")


def check_key(field: str, key: str) -> None:
    """Raise ValidationFailed unless a text can be the id of a chat or a run."""
    if not KEY.fullmatch(key):
        raise ValidationFailed(f"{field}: use 1 to 64 letters, digits and the characters _ . : -", field=field)


def check_text(field: str, text: str, limit: int) -> None:
    """Raise ValidationFailed for a text that is too long or that a database cannot store."""
    if len(text) > limit:
        raise ValidationFailed(f"{field}: has {len(text)} characters; shorten it to {limit}.", field=field, limit=limit)
    if found := UNSTORABLE.search(text):
        place = f"U+{ord(found[0]):04X} at position {found.start() + 1}"
        raise ValidationFailed(f"{field}: remove the character {place}, which is not text.", field=field)


def check_metadata(metadata: dict[str, Any]) -> None:
    """Raise ValidationFailed for metadata that is too large, too deep, or not valid JSON."""
    too_large = ValidationFailed(f"metadata: shorten it to {METADATA_SIZE} bytes.", field="metadata")
    values: list[tuple[Any, int]] = [(metadata, 0)]
    for value, depth in values:
        if depth > METADATA_DEPTH:
            raise ValidationFailed(f"metadata: use at most {METADATA_DEPTH} levels.", field="metadata")
        if isinstance(value, dict | list):
            if len(values) + len(value) > METADATA_SIZE:
                raise too_large
            values.extend((item, depth + 1) for item in (*value, *(value.values() if isinstance(value, dict) else ())))
        elif isinstance(value, str):
            check_text("metadata", value, METADATA_SIZE)
        elif isinstance(value, float) and not math.isfinite(value):
            raise ValidationFailed("metadata: use finite numbers only.", field="metadata")
    if len(json.dumps(metadata, ensure_ascii=False).encode()) > METADATA_SIZE:
        raise too_large
