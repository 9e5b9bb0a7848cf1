"""Opaque tokens: creation, visibility, revocation and checks.

A secret is 256 random bits; it is shown once, and only its hash is stored. A token works in one team. A token for
automation never allows more than the current role of the person who created it, which is checked with each use.
"""

import ipaddress
import secrets
import uuid
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.keyring import digest
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import token_store
from nanny_ops.control.accounts.store.token_store import Token, Visible
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.errors import Conflict, Forbidden, NotFound, TokenExpired, TokenInvalid, ValidationFailed
from nanny_ops.protocol import token as wire
from nanny_ops.protocol.text.clock import stamp, stamp_optional
from nanny_ops.protocol.token import AGENT_PREFIX, OPERATOR_PREFIX, EnrollmentTokenRequest, TokenRequest

#: Kinds of tokens by the route that lists them.
FLEET, OWN = ("enrollment",), ("operator", "agent")
#: Seconds after a use in which further ones are not recorded.
LAST_USED_INTERVAL = 60


def is_opaque(token: str) -> bool:
    """Check whether a token has the prefix of an opaque one."""
    return token.startswith((AGENT_PREFIX, OPERATOR_PREFIX))


def add_enrollment(tx: Tx, person: Person, request: EnrollmentTokenRequest, now: datetime) -> tuple[Token, str]:
    """Create a token for unattended enrollment; return it and its secret.

    Raises Forbidden, ValidationFailed.
    """
    team_id = person.granted_team("operator", "enrol", request.team_id)
    ranges = [_network(text) for text in request.ranges]
    values = {"ranges": ranges, "tags": _tags(request.tags), "max_uses": request.max_uses}
    return _add(tx, "enrollment", person, request, team_id, now, **values)


def add(tx: Tx, person: Person, request: TokenRequest, now: datetime) -> tuple[Token, str]:
    """Create a token for a person's automation or for one agent; return it and its secret.

    Raises Forbidden, NotFound, Conflict, ValidationFailed.
    """
    if request.kind == "agent":
        return _add_for_agent(tx, person, request, now)
    if person.scopes is not None:  # else one could outlive its own expiry, or widen itself
        raise Forbidden(
            "A token cannot create tokens for automation; sign in with a password. "
            "On the command line, unset NANNY_TOKEN, and run 'nanny-ops login'."
        )
    if not request.scopes:
        raise ValidationFailed(
            "scopes: give at least one of read, patch, enrol, admin and investigate.", field="scopes"
        )
    if request.agent_id:
        raise ValidationFailed(
            "agent_id: only a token of the kind 'agent' belongs to an agent; set kind to 'agent'.", field="agent_id"
        )
    team_id = person.granted_team("viewer", "admin", request.team_id)
    return _add(tx, "operator", person, request, team_id, now, scopes=sorted(set(request.scopes)))


def visible(person: Person, kinds: tuple[str, ...]) -> Visible:
    """Return the filter for a person: their own tokens, those of machines as operator, all as admin."""
    machines = person.teams_as("operator")
    return Visible(kinds, machines, person.id, list(person.teams), person.teams_as("admin"))


def revoke(tx: Tx, person: Person, token_id: str, kinds: tuple[str, ...], now: datetime) -> Token:
    """Revoke a token; idempotent. Raises NotFound, Forbidden."""
    seen = visible(person, kinds)
    found = token_store.get(tx, token_id, seen)
    if found is None:
        raise NotFound(f"There is no token '{token_id}'.")
    person.allow("admin" if found.kind == "operator" and found.id != person.token_id else "enrol")
    if found.revoked_at is None:
        token_store.change(tx, found.id, revoked_at=now)
        audit.note(tx, "token.revoke", found.id, now, found.team_id, kind=found.kind, name=found.name)
    return token_store.get(tx, token_id, seen) or found


def sign_out(tx: Tx, token_id: str, now: datetime) -> None:
    """Revoke the token of a request that signs out."""
    token_store.change(tx, token_id, revoked_at=now)
    audit.note(tx, "logout", token_id, now)


def presented(tx: Tx, secret: str, now: datetime) -> Token:
    """Return the token with this secret. Raises TokenInvalid for unknown and revoked ones, TokenExpired."""
    found = token_store.by_hash(tx, digest(secret))
    if found is None:
        raise TokenInvalid
    if found.revoked_at is not None:
        raise TokenInvalid("This token was revoked.")
    if found.expires_at <= now:
        raise TokenExpired("This token has expired; create a new one.")
    return found


