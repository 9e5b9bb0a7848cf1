"""Resolve a token to its principal."""

import secrets
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import structlog

from nanny_ops.control.accounts import tokens
from nanny_ops.control.accounts.audit import RIGHTS
from nanny_ops.control.accounts.identity import NO_HASH
from nanny_ops.control.accounts.keyring import Audience, Claims, Keyring
from nanny_ops.control.accounts.principal import HostAgent, Person, Principal
from nanny_ops.control.accounts.store import audit_store, second_factor_store, team_store, token_store, user_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.grouped_read import GroupedRead
from nanny_ops.errors import AgentRevoked, Forbidden, TokenExpired, TokenInvalid, Unavailable
from nanny_ops.protocol.agents.enrollment import ACCESS_TOKEN_LIFETIME

log = structlog.get_logger()
#: Maximum number of cached tokens; the least recently used one is evicted.
CACHE_SIZE = 20_000
#: Seconds after which a token is looked up again although no change of rights was logged.
CACHE_SECONDS = 600.0
#: Seconds between two checks for rights that another process has changed, and the minimum after a notification.
RECHECK_INTERVAL, MIN_RECHECK_INTERVAL = 5.0, 0.1
#: Seconds for which the tokens of agents are collected before they are looked up.
LOOKUP_PAUSE = 0.05
SIGNED_OUT = "The token was revoked by signing out; sign in again."
#: Begins the id of a session of single sign-on, whose second factor is the provider's.
BY_PROVIDER = "sso-"
#: Begins the id of a session of root on this machine, who has given no password and could remove a second factor.
BY_ROOT = "root-"


class Sessions:
    """Resolves tokens and caches the results until rights change.

    Code that changes rights in this process calls :meth:`forget`. Changes by other processes are found in the audit
    log, which is read once for all tokens.
    """

    def __init__(self, keyring: Keyring, database: Database, requires_code: Callable[[], bool] = lambda: False) -> None:
        """Start with an empty cache; ``requires_code`` says whether a password alone is not enough at present."""
        self._requires_code = requires_code
        self.keyring = keyring
        self._database = database
        self._known: OrderedDict[str, tuple[Principal, Claims, float]] = OrderedDict()
        self._forgotten = 0
        self._agents = GroupedRead(database, _find_agents, LOOKUP_PAUSE)
        #: Up to which entry the audit log was read, when, and for how many seconds that is valid.
        self._audited: int | None = None
        self._checked_at, self._trusted = 0.0, 0.0

    async def resolve(self, token: str, now: datetime) -> tuple[Principal, Claims]:
        """Return the token's principal. Raises TokenInvalid, TokenExpired, AgentRevoked or Forbidden."""
        principal, claims = await self._resolve(token, now)
        if isinstance(principal, Person) and principal.by_password_alone and self._requires_code():
            raise TokenInvalid("Every account here now needs a second factor; sign in again to set one up.")
        return principal, claims

    async def _resolve(self, token: str, now: datetime) -> tuple[Principal, Claims]:
        if not 0 <= now.timestamp() - self._checked_at < self._trusted:
            await self._check_rights(now.timestamp())
        known = self._known.get(token)
        # The use of an opaque token is recorded once a minute, when it is looked up.
        longest = tokens.LAST_USED_INTERVAL if tokens.is_opaque(token) else CACHE_SECONDS
        if known is None or not 0 <= now.timestamp() - known[2] < longest:
            return await self._look_up(token, now)
        if known[1].expires <= now.timestamp():
            self._known.pop(token, None)
            raise TokenExpired
        return known[0], known[1]

    def recheck(self) -> None:
        """Check for changed rights at the next request: another process may have sent a notification."""
        self._trusted = MIN_RECHECK_INTERVAL

    async def _check_rights(self, at: float) -> None:
        """Clear the cache if rights have changed since the last check."""
        self._checked_at, self._trusted = at, RECHECK_INTERVAL  # concurrent requests need not check as well
        try:
            last, actions = await self._database.read(lambda tx: audit_store.actions_after(tx, self._audited))
        except Unavailable:
            self._trusted = 0.0
            raise
        self._audited = last
        if any(action.partition(".")[0] in RIGHTS for action in actions):
            self.forget_all()

    async def _look_up(self, token: str, now: datetime) -> tuple[Principal, Claims]:
        before = self._forgotten
        if tokens.is_opaque(token):
            principal, claims = await self._look_up_opaque(token, now)
        else:
            claims = self.keyring.read_access(token, now)
            principal = await self._find_principal(claims)
        if before == self._forgotten:  # otherwise rights changed during the read, and this result may be stale
            self._known[token] = (principal, claims, now.timestamp())
            self._known.move_to_end(token)
            if len(self._known) > CACHE_SIZE:
                self._known.popitem(last=False)
        return principal, claims

    async def _find_principal(self, claims: Claims) -> Principal:
        if claims.audience != "agent":
            return await self._database.read(lambda tx: _signed_in(tx, claims))
        agent, signed_out = await self._agents.get(claims)
        if signed_out:
            raise TokenInvalid(SIGNED_OUT)
        return _agent(agent)

    async def _look_up_opaque(self, secret: str, now: datetime) -> tuple[Principal, Claims]:
        found, principal = await self._database.read(lambda tx: _holder(tx, secret, now))
        since = now - timedelta(seconds=tokens.LAST_USED_INTERVAL)
        use = {"token": found.id, "now": now, "since": since}
        if found.kind == "agent" and found.last_used_at is not None:  # a whole fleet may have such tokens
            self._database.note(token_store.TOUCH, found.id, use)
        elif found.last_used_at is None or found.last_used_at <= since:
            try:
                await self._database.write(lambda tx: tx.execute(token_store.TOUCH, use))
            except Unavailable as error:  # users must still be able to read while the disk is full
                log.warning("use of a token not noted", token=found.id, reason=error.message)
        audience: Audience = "agent" if found.kind == "agent" else "user"
        return principal, Claims(principal.id, audience, found.id, int(found.expires_at.timestamp()))

    def forget(self, subject: str) -> None:
        """Evict a user, agent or token from the cache; call it when their rights have changed."""
        self._forgotten += 1
        for token in [token for token, (caller, *_) in self._known.items() if subject in {caller.id, caller.token_id}]:
            del self._known[token]

    def forget_all(self) -> None:
        """Clear the cache; call it when teams have changed."""
        self._forgotten += 1
        self._known.clear()


