"""Teams: created, renamed and deleted by admins of the installation; admins of a team manage its members.

Only members of a team can see and change its data. :func:`move` moves an agent with all its data to another team, for
admins of both.
"""

import re
import uuid
from collections import Counter
from dataclasses import replace
from datetime import datetime
from typing import cast

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store, user_store
from nanny_ops.control.accounts.store.team_store import Team
from nanny_ops.control.admin import account, left_behind
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.agents.agent_service import seen_by
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import data_handover
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.rollouts import approval
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol import team as wire
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.user import Role

NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,63}")
#: Content with which a team cannot even be purged.
BLOCKING_CONTENT = ("agents", "open playbook runs")
#: What to do about such content, and about any other.
PURGE_HINT = "Move its agents or revoke them, and wait for its runs or cancel them."
CONTENT_HINT = "Move its agents ('nanny-ops agent move'); 'purge' (--purge) deletes the rest with the team."


def page(tx: Tx, person: Person, limit: int, offset: int, name: str = "") -> tuple[list[wire.Team], int]:
    """Return a page of a person's teams by name, and the total number."""
    found, total = team_store.page(tx, person.teams, limit, offset, name)
    return [to_response(person, team) for team in found], total


def detail(tx: Tx, person: Person, team: Team, now: datetime) -> wire.TeamDetail:
    """Return a team with counts of its content."""
    return wire.TeamDetail(**vars(to_response(person, team)), content=team_content_store.count(tx, team.id, now))


def to_response(person: Person, team: Team) -> wire.Team:
    """Return a team as the API shows it to a person."""
    return wire.Team(
        id=team.id,
        name=team.name,
        role=person.roles.get(team.id) or ("admin" if person.is_admin else ""),  # a new team is in nobody's roles yet
        agents=team.agents,
        members=team.members,
        created_at=stamp(team.created_at),
    )


def visible(tx: Tx, person: Person, named: str) -> Team:
    """Return one of a person's teams by its id or name. Raises NotFound."""
    return _get(tx, person.team_named(named))


def add(tx: Tx, person: Person, request: wire.TeamRequest, now: datetime) -> Team:
    """Create a team. Raises Forbidden, ValidationFailed, Conflict."""
    _require_installation_admin(tx, person)
    name = _free(tx, request.name)
    team_id = f"team-{uuid.uuid4()}"
    team_store.add(tx, team_id, name, now)
    audit.note(tx, "team.add", team_id, now, team_id, name=name)
    return _get(tx, team_id)


def rename(tx: Tx, person: Person, named: str, request: wire.TeamRequest, now: datetime) -> Team:
    """Rename a team; the same name changes nothing. Raises NotFound, Forbidden, ValidationFailed, Conflict."""
    _require_installation_admin(tx, person)
    team = visible(tx, person, named)
    if request.name != team.name:
        name = _free(tx, request.name)
        team_store.change(tx, team.id, name=name)
        audit.note(tx, "team.rename", team.id, now, team.id, name=name, before=team.name)
    return _get(tx, team.id)


def remove(tx: Tx, person: Person, named: str, outputs: Outputs, now: datetime, *, purge: bool = False) -> Team:
    """Delete an empty team, or with ``purge`` one with content, except agents and open playbook runs.

    Raises NotFound, Forbidden, and Conflict with counts of the content.
    """
    team, left = removable(tx, person, named, now, purge=purge)
    for operation_id in team_content_store.operation_ids(tx, team.id):
        outputs.forget(operation_id)
    team_content_store.drop(tx, team.id)
    audit.note(tx, "team.remove", team.id, now, team.id, name=team.name, purged=left)
    return team