def spend(tx: Tx, token: Token, now: datetime) -> None:
    """Count one enrollment. Raises Forbidden if the token is used up."""
    if not token_store.spend(tx, token.id, now):
        raise Forbidden("This enrollment token is used up; create a new one.")


def allowed(tx: Tx, secret: str, peer: str, now: datetime) -> Token:
    """Return an enrollment token that may be used from this address, used up or not.

    Raises TokenInvalid, TokenExpired, Forbidden.
    """
    found = presented(tx, secret, now)
    if found.kind != "enrollment":
        raise TokenInvalid("This is not an enrollment token.")
    if found.ranges and not _is_in_ranges(peer, found.ranges):
        raise Forbidden("This enrollment token may not be used from this address.")
    return found


def condition(token: Token, now: datetime) -> wire.Condition:
    """Return whether a token can be used, or why not."""
    if token.revoked_at is not None:
        return "revoked"
    if token.expires_at <= now:
        return "expired"
    return "used_up" if token.max_uses is not None and token.uses >= token.max_uses else "usable"


def to_response(token: Token, now: datetime) -> wire.Token:
    """Return a token as the API shows it."""
    known = {name: value for name, value in vars(token).items() if name != "hash"}
    instants: dict[str, Any] = {
        "created_at": stamp(token.created_at),
        "expires_at": stamp(token.expires_at),
        "revoked_at": stamp_optional(token.revoked_at),
        "last_used_at": stamp_optional(token.last_used_at),
    }
    return wire.Token(**{**known, **instants, "condition": condition(token, now)})


def issued(created: tuple[Token, str], now: datetime) -> wire.TokenIssued:
    """Return a new token with its secret, for the one time that it is shown."""
    token, secret = created
    return wire.TokenIssued(**asdict(to_response(token, now)), token=secret)


def _add_for_agent(tx: Tx, person: Person, request: TokenRequest, now: datetime) -> tuple[Token, str]:
    if request.scopes:
        raise ValidationFailed("scopes: a token of the kind 'agent' has no scopes.", field="scopes")
    agent = agent_store.get(tx, request.agent_id, person.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{request.agent_id}'.")
    person.require(agent.team_id, "operator", "enrol")
    if agent.status == "revoked":
        raise Conflict("This agent was revoked; enroll it again.")
    return _add(tx, "agent", person, request, agent.team_id, now, agent_id=agent.id)


def _add(
    tx: Tx,
    kind: wire.Kind,
    person: Person,
    request: EnrollmentTokenRequest | TokenRequest,
    team_id: str,
    now: datetime,
    **values: Any,
) -> tuple[Token, str]:
    named = {"name": _printable("name", request.name), "created_by": person.id, "team_id": team_id}
    return issue(tx, kind, now, now + timedelta(seconds=request.expires_in), **named, **values)


def issue(tx: Tx, kind: wire.Kind, now: datetime, expires: datetime, **values: Any) -> tuple[Token, str]:
    """Create a token without checking rights; return it and its secret. ``values`` are fields of :class:`Token`."""
    secret = (OPERATOR_PREFIX if kind == "operator" else AGENT_PREFIX) + secrets.token_urlsafe(32)
    token = Token(
        id=f"token-{uuid.uuid4()}",
        kind=kind,
        hash=digest(secret),
        created_at=now,
        expires_at=expires,
        **values,
    )
    token_store.add(tx, token)
    audit.note(tx, "token.add", token.id, now, token.team_id, kind=kind, name=token.name, scopes=token.scopes)
    return token, secret


def _network(text: str) -> str:
    try:
        return str(ipaddress.ip_network(text.strip(), strict=False))
    except ValueError:
        raise ValidationFailed(
            f"ranges: '{text}' is not a network; write it like 192.0.2.0/24.", field="ranges"
        ) from None


def _is_in_ranges(peer: str, ranges: list[str]) -> bool:
    try:
        address = ipaddress.ip_address(peer)
    except ValueError:
        return False
    address = getattr(address, "ipv4_mapped", None) or address
    return any(address in ipaddress.ip_network(text) for text in ranges)


def _tags(tags: list[str]) -> list[str]:
    return sorted({_printable("tags", tag) for tag in tags})


def _printable(field: str, text: str) -> str:
    text = text.strip()
    if not text or not text.isprintable():
        raise ValidationFailed(f"{field}: use printable characters.", field=field)
    return text
