"""A client of the Proxmox VE API with token authentication; the only module that imports proxmoxer."""

import logging
import re
from types import TracebackType
from typing import Any, Self
from urllib.parse import urlsplit

from proxmoxer import ResourceException
from proxmoxer.core import ProxmoxResource

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden, ProxmoxUnauthorized, ProxmoxUnreachable
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.proxmox.certificate import Trust
from nanny_ops.machine.proxmox.refusal import to_error
from nanny_ops.machine.proxmox.transport import Serializer, Transport

_TOKEN = re.compile(r"(?P<user>[^!=\s]+@[^!=\s]+)!(?P<name>[^=\s]+)=(?P<secret>\S+)")
_MISSING = re.compile(r"Permission check failed \((?P<path>/[^,]*), (?P<privilege>[^)]+)\)")
_UNAUTHORIZED, _FORBIDDEN = 401, 403
#: First of the statuses with which Proxmox VE reports that another node or its own daemon did not respond.
_PROXY_FAILED = 595


# proxmoxer logs each call with its parameters, and a parameter may be a script or a file's content.
logging.getLogger("proxmoxer").setLevel(logging.WARNING)


class Client:
    """A client of a Proxmox VE API; close it, or use it in a ``with`` statement."""

    def __init__(self, access: ProxmoxAccess) -> None:
        """Prepare a client without a request. Raises ProxmoxError if the settings are invalid."""
        self.token_id, self._place = "", ""
        self._api = self._connect(access)

    def __enter__(self) -> Self:
        """Return the client."""
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connections."""
        self.close()

    @property
    def peer(self) -> str:
        """Return the SHA-256 of the server's certificate in hex, empty before the first response."""
        return self._transport.peer

    def close(self) -> None:
        """Close idle connections; a later call opens new ones."""
        self._transport.close_idle()

    def get(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``GET /path``. Raises ProxmoxError and its subclasses."""
        return self._request("get", path, parameters)

    def post(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``POST /path``. For a task that is its UPID, which does not mean that it succeeded.

        Pass names with a dash as ``**{"input-data": ...}``. The request is never repeated automatically, since it may
        have been carried out even if its response is lost. Raises ProxmoxError and its subclasses.
        """
        return self._request("post", path, parameters)

    def put(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``PUT /path``. Raises ProxmoxError and its subclasses."""
        return self._request("put", path, parameters)

    def delete(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``DELETE /path``. Raises ProxmoxError and its subclasses."""
        return self._request("delete", path, parameters)

    def _request(self, method: str, path: str, parameters: dict[str, Any]) -> Any:
        try:
            return getattr(self._api(path), method)(**parameters)
        except ResourceException as error:
            raise translate(error.status_code, str(error.content), path, self.token_id, self._place) from None

    def _connect(self, access: ProxmoxAccess) -> ProxmoxResource:
        match = _TOKEN.fullmatch(access.token)
        if match is None:
            raise ProxmoxUnauthorized("The API token must have the form user@realm!name=secret.")
        url = urlsplit(access.url)
        if url.scheme != "https" or not url.hostname:
            raise ProxmoxUnreachable(f"'{access.url}' is not a valid API address; use the form https://node:8006.")
        self.token_id = f"{match['user']}!{match['name']}"
        host = f"[{url.hostname}]" if ":" in url.hostname else url.hostname
        self._place = f"{host}:{url.port or 8006}"
        self._transport = Transport(
            host,
            url.port or 8006,
            headers={"Authorization": f"PVEAPIToken={access.token}", "Accept": "application/json"},
            trust=Trust(access),
            timeout=access.timeout_seconds,
        )
        # Not ProxmoxAPI: its own session reads proxies and CAs from the environment, makes a TLS context for each
        # connection, and loads a library that costs the daemon 3 MiB.
        return ProxmoxResource(
            base_url=f"https://{self._place}/api2/json", session=self._transport, serializer=Serializer(self._place)
        )


def translate(status: int, reason: str, path: str, token_id: str, place: str) -> ProxmoxError:
    """Return the exception for an error response of the API, with a message that says what to do.

    Its details hold the original ``status`` and ``reason``.
    """
    details = {"status": status, "reason": reason[:1000]}
    if status == _UNAUTHORIZED:
        return ProxmoxUnauthorized(
            f"{place} does not accept the API token {token_id}; check that it exists, has not expired and that its "
            "secret is right.",
            **details,
        )
    if status == _FORBIDDEN:
        return _forbidden(reason, path, token_id, details)
    if named := to_error(reason, path, **details):
        return named
    if status >= _PROXY_FAILED:
        return ProxmoxUnreachable(f"{path}: {_unanswered(status, reason[:200], place)}", **details)
    return ProxmoxError(f"{path}: Proxmox VE answered {status} {reason[:300]}".strip(), **details)


def _unanswered(status: int, reason: str, place: str) -> str:
    """Explain why pvedaemon did not respond although pveproxy at ``place`` did."""
    if status > _PROXY_FAILED:
        return f"the connection from {place} to pvedaemon broke ({reason}); check 'journalctl --unit pvedaemon'."
    if "refused" in reason.lower():
        return (
            f"the node is up, but its pvedaemon or pveproxy does not run ({reason}); start them there with "
            "'systemctl start pvedaemon pveproxy'."
        )
    return f"the node behind {place} did not answer ({reason}); is it up?"


def _forbidden(reason: str, path: str, token_id: str, details: dict[str, Any]) -> ProxmoxForbidden:
    match = _MISSING.search(reason)
    # For a restricted tag it names a privilege on the whole cluster, which nobody should be told to grant.
    if match is None or "for modifying tag" in reason:
        return ProxmoxForbidden(f"The API token {token_id} may not use {path}: {reason[:300]}", **details)
    lacks = f"The API token {token_id} lacks {match['privilege']} on {match['path']}"
    hint = (
        f"grant it to the user, for instance with 'pveum acl modify / --users {token_id.partition('!')[0]} --roles "
        f"PVEAuditor', and where the token's privileges are separated (privsep 1) also with '--tokens {token_id}'."
        if match["privilege"].endswith(".Audit")
        else f"add it to a role of its own, for instance with 'pveum role modify ROLE --append --privs "
        f"{match['privilege'].partition('|')[0]}'."
    )
    return ProxmoxForbidden(f"{lacks}; {hint}", privilege=match["privilege"], path=match["path"], **details)
