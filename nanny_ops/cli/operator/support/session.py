"""The session of ``nanny-ops login``: its file, and the renewal of its token by one program at a time."""

import base64
import contextlib
import json
import time
from collections.abc import Callable, Generator
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import httpx

from nanny_ops.cli.operator.support import private_file
from nanny_ops.client.response import decode_object
from nanny_ops.errors import SettingsError, TokenExpired, TokenInvalid
from nanny_ops.protocol.text import text_file

#: The route that exchanges a refresh token for new tokens.
PATH = "/api/auth/refresh"
#: Seconds before its expiry in which a token is renewed: a request with a large body cannot be sent twice.
RENEWAL_MARGIN = 60.0
#: Put before the id of a session that root has continued without a password.
BY_ROOT = "root-"
Flow = Generator[httpx.Request, httpx.Response, None]


@dataclass(frozen=True)
class Credential:
    """A control plane, and the token of a person there."""

    url: str
    token: str
    #: The one team that requests are for, by name or id; empty for all of the user's teams.
    team: str = ""
    #: Renews the token; empty for a token that does not belong to a session.
    refresh_token: str = ""
    #: Finds the account again in a restored database, where it has another id.
    email: str = ""


#: Returns a new session in place of the ended one of a login file, or None.
SignIn = Callable[[Path, Credential], Credential | None]


def write_login(path: Path, credential: Credential) -> None:
    """Write the file atomically with mode 0600. Raises OSError."""
    private_file.write(path, json.dumps(asdict(credential)))


def read_login(path: Path) -> Credential | None:
    """Return what is in the file, None if there is none. Raises SettingsError."""
    try:
        values = json.loads(text_file.decode(text_file.read_bytes(path)))
        return Credential(
            *(str(values[name]) for name in ("url", "token")),
            *(str(values.get(name, "")) for name in ("team", "refresh_token", "email")),
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise SettingsError(f"{path} cannot be read ({error}); run 'nanny-ops login' to replace it.") from error


class Renewal(httpx.Auth):
    """Signs requests with the token of a session; programs that share the session use each other's new tokens."""

    def __init__(
        self, path: Path, credential: Credential, clock: Callable[[], float] = time.time, sign_in: SignIn | None = None
    ) -> None:
        """Initialize with the current content of the login file."""
        self._path, self._credential, self._clock = path, credential, clock
        self._sign_in, self._expiry_checked = sign_in, False

    def sync_auth_flow(self, request: httpx.Request) -> Flow:
        """Send a request with a valid token, and retry once with a new one if it is refused."""
        renewed = self._is_old() and (yield from self._renew())
        self._expiry_checked = True
        request.headers["Authorization"] = f"Bearer {self._credential.token}"
        response = yield request
        if not isinstance(request.stream, httpx.ByteStream):  # it cannot be sent twice
            return
        if response.status_code == httpx.codes.UNAUTHORIZED and not renewed and (yield from self._renew()):
            request.headers["Authorization"] = f"Bearer {self._credential.token}"
            response = yield request
        # A session can be renewed and yet be refused: when a second factor has become required.
        if _refuses_token(response) and self._sign_in is not None and (yield from self._renew(has_ended=True)):
            request.headers["Authorization"] = f"Bearer {self._credential.token}"
            yield request

    def _is_old(self) -> bool:
        """Return whether the stored token is about to expire; checked once, since the two clocks may differ."""
        return (
            not self._expiry_checked
            and float(claims(self._credential.token).get("exp", 0)) - self._clock() < RENEWAL_MARGIN
        )

    def _renew(self, *, has_ended: bool = False) -> Generator[httpx.Request, httpx.Response, bool]:
        """Get another token; False if the session has ended, or the login file now holds another one."""
        if not self._path.exists():  # signed out by another program
            return False
        with private_file.locked(self._path):
            kept = read_login(self._path)
            if kept is None or not _same(kept, self._credential):
                return False
            if kept.token != self._credential.token:
                self._credential = kept
                return True
            new = self._replace_session(kept) if has_ended else (yield from self._refresh(kept))
            if new is None:
                return False
            self._credential = new
            with contextlib.suppress(OSError):  # a folder that cannot be written: the session continues anyway
                write_login(self._path, new)
            return True

    def _refresh(self, kept: Credential) -> Generator[httpx.Request, httpx.Response, Credential | None]:
        response = yield httpx.Request("POST", kept.url.rstrip("/") + PATH, json={"refresh_token": kept.refresh_token})
        response.read()
        if not response.is_success:
            return self._replace_session(kept) if _refuses_token(response) else None
        reported = decode_object(response, "access_token", "refresh_token")
        return replace(kept, token=reported["access_token"], refresh_token=reported["refresh_token"])

    def _replace_session(self, ended: Credential) -> Credential | None:
        new = self._sign_in(self._path, ended) if self._sign_in else None
        if new is None:
            self._sign_in = None  # the next attempt would fail too
        return new


def _refuses_token(response: httpx.Response) -> bool:
    """Return whether the token was refused; a wrong password or code in the request has the same status."""
    if response.status_code != httpx.codes.UNAUTHORIZED:
        return False
    response.read()
    try:
        error = response.json()["error"]
        code = error["code"] if isinstance(error, dict) else error
    except (ValueError, KeyError, TypeError):
        return False
    return any(code in (kind.code, kind.operator_code) for kind in (TokenInvalid, TokenExpired))


def claims(token: str) -> dict[str, Any]:
    """Return the claims of a signed token, unverified; empty for any other text."""
    try:
        middle = token.split(".")[1]
        found = json.loads(base64.urlsafe_b64decode(middle + "=" * (-len(middle) % 4)))
    except (IndexError, ValueError):
        return {}
    return found if isinstance(found, dict) else {}


def _same(credential: Credential, other: Credential) -> bool:
    """Return whether two credentials are of one session."""
    own, others = (str(claims(one.token).get("jti")).removeprefix(BY_ROOT) for one in (credential, other))
    return credential.url == other.url and own == others