def removable(tx: Tx, person: Person, named: str, now: datetime, *, purge: bool) -> tuple[Team, dict[str, int]]:
    """Return a team that may be deleted, with the counts of its content. Raises as :func:`remove` does."""
    _require_installation_admin(tx, person)
    team = visible(tx, person, named)
    if team.id == team_store.DEFAULT:
        raise Conflict(f"The team '{team.name}' is built in and cannot be removed; it can be renamed.")
    if not tx.only_reads:
        proxmox_store.lock(tx)
    left = team_content_store.count(tx, team.id, now)
    if remaining := {kind: left[kind] for kind in left if not purge or kind in BLOCKING_CONTENT}:
        listed = describe_content(remaining)
        raise Conflict(
            f"The team '{team.name}' is not empty: {listed}. {PURGE_HINT if purge else CONTENT_HINT}", content=remaining
        )
    return team, left


def describe_content(content: dict[str, int]) -> str:
    """Write the counts of a team's content."""
    nouns = {"package exceptions": "hold"}  # the API keeps the former name
    return ", ".join(counted(number, nouns.get(kind, kind[:-1])) for kind, number in content.items())


def members(tx: Tx, person: Person, named: str, limit: int, offset: int) -> tuple[list[wire.Member], int]:
    """Return a page of the people in a team. Raises NotFound, Forbidden."""
    team_id = person.team_for("admin", named=named)
    found, total = team_store.members(tx, team_id, limit, offset)
    return [_member(team) for team in found], total


def set_member(
    tx: Tx, person: Person, named: str, actor: str, request: wire.MemberRequest, now: datetime
) -> tuple[wire.Member, bool]:
    """Set the role of an account, by id or e-mail address, in a team; return it, and whether the role changed.

    An account that is only in other teams must be one that the person may change; admins of the installation may
    change all. Raises NotFound, Forbidden, Conflict.
    """
    team_id, user = _resolve_member(tx, person, named, actor)
    before = team_store.roles_of(tx, user.id).get(team_id)
    if before != request.role:
        account.spare_admins(tx, person, user, "change")
        team_store.leave(tx, user.id, team_id)
        team_store.join(tx, user.id, team_id, request.role)
        audit.note(tx, "team.member", user.id, now, team_id, email=user.email, role=request.role, before=before or "")
        approval.drop_lapsed(tx, now)
    member = _member(team_store.Member(user.id, user.email, user.name, request.role, user.disabled))
    left = left_behind.find(tx, person.within(team_id), now, user.id)
    return replace(member, left_behind=left), before != request.role


def remove_member(tx: Tx, person: Person, named: str, actor: str, now: datetime, *, ends: bool = False) -> wire.Member:
    """Remove an account from a team, without deleting it; ``ends`` ends what it leaves behind there.

    Raises NotFound, Forbidden, Conflict.
    """
    team_id, user = _resolve_member(tx, person, named, actor)
    role = team_store.roles_of(tx, user.id).get(team_id)
    if role is None:
        raise NotFound(f"{user.email} is not in this team.")
    account.spare_admins(tx, person, user, "change")
    team_store.leave(tx, user.id, team_id)
    audit.note(tx, "team.member", user.id, now, team_id, email=user.email, role="", before=role)
    approval.drop_lapsed(tx, now)
    left = left_behind.settle(tx, person.within(team_id), user.id, now, ends=ends)
    return replace(_member(team_store.Member(user.id, user.email, user.name, role, user.disabled)), left_behind=left)


def move(tx: Tx, person: Person, agent_id: str, request: wire.AgentMove, now: datetime) -> list[str]:
    """Move an agent to another team with all its data; return the ids of the moved agents.

    A cluster belongs to one team, so its agents move together. Raises NotFound, Forbidden, and Conflict for a part of a
    cluster, and if there are open orders.
    """
    proxmox_store.lock(tx)
    agent = seen_by(tx, person, agent_id)
    team_id = person.team_for("admin", named=request.team_id)
    person.require(agent.team_id, "admin")
    account.require_current_rights(tx, person)
    if agent.team_id == team_id:
        return []
    moving = agent_store.of_cluster(tx, agent.cluster_pk, agent.team_id) if agent.cluster_pk else [agent]
    others = sorted(item.hostname for item in moving if item.id != agent.id and item.status != "revoked")
    if others and not request.cluster:
        raise Conflict(
            f"{agent.hostname} is in a cluster with {', '.join(others)}, and a cluster belongs to one team; "
            "move them all with 'cluster' (--cluster).",
            hostnames=others,
        )
    ids = [item.id for item in moving]
    _cancel_scans(tx, ids, now)
    team_content_store.move(tx, ids, _joined(tx, agent, team_id, now), agent.team_id, team_id)
    for item in moving:
        for where in (agent.team_id, team_id):  # logged for admins of both teams
            audit.note(
                tx, "agent.move", item.id, now, where, hostname=item.hostname, before=agent.team_id, after=team_id
            )
    return ids


