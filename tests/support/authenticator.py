"""An authenticator app, written from RFC 6238 and without the library that the control plane uses."""

import base64
import hmac
from datetime import datetime


def code_of(key: str, at: datetime, steps: int = 0) -> str:
    """Return the code that an app with this key shows at a time, or some steps of 30 seconds later."""
    counter = int(at.timestamp()) // 30 + steps
    mac = hmac.digest(base64.b32decode(key.replace(" ", "")), counter.to_bytes(8, "big"), "sha1")
    start = mac[-1] & 15
    return f"{(int.from_bytes(mac[start : start + 4], 'big') & 0x7FFFFFFF) % 10**6:06d}"


def wrong_code(key: str, at: datetime) -> str:
    """Return a code that is not valid near a time."""
    near = {code_of(key, at, steps) for steps in range(-3, 12)}
    return next(code for number in range(20) if (code := f"{number:06d}") not in near)
