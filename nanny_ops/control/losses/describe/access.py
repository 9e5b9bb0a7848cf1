"""What is lost with an agent, a token, a key, a team or an account."""

from collections.abc import Iterable

from nanny_ops.control.accounts import team_key, tokens
from nanny_ops.control.accounts.store import second_factor_store, team_store, token_store, user_store
from nanny_ops.control.admin import account, left_behind
from nanny_ops.control.admin import team as admin_team
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.agents.agent_service import seen_by
from nanny_ops.control.db.database import Tx
from nanny_ops.control.losses import originals
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.losses.describe.context import Context, Found, command, named
from nanny_ops.control.losses.describe.orders import guests_of
from nanny_ops.control.scripts.store import signature_store
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.team import AgentMove, MemberRequest
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.user import LeftBehind, UserChange


def revoke_agent(context: Context, key: str) -> Found:
    """Describe the revocation of an agent."""
    agent = seen_by(context.tx, context.person, key)
    context.person.require(agent.team_id, "operator", "enrol")
    if agent.status == "revoked":
        return
    text = f"The agent {agent.hostname} ({agent.id}) loses its access; to return, its machine needs 'nanny-ops join'."
    if guests := guests_of(context, agent.team_id, agent.id):
        text += f" Until another agent has the node, nothing patches its {named(guests, 'guest')}."
    yield Loss(code="agent", text=text, names=[agent.hostname, *guests], final=True)


def move_agent(context: Context, key: str) -> Found:
    """Describe the move of an agent to another team."""
    agent = seen_by(context.tx, context.person, key)
    context.person.require(agent.team_id, "admin")
    move = context.body(AgentMove)
    if context.person.team_for("admin", named=move.team_id) != agent.team_id:
        team, more = team_store.names(context.tx)[agent.team_id], ["--cluster"] if move.cluster else []
        moved = f"the cluster of {agent.hostname}" if more else agent.hostname
        text = f"The schedules, team-wide holds and notifications of {team} no longer cover {moved} and its guests."
        undo = command("agent", "move", agent.id, *more, to=team)
        yield Loss(code="cover", text=text, names=[agent.hostname], asks=False, undo=undo)


def revoke_token(context: Context, key: str) -> Found:
    """Describe the revocation of a token."""
    token = token_store.get(context.tx, key, tokens.visible(context.person, (*tokens.FLEET, *tokens.OWN)))
    if token is not None and tokens.condition(token, context.now) == "usable":
        use = f"last used on {token.last_used_at:%Y-%m-%d}" if token.last_used_at else "no use is recorded"
        text = f"The token {token.name} stops working at once ({use})."
        yield Loss(code="tokens", text=text, names=[token.name], final=True)


def retire_key(context: Context, key: str) -> Found:
    """Describe the retirement of a signing key."""
    context.person.teams_for("admin")
    for row in signature_store.named(context.tx, key, context.person.teams):
        if row.retired_at is None:
            text = (
                f"The signatures of the key {row.name} ({row.key_id}) stop counting: agents refuse the scripts and "
                "releases that no other trusted key has signed."
            )
            yield Loss(code="signing_key", text=text, names=[row.key_id], final=True)


def renew_team_key(context: Context, team: str) -> Found:
    """Describe the replacement of a team's SSH key."""
    key = team_key.get_public_key(context.tx, context.person, team, context.settings)
    if key is not None and key.source != team_key.SETTING:
        yield originals.TeamKey.read(context.tx, key.team_id)
        text = (
            f"The SSH key {key.fingerprint} is replaced: playbooks cannot reach a machine until the new key is "
            "installed there."
        )
        yield Loss(code="team_key", text=text, names=[key.fingerprint])


def remove_team(context: Context, key: str) -> Found:
    """Describe the removal of a team."""
    team, content = admin_team.removable(context.tx, context.person, key, context.now, purge=context.has_flag("purge"))
    if orders := len(team_content_store.operation_ids(context.tx, team.id)):
        content["orders"] = orders
    if team_store.key(context.tx, team.id):
        content["SSH keys"] = 1
    listed = f"{admin_team.describe_content(content)}, and " if content else ""
    text = f"The team {team.name} is deleted with {listed}all its history but the audit log."
    yield Loss(code="team", text=text, names=[team.name], final=True)


def end_role(context: Context, team: str, key: str) -> Found:
    """Describe the end or the replacement of a role in a team."""
    team_id = context.person.team_for("admin", named=team)
    user = user_store.by_email(context.tx, key) if "@" in key else user_store.get(context.tx, key)
    if user is not None:
        role = context.body(MemberRequest).role if context.request.method == "PUT" else None
        yield from _role(context, user, team_id, role)
        yield from _ended_with(context, user.id, [team_id])


