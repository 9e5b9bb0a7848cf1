"""Enrolment by the device flow (an agent shows a code, a user allows it), or unattended by an enrollment token.

Error codes and their order follow RFC 8628. A code is allowed or denied once and used once, and the agent that
registers must match the data that the user saw.
"""

import secrets
import uuid
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import audit, tokens
from nanny_ops.control.accounts.keyring import Keyring, digest
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store, enrollment_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.scripts.signature import offered
from nanny_ops.errors import (
    AccessDenied,
    AgentRevoked,
    AuthorizationPending,
    Conflict,
    ExpiredToken,
    InvalidGrant,
    NotFound,
    SlowDown,
)
from nanny_ops.protocol.agents.enrollment import (
    DEVICE_CODE_LIFETIME,
    POLL_INTERVAL,
    USER_CODE_ALPHABET,
    USER_CODE_LENGTH,
    AgentIdentity,
    DeviceAuthStart,
    DeviceAuthStarted,
    Refresh,
    Register,
    RegisterWithToken,
    TokenAnswer,
)
from nanny_ops.protocol.text.clock import stamp

#: Seconds added to the interval each time an agent polls too fast (RFC 8628, section 3.5).
PENALTY = 5
#: Days of silence after which a refresh token no longer works.
REFRESH_DAYS = 90
#: Fields in which the request that the user saw and the registration must agree, if both have a value.
IDENTITY_FIELDS = ("hostname", "all_ips")


@dataclass(frozen=True)
class Outcome:
    """A response or a refusal; changes are committed in both cases."""

    answer: TokenAnswer | None = None
    refusal: Exception | None = None


def start(tx: Tx, request: DeviceAuthStart, peer: str, public_url: str, now: datetime) -> DeviceAuthStarted:
    """Start a request and return its device code and user code."""
    device_code, user_code = str(uuid.uuid4()), _free_user_code(tx)
    claims = {"hostname": request.hostname, "all_ips": list(request.all_ips), "name": request.name}
    expires = now + timedelta(seconds=DEVICE_CODE_LIFETIME)
    enrollment_store.add_code(
        tx,
        enrollment_store.DeviceCode(
            digest(device_code), user_code, "pending", claims, peer, POLL_INTERVAL, None, now, expires
        ),
    )
    page = f"{public_url}/device"
    return DeviceAuthStarted(
        device_code=device_code,
        user_code=user_code,
        verification_uri=page,
        expires_in=DEVICE_CODE_LIFETIME,
        verification_uri_complete=f"{page}?user_code={user_code}",
    )


def describe(tx: Tx, person: Person, user_code: str, now: datetime) -> dict[str, Any]:
    """Return what the machine behind a pending code claims about itself. Raises NotFound, Forbidden."""
    person.teams_for("operator", "read")
    code = _undecided(tx, user_code, now)
    return {
        "user_code": code.user_code,
        "claimed": code.claims,
        "peer": code.peer,
        "requested_at": code.created_at.isoformat().replace("+00:00", "Z"),
        "expires_in": (code.expires_at - now) // timedelta(seconds=1),
    }


def decide(tx: Tx, person: Person, user_code: str, *, allow: bool, now: datetime, team: str = "") -> None:
    """Allow or deny a pending request, once; an allowed agent joins the team.

    Raises NotFound, Conflict, Forbidden, and ValidationFailed if the team is ambiguous.
    """
    team_id = person.team_for("operator", "enrol", team) if allow else person.teams_for("operator", "enrol")[0]
    code = _undecided(tx, user_code, now)
    enrollment_store.change_code(
        tx,
        code.device_hash,
        status="approved" if allow else "denied",
        decided_by=person.id,
        decided_at=now,
        team_id=team_id,
    )
    claimed = str(code.claims.get("hostname", ""))
    audit.note(tx, "allow" if allow else "deny", code.user_code, now, team_id, hostname=claimed, peer=code.peer)


