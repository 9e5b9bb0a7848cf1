"""Tokens that expire while an agent or a program uses them."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.presence.absence import renewal_of_static_token
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.installation.problem import Problem
from nanny_ops.protocol.action import Action, Advice

#: A token that was made for no longer than the notice is meant to end.
NOTICE = timedelta(days=14)
#: Covers a monthly job.
IN_USE = timedelta(days=35)


def find(tx: Tx, team_id: str, now: datetime) -> Iterator[Problem]:
    """Yield a team's tokens that expire soon; that of a program also for a while afterwards."""
    used = installation_store.used_tokens(tx, team_id, now - IN_USE)
    for token in {token.agent_id or token.id: token for token in used}.values():  # of an agent, the one used last
        if token.expires_at - now > NOTICE or token.expires_at - token.created_at <= NOTICE:
            continue
        has_expired = token.expires_at <= now
        end = f"{'expired' if has_expired else 'expires'} on {token.expires_at:%Y-%m-%d}"
        agent = agent_store.find(tx, token.agent_id) if token.agent_id else None
        if agent is None:  # the whole team reads this, and only its owner and admins may see its name
            title = f"A token that a program uses {end}"
            scopes = [word for scope in token.scopes for word in ("--scope", scope)]
            detail = Advice.of(
                Action.LIST_TOKENS(),
                " shows the token's name. Create a new token with ",
                Action.ADD_TOKEN("NAME", *scopes),
                ", give it to the program, and run ",
                Action.REVOKE_TOKEN(token.id),
                ".",
            )
        elif agent.status == "revoked" or has_expired:  # it is locked out, which is a problem of its own
            continue
        else:
            title = f"The token of the agent on {agent.hostname} {end}"
            detail = Advice.of("The agent needs a new token. ", renewal_of_static_token(agent.id))
        path = "/console/tokens"
        yield Problem(code="token_expires", subject=token.id, tone="warn", title=title, advice=detail, path=path)