def remove_user(context: Context, key: str) -> Found:
    """Describe the removal of an account."""
    user = account.visible(context.tx, context.person, key)
    account.spare_admins(context.tx, context.person, user, "remove")
    yield originals.Account.read(context.tx, user.id)
    text = f"The account {user.email} is deleted, with its roles and its ways to sign in."
    yield Loss(code="account", text=text, names=[user.email])
    if names := loss_store.token_names(context.tx, user.id, context.now):
        yield Loss(code="tokens", text=f"That revokes its {named(names, 'API token')}.", names=names, final=True)
    yield from _enrollment_tokens(context, user.id)
    yield from _ended_with(context, user.id, context.person.teams_as("admin"))


def change_user(context: Context, key: str) -> Found:
    """Describe the disabling of an account, and a new role or name."""
    user, change = account.visible(context.tx, context.person, key), context.body(UserChange)
    if change.disabled and not user.disabled:
        text = f"The sessions of {user.email} end, and its API tokens stop working."
        yield Loss(code="sessions", text=text, asks=False, undo=command("user", "enable", email=user.email))
    if change.disabled:
        yield from _enrollment_tokens(context, user.id)
    if change.name and change.name != user.name:
        undo = command("user", "change", email=user.email, name=user.name)
        yield Loss(code="settings", text=f"{user.email} is no longer named {user.name}.", asks=False, undo=undo)
    team = change.team_id or context.person.chosen
    if change.role and (team or change.role != "admin"):
        if user.is_admin:
            undo = command("user", "change", email=user.email, role="admin")
            yield Loss(code="role", text=f"{user.email} is no longer admin of the installation.", asks=False, undo=undo)
        else:
            for team_id in [context.person.team_named(team)] if team else team_store.roles_of(context.tx, user.id):
                yield from _role(context, user, team_id, change.role)
    if change.disabled or change.role == "viewer":
        yield from _ended_with(context, user.id, context.person.teams_as("admin"))


def set_password(context: Context, key: str) -> Found:
    """Describe a new password."""
    person = context.person
    email = person.email if key == person.id else account.visible(context.tx, person, key).email
    yield Loss(code="sessions", text=f"The earlier password and sessions of {email} end.", names=[email], asks=False)


def end_left_behind(context: Context, key: str) -> Found:
    """Describe the end of what a former operator has made."""
    context.person.teams_for("admin")
    yield from _left_behind(left_behind.find(context.tx, context.person, context.now, key))


def end_second_factor(context: Context, action: str) -> Found:
    """Describe the removal of the person's second factor, or of its recovery codes."""
    context.person.allow("admin")
    yield from second_factor(context.tx, context.person.id, context.person.email, only_codes=action != "remove")


def second_factor(tx: Tx, user_id: str, email: str, *, only_codes: bool = False) -> list[Loss]:
    """Return the loss of a second factor, if the account has one."""
    if (factor := second_factor_store.get(tx, user_id)) is None:
        return []
    codes = counted(len(factor.recovery_hashes), "unused recovery code")
    text = f"{email} loses its {codes}." if only_codes else f"{email} loses its second factor, with {codes}."
    return [Loss(code="second_factor", text=text, names=[email], final=True)]


def _role(context: Context, user: user_store.User, team_id: str, new: object) -> Found:
    old = team_store.roles_of(context.tx, user.id).get(team_id)
    if old and old != new:
        team = team_store.names(context.tx)[team_id]
        undo = command("team", "join", team, email=user.email, role=old)
        text = f"{user.email} loses the role {old} in the team {team}."
        yield Loss(code="role", text=text, names=[user.email], asks=False, undo=undo)


def _enrollment_tokens(context: Context, user_id: str) -> Found:
    found = left_behind.enrollment_tokens(context.tx, user_id, context.now)
    if names := [token.name for token in found if token.team_id in context.person.teams_as("admin")]:
        text = f"That revokes its {named(names, 'enrollment token')}; enrolled agents keep working."
        yield Loss(code="tokens", text=text, names=names, asks=False, final=True)


def _ended_with(context: Context, user_id: str, teams: Iterable[str]) -> Found:
    if context.has_flag("end_left_behind"):
        made = [item for team_id in teams for item in left_behind.made_in(context.tx, team_id, context.now)]
        yield from _left_behind([item for item in made if item.user_id == user_id])


def _left_behind(items: list[LeftBehind]) -> Found:
    if names := [item.name for item in items if item.kind != "schedule"]:
        text = f"This revokes {named(names, 'token')} of machines; an agent that uses one stops working."
        yield Loss(code="tokens", text=text, names=names, final=True)
    for item in items:
        if item.kind == "schedule":
            undo = command("schedule", "resume", item.name)
            yield Loss(code="schedule", text=f"The schedule {item.name} is paused.", asks=False, undo=undo)