def register(tx: Tx, request: Register, peer: str, keyring: Keyring, now: datetime) -> Outcome:
    """Answer a poll: tokens if a user has allowed the request, else an error of RFC 8628."""
    code = enrollment_store.code_by_device(tx, digest(request.device_code))
    if code is None:
        return Outcome(refusal=InvalidGrant("Unknown device code; start the enrollment again."))
    refusal = _refusal(code, now)
    if code.status == "pending" and not isinstance(refusal, ExpiredToken):
        return Outcome(refusal=_polled(tx, code, request, peer, now))
    if refusal is not None:
        return Outcome(refusal=refusal)
    if (difference := _differs(code, request)) is not None:
        enrollment_store.change_code(tx, code.device_hash, status="denied")
        return Outcome(
            refusal=AccessDenied(
                f"{difference} differs from the request that was approved; start the enrollment again."
            )
        )
    hostname = request.hostname or code.claims.get("hostname", "")
    agent = _enroll(tx, request, now, team_id=code.team_id or "", hostname=hostname, enrolled_by=code.decided_by)
    enrollment_store.change_code(tx, code.device_hash, status="used", agent_id=agent.id)
    return Outcome(_tokens(tx, keyring, _family(tx, agent, now), now))


def register_with_token(
    tx: Tx, request: RegisterWithToken, secret: str, peer: str, keyring: Keyring, now: datetime
) -> TokenAnswer:
    """Enrol an agent by an enrollment token; a repeated attempt returns the same agent and uses the token once.

    Raises TokenInvalid, TokenExpired, AgentRevoked, and Forbidden where the token is used up or out of its range.
    """
    token = tokens.allowed(tx, secret, peer, now)
    attempt = digest(f"{token.id}|{request.attempt!a}") if request.attempt else None
    agent = agent_store.by_attempt(tx, attempt) if attempt else None
    if agent is None:
        tokens.spend(tx, token, now)
        values = {"tags": token.tags, "attempt": attempt, "enrolled_by": token.id}
        agent = _enroll(tx, request, now, team_id=token.team_id, hostname=request.hostname, **values)
    elif agent.status == "revoked":
        raise AgentRevoked
    else:  # only the last response counts: a client that repeats has lost the earlier one
        enrollment_store.revoke_families(tx, agent.id, now)
    return _tokens(tx, keyring, _family(tx, agent, now), now)


def refresh(tx: Tx, request: Refresh, keyring: Keyring, now: datetime) -> Outcome:
    """Exchange a refresh token for the next pair of tokens.

    The token before the newest one gets the same response again, since the reply may have been lost. An older one was
    copied, which revokes the family (RFC 9700, section 4.14).
    """
    claims = keyring.read_refresh(request.refresh_token)
    family = enrollment_store.family(tx, claims.family)
    if family is None or not keyring.is_genuine(request.refresh_token, claims, family.salt):
        return Outcome(refusal=InvalidGrant("Unknown refresh token; enroll the agent again."))
    agent = agent_store.find(tx, family.agent_id)
    if agent is None or agent.status == "revoked":
        return Outcome(refusal=AgentRevoked())
    if family.revoked_at is not None:
        return Outcome(refusal=InvalidGrant("This refresh token was used twice; enroll the agent again."))
    # A token that is newer than the database shows a restore, which has also set back the time of the last use.
    if claims.generation <= family.generation and _is_stale(family, now):
        return Outcome(
            refusal=InvalidGrant(
                f"This refresh token has expired after {REFRESH_DAYS} days without use; enroll the agent again."
            )
        )
    if claims.generation < family.generation - 1:
        enrollment_store.change_family(tx, family.id, revoked_at=now)
        duplicate_service.flag(tx, agent.id, duplicate_service.COPIED, now)
        audit.note(tx, "refresh.reused", agent.id, now, agent.team_id, hostname=agent.hostname)
        return Outcome(refusal=InvalidGrant("This refresh token was used before; enroll the agent again."))
    newest = max(family.generation, claims.generation + 1)
    enrollment_store.change_family(tx, family.id, generation=newest, used_at=now)
    return Outcome(_tokens(tx, keyring, replace(family, generation=newest), now))


