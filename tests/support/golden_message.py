"""Compare the complete text of a message with its file in ``tests/golden/messages``.

With NANNY_GOLDEN=write, the file is written instead. A reviewer then reads each change of wording in a diff.
"""

import os
import re
import uuid
from collections.abc import Mapping
from typing import Any

from tests.support import time_zones
from tests.support.tree import ROOT

MESSAGES = ROOT / "tests" / "golden" / "messages"
#: The address of the control plane in the messages.
ADDRESS = "https://ops.example.com:8443"
_UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def compare(name: str, text: str) -> None:
    """Assert that a text equals the file ``NAME.txt``, after its random IDs were replaced by fixed ones."""
    path, text = MESSAGES / f"{name}.txt", with_fixed_ids(text).rstrip("\n") + "\n"
    assert len(time_zones.of_text(text)) <= 1, "a message has one time zone"
    if os.environ.get("NANNY_GOLDEN") == "write":
        MESSAGES.mkdir(exist_ok=True)
        path.write_text(text)
    assert text == path.read_text(), "review the change, and run this test with NANNY_GOLDEN=write"


def compare_mail(name: str, message: Mapping[str, Any]) -> None:
    """Compare the subject, the text and the link of a queued message."""
    compare(name, f"Subject: {message['title']}\n\n{message['body']}\n\n{message['url']}")


def compare_short(name: str, message: Mapping[str, Any]) -> None:
    """Compare the form of a queued message that a push service receives."""
    compare(name, f"Title: {message['title']}\n\n{message['short'] or message['body']}\n{message['url']}")


def with_fixed_ids(text: str) -> str:
    """Replace each UUID by one that depends only on the order of first appearance."""
    numbers: dict[str, int] = {}

    def fixed(match: re.Match[str]) -> str:
        return str(uuid.uuid5(uuid.NAMESPACE_OID, str(numbers.setdefault(match[0], len(numbers)))))

    return _UUID.sub(fixed, text)
