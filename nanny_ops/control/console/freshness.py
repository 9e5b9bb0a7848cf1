"""A form neither overwrites changes that it has not shown, nor makes a second secret when it is sent again."""

from dataclasses import fields
from hashlib import sha256
from typing import Any

from starlette.datastructures import FormData
from starlette.requests import Request

from nanny_ops.control.http import browser
from nanny_ops.errors import Conflict

#: The fields that ``ui.form`` adds for its arguments ``shows`` and ``once``.
SHOWN, ONCE = "_shown", "_once"
#: The browser keeps the keys of the last forms that were carried out; a forged cookie can only refuse a form.
COOKIE, KEPT_KEYS, KEPT_SECONDS = "nanny_sent", 8, 86_400


def digest(*values: object) -> str:
    """Return a digest of the values that a form shows."""
    return sha256(repr(values).encode()).hexdigest()[:32]


def editable(stored: object, record: type[Any]) -> list[object]:
    """Return the values of an object that the record of its request has."""
    return [getattr(stored, field.name) for field in fields(record)]


def require_current(sent: FormData, current: str, what: str) -> None:
    """Raise Conflict if a form was drawn before the last change of its object."""
    if sent.get(SHOWN, current) != current:
        raise Conflict(
            f"Nothing was saved, because the {what} was changed after you opened this form. "
            "Reload the page to see the present settings, and then enter your change again."
        )


def was_carried_out(request: Request, sent: FormData) -> bool:
    """Return whether this browser has already had a form carried out."""
    return sent.get(ONCE) in _keys(request)


def require_new(request: Request, sent: FormData) -> None:
    """Raise Conflict if this browser has already had a form carried out."""
    if was_carried_out(request, sent):
        raise Conflict(
            "This form was already sent, so nothing was repeated. Its secret is shown only once; "
            "if you have not copied the secret, replace it with a new one."
        )


def remember(request: Request, sent: FormData) -> None:
    """Record that a form was carried out."""
    key = str(sent.get(ONCE, ""))
    if key.isascii() and key.isalnum() and len(key) <= 32:
        browser.set_cookie(request, COOKIE, ".".join([*_keys(request), key][-KEPT_KEYS:]), KEPT_SECONDS)


def _keys(request: Request) -> list[str]:
    return [key for key in request.cookies.get(COOKIE, "").split(".") if key.isascii() and key.isalnum()]