def identity(tx: Tx, agent: HostAgent, expires: float) -> AgentIdentity:
    """Return the agent that a token belongs to; ``expires`` in seconds since the epoch."""
    until = stamp(datetime.fromtimestamp(expires, UTC))
    return AgentIdentity(agent_id=agent.id, expires_at=until, signing_keys=offered(tx, agent.team_id))


def _undecided(tx: Tx, user_code: str, now: datetime) -> enrollment_store.DeviceCode:
    code = enrollment_store.code_by_user(tx, "".join(sign for sign in user_code.upper() if sign.isalnum()))
    if code is None or code.expires_at <= now:
        raise NotFound("No agent is waiting with this code. Codes expire after ten minutes.")
    if code.status != "pending":
        raise Conflict("This code was already allowed or denied; start the enrollment again on the machine.")
    return code


def _refusal(code: enrollment_store.DeviceCode, now: datetime) -> Exception | None:
    if code.status == "used":
        return InvalidGrant("This device code was already used.")
    if code.status == "denied":
        return AccessDenied()
    if code.expires_at <= now:
        return ExpiredToken()
    return None


def _polled(tx: Tx, code: enrollment_store.DeviceCode, request: Register, peer: str, now: datetime) -> Exception:
    # Agents add a jitter of 10 %.
    early = code.polled_at is not None and now - code.polled_at < timedelta(seconds=code.poll_interval) * 0.9
    # Show the user the data of the poll if the first request had none.
    fields = {
        name: getattr(request, name) for name in (*IDENTITY_FIELDS, "platform", "version") if getattr(request, name)
    }
    enrollment_store.change_code(
        tx,
        code.device_hash,
        polled_at=now,
        poll_interval=code.poll_interval + (PENALTY if early else 0),
        claims={**fields, **{name: value for name, value in code.claims.items() if value}},
        peer=peer,
    )
    return SlowDown() if early else AuthorizationPending()


def _differs(code: enrollment_store.DeviceCode, request: Register) -> str | None:
    for name in IDENTITY_FIELDS:
        shown, claimed = code.claims.get(name), getattr(request, name)
        if shown and claimed and shown != claimed and sorted(shown) != sorted(claimed):
            return name
    return None


def _enroll(tx: Tx, request: Register | RegisterWithToken, now: datetime, **values: Any) -> agent_store.Agent:
    agent = agent_store.Agent(
        id=f"agent-{uuid.uuid4()}",
        platform=request.platform,
        platform_family=request.platform_family,
        version=request.version,
        primary_ip=request.primary_ip,
        kernel_version=request.kernel_version,
        os_type=request.os_type,
        all_ips=list(request.all_ips),
        status="active",
        created_at=now,
        **values,
    )
    agent_store.add(tx, agent)
    audit.note(tx, "enrol", agent.id, now, agent.team_id, hostname=agent.hostname, allowed_by=agent.enrolled_by)
    return agent


def _family(tx: Tx, agent: agent_store.Agent, now: datetime) -> enrollment_store.RefreshFamily:
    family = enrollment_store.RefreshFamily(uuid.uuid4().hex, agent.id, agent.team_id, 1, secrets.token_hex(16), now)
    enrollment_store.add_family(tx, family)
    return family


def _tokens(tx: Tx, keyring: Keyring, family: enrollment_store.RefreshFamily, now: datetime) -> TokenAnswer:
    return TokenAnswer(
        access_token=keyring.access_token(family.agent_id, "agent", now),
        refresh_token=keyring.refresh_token(family.id, family.generation, family.salt),
        agent_id=family.agent_id,
        signing_keys=offered(tx, family.team_id),
    )


def _is_stale(family: enrollment_store.RefreshFamily, now: datetime) -> bool:
    return (family.used_at or family.created_at) + timedelta(days=REFRESH_DAYS) <= now


def _free_user_code(tx: Tx) -> str:
    while True:
        code = "".join(secrets.choice(USER_CODE_ALPHABET) for _ in range(USER_CODE_LENGTH))
        if enrollment_store.code_by_user(tx, code) is None:
            return code