def begin(keyring: Keyring, user_id: str, now: datetime, *, by_provider: bool = False) -> dict[str, Any]:
    """Return the tokens of a new session, as OAuth 2.0 names them."""
    session = (BY_PROVIDER if by_provider else "") + secrets.token_hex(12)
    return _tokens(keyring, user_id, session, now.timestamp(), now)


def begin_for_root(keyring: Keyring, user_id: str, former: str, now: datetime) -> dict[str, Any]:
    """Return the tokens of a session whose id shows root's other programs that it continues the ``former`` one."""
    return _tokens(keyring, user_id, BY_ROOT + former.removeprefix(BY_ROOT), now.timestamp(), now)


def renew(tx: Tx, keyring: Keyring, token: str, now: datetime) -> dict[str, Any]:
    """Exchange the refresh token of a session for fresh tokens. Raises TokenInvalid, TokenExpired, Forbidden.

    The old one stays valid until it expires: programs that share it may renew at the same moment.
    """
    claims = keyring.read_session(token, now)
    if user_store.is_revoked(tx, claims.session):
        raise TokenInvalid(SIGNED_OUT)
    _user(tx, claims.user_id, claims.issued)
    return _tokens(keyring, claims.user_id, claims.session, claims.began, now)


def _tokens(keyring: Keyring, user_id: str, session: str, began: float, now: datetime) -> dict[str, Any]:
    return {
        "access_token": keyring.access_token(user_id, "user", now, session),
        "token_type": "bearer",
        "expires_in": ACCESS_TOKEN_LIFETIME,
        "refresh_token": keyring.session_token(user_id, session, began, now),
    }


def _find_agents(tx: Tx, presented: Sequence[Claims]) -> list[tuple[agent_store.Agent | None, bool]]:
    """Return the agent of each token, and whether the token is revoked."""
    found = agent_store.get_many(tx, {claims.subject for claims in presented})
    revoked = user_store.revoked_among(tx, [claims.jti for claims in presented])
    return [(found.get(claims.subject), claims.jti in revoked) for claims in presented]


def _signed_in(tx: Tx, claims: Claims) -> Person:
    if user_store.is_revoked(tx, claims.jti):
        raise TokenInvalid(SIGNED_OUT)
    user = _user(tx, claims.subject, claims.issued)
    by_password = user.password_hash != NO_HASH and not claims.jti.startswith((BY_PROVIDER, BY_ROOT))
    return replace(as_person(tx, user), by_password_alone=by_password and second_factor_store.get(tx, user.id) is None)


def _holder(tx: Tx, secret: str, now: datetime) -> tuple[token_store.Token, Principal]:
    found = tokens.presented(tx, secret, now)
    if found.kind == "agent" and found.agent_id is not None:
        return found, replace(_agent(agent_store.find(tx, found.agent_id)), token_id=found.id)
    if found.kind != "operator":
        raise TokenInvalid("This token enrolls agents, and does nothing else.")
    owner = as_person(tx, _user(tx, found.created_by))
    role = owner.roles.get(found.team_id)
    if role is None:
        raise Forbidden("The creator of this token is no longer in its team.")
    # Never an admin of the installation, even if its creator is: a token works in one team.
    scoped = replace(owner, is_admin=False, roles={found.team_id: role}, scopes=frozenset(found.scopes))
    return found, replace(scoped, token_id=found.id)


def _user(tx: Tx, user_id: str, issued: float | None = None) -> user_store.User:
    user = user_store.get(tx, user_id)
    if user is None:
        raise TokenInvalid
    if user.disabled:
        raise Forbidden("This account is disabled.", disabled=True)
    if issued is not None and user.sessions_since is not None and issued < user.sessions_since.timestamp():
        raise TokenInvalid("The password or the second factor was changed since; sign in again.")
    return user


def _agent(agent: agent_store.Agent | None) -> HostAgent:
    if agent is None:
        raise TokenInvalid
    if agent.status == "revoked":
        raise AgentRevoked
    return HostAgent(agent.id, agent.team_id, agent.hostname, dialect=agent.dialect)


def as_person(tx: Tx, user: user_store.User) -> Person:
    """Return a stored user with the roles they have now."""
    names = team_store.names(tx)
    held = team_store.roles_of(tx, user.id)
    roles = dict.fromkeys(names, "admin") if user.is_admin else held
    known = {team_id: names[team_id] for team_id in roles}
    return Person(user.id, user.email, user.name, user.is_admin, roles, team_names=known, home=held.keys())