def _joined(tx: Tx, agent: Agent, team_id: str, now: datetime) -> str | None:
    """Return our id of an agent's cluster; if the other team has the same cluster, both are merged."""
    own = proxmox_store.cluster(tx, agent.cluster_pk, (agent.team_id,)) if agent.cluster_pk else None
    if own is None:
        return None
    known = proxmox_store.known_cluster(tx, team_id, own.cluster_id, own.cluster_name)
    if known is None:
        return own.id
    data_handover.merge_scope(tx, own.id, known.id, known.id, now)
    proxmox_store.replace_cluster(tx, own.id, known.id)
    return known.id


def _cancel_scans(tx: Tx, agent_ids: list[str], now: datetime) -> None:
    """Cancel scheduled dry runs that have not started. Raises Conflict if another order is open."""
    found = [order for agent_id in agent_ids for order in order_store.open_of(tx, agent_id)]
    own = [order for order in found if order.created_by in lifecycle.QUIET and order.status != Status.RUNNING]
    if left := Counter(order.kind for order in found if order not in own):
        listed = ", ".join(f"{kind} {number}" for kind, number in sorted(left.items()))
        raise Conflict(f"Tasks of these agents have not ended ({listed}); cancel them or wait.", open=dict(left))
    for order in own:
        reason = "The agent was moved to another team."
        lifecycle.move(tx, order, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=reason)


def _resolve_member(tx: Tx, person: Person, named: str, actor: str) -> tuple[str, user_store.User]:
    team_id = person.team_for("admin", named=named)
    account.require_current_rights(tx, person)
    user = user_store.by_email(tx, actor) if "@" in actor else user_store.get(tx, actor)
    if user is None or team_id not in team_store.roles_of(tx, user.id):
        own = account.reach(person)
        user = None if user is None else user_store.get_locked(tx, user.id, own)
    if user is None:
        raise NotFound(
            Advice.of(
                f"There is no account '{actor[:255]}' that you may add. Create one with ",
                Action.ADD_USER("ADDRESS"),
                ", or ask an admin of the installation to add it.",
            )
        )
    if user.is_admin:
        raise Conflict(f"{user.email} is admin of the installation, and so of every team.")
    return team_id, user


def _require_installation_admin(tx: Tx, person: Person) -> None:
    if not person.is_admin:
        raise Forbidden(
            "Only an admin of the installation may do that, signed in with a password; a token works in one team."
        )
    account.require_current_rights(tx, person)


def _free(tx: Tx, name: str) -> str:
    """Check the name of a new team. Raises ValidationFailed, Conflict."""
    if not NAME.fullmatch(name):
        raise ValidationFailed(
            "name: use lower-case letters, digits, '.', '_' and '-', and begin with a letter or digit.", field="name"
        )
    known = team_store.names(tx)
    if name in known or name in known.values():
        raise Conflict(f"There is a team '{name}' already.")
    return name


def _get(tx: Tx, team_id: str) -> Team:
    found, _ = team_store.page(tx, [team_id], 1, 0)
    if not found:
        raise NotFound(f"The team '{team_id[:64]}' was removed.")
    return found[0]


def _member(member: team_store.Member) -> wire.Member:
    return wire.Member(
        user_id=member.user_id,
        email=member.email,
        name=member.name,
        role=cast("Role", member.role),
        disabled=member.disabled,
    )
