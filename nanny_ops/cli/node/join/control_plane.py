"""Requests to the control plane with the identity of this machine's agent."""

import asyncio
from dataclasses import replace

from nanny_ops.agent.app import Dependencies, make_anonymous_post, make_client
from nanny_ops.agent.client import Response
from nanny_ops.agent.enrollment import Tokens, TokenStore
from nanny_ops.agent.settings import CREDENTIAL, CREDENTIAL_STORE, Settings, static_token
from nanny_ops.agent.static_token import FixedToken
from nanny_ops.cli.node.state_owner import as_owner
from nanny_ops.errors import AgentRevoked, IdentityRefused, NotRegistered, Rejected, TokenFileBroken
from nanny_ops.protocol.agents.join import JoinProgress

#: Where the Ansible role saves an agent's static token.
STATIC_TOKEN = CREDENTIAL_STORE / f"{CREDENTIAL}token"


def with_saved_token(settings: Settings) -> Settings:
    """Return settings with the static token that systemd passes to the daemon, if there is one."""
    if not (settings.token or settings.token_file) and STATIC_TOKEN.exists():
        return replace(settings, token_file=str(STATIC_TOKEN))
    return settings


def has_identity(settings: Settings) -> bool:
    """Return whether this machine has a control plane, and a token for it."""
    return bool(settings.url and (settings.token_path.exists() or settings.token or settings.token_file))


def request(settings: Settings, dependencies: Dependencies, method: str, path: str) -> Response | None:
    """Return the response; None if the machine has no identity that the control plane accepts.

    Raises Unreachable, Rejected.
    """
    client, static = make_client(settings, dependencies), static_token(settings)

    async def send() -> Response:
        try:
            store, post = TokenStore(settings.token_path), make_anonymous_post(client)
            client.tokens = FixedToken(static) if static else Tokens(store, post, dependencies.now)
            return await client.request(method, path, tries=2)
        finally:
            await client.close()

    try:
        with as_owner(settings.token_path.parent):  # an expired token is renewed, in the daemon's file
            return asyncio.run(send())
    except (NotRegistered, TokenFileBroken, IdentityRefused, AgentRevoked):
        return None
    except Rejected as error:
        if error.details.get("status") == 401 and error.details.get("error"):  # a proxy's 401 has no code
            return None
        raise


def progress(settings: Settings, dependencies: Dependencies) -> JoinProgress | None:
    """Return the state of this machine's cluster; None and errors as :func:`request`."""
    answer = request(settings, dependencies, "GET", "/api/join/progress")
    return answer.read(JoinProgress) if answer else None
