"""What the installer takes from a control plane. Its container may be hostile, so each value must have its form."""

import json
import re
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.protocol.agents.join_script import Address

#: Each is printed or passed on, so none allows a control character, and none may begin with a dash.
FORMS = {
    "address": r"https?://(?:\w[\w.-]{0,252}|\[[0-9a-fA-F:.]{2,45}\])(?::\d{1,5})?(?:/[\w.~%/:@+,=-]{0,255})?",
    "CA": r"(?:-----BEGIN CERTIFICATE-----\n(?:[A-Za-z0-9+/=]{1,76}\n){1,256}-----END CERTIFICATE-----\n)?",
    "enrollment token": r"nsk_[\w-]{16,128}",
    "fingerprint": r"[0-9a-f]{64}",
    "admin": r"[^\x00-\x20\x7f-\x9f@]{1,254}@[^\x00-\x20\x7f-\x9f]{1,254}",
    "version": r"\d{1,9}(?:\.\d{1,9}){0,3}(?:\.?[a-z][\w.+-]{0,63})?",
    "path": r"[^\x00-\x1f\x7f-\x9f-][^\x00-\x1f\x7f-\x9f]{0,1023}",
    "name": r"[\w*:][\w.:-]{0,252}",
}


@dataclass(frozen=True)
class Invitation:
    """What a node needs to register; ``line`` is the control plane's own join command, only to be compared."""

    address: Address
    token: str
    line: str


def checked(value: object, what: str) -> str:
    """Return a value that has one of ``FORMS``. Raises MachineError, without the value."""
    if not isinstance(value, str) or not re.fullmatch(FORMS[what], value):
        raise _refusal(f"no valid {what}")
    return value


def record(text: str) -> dict[str, Any]:
    """Return a JSON object. Raises MachineError."""
    found = _parsed(text)
    if not isinstance(found, dict):
        raise _refusal("no JSON object")
    return found


def listed(value: object, what: str) -> list[str]:
    """Return a list whose entries have one of ``FORMS``. Raises MachineError."""
    if not isinstance(value, list):
        raise _refusal(f"no valid {what}")
    return [checked(entry, what) for entry in value]


def admins(text: str) -> list[str]:
    """Return the admins who may sign in, from the list of users. Raises MachineError."""
    users = _parsed(text)
    if not isinstance(users, list) or not all(isinstance(user, dict) for user in users):
        raise _refusal("no list of users")
    return [checked(user.get("email"), "admin") for user in users if user.get("is_admin") and not user.get("disabled")]


def invitation(text: str) -> Invitation:
    """Return what ``nanny-ops join --json`` has printed. Raises MachineError."""
    found = record(text)
    address = Address(checked(found.get("url"), "address"), checked(found.get("authority"), "CA"))
    return Invitation(address, checked(found.get("token"), "enrollment token"), str(found.get("line")))


def _parsed(text: str) -> object:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return None


def _refusal(what: str) -> MachineError:
    return MachineError(
        f"The control plane answered with {what}, so its answer is not used. Check its settings; if they are "
        "right, somebody may have changed its programs."
    )
