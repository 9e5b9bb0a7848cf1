"""Principals: users, tokens and agents, with their rights."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from nanny_ops.errors import Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.agents.dialect import API_V1, Dialect
from nanny_ops.protocol.token import Scope

Role = Literal["viewer", "operator", "admin"]
#: Request header that names a team, by id or name.
TEAM_HEADER = "Nanny-Team"
_RANK: dict[str, int] = {"viewer": 1, "operator": 2, "admin": 3}
#: The scope that changes below ``/api/NAME`` need. It only words a refusal, and grants nothing.
_SCOPE_TO_CHANGE: dict[str, str] = {
    **dict.fromkeys(("patches", "rollouts", "reboots", "prunes", "maintenances"), "patch"),
    **dict.fromkeys(("schedules", "windows", "package-exceptions", "release-upgrades", "play-reports"), "patch"),
    **dict.fromkeys(("join", "enrollment-tokens"), "enrol"),
    **dict.fromkeys(("notifications", "users", "teams", "playbook-runs"), "admin"),
}
_ANY_CHANGE = "patch for tasks and schedules, enrol for agents, or admin for all changes"


@dataclass(frozen=True)
class Person:
    """A signed-in person; ``roles`` by team. An admin of the installation is admin in every team.

    With ``scopes`` it is a program that uses a token of the person, limited to these scopes and one team.
    """

    id: str
    email: str
    name: str
    is_admin: bool
    roles: Mapping[str, str]
    scopes: Collection[str] | None = None
    token_id: str = ""
    #: Names of the teams by id, if loaded.
    team_names: Mapping[str, str] = field(default_factory=dict)
    #: Teams in which an admin of the installation is a member; their rights are the same in all others.
    home: Collection[str] = ()
    #: The team that the request named; ``roles`` then has only this one.
    chosen: str = ""
    #: Whether this is a session that began with a password, of an account without a second factor.
    by_password_alone: bool = False
    #: Receives the names of the default team and of the teams that are left out, when :meth:`team_for` has chosen.
    on_default: Callable[[str, list[str]], None] | None = field(default=None, compare=False, repr=False)

    @property
    def teams(self) -> Collection[str]:
        """Return the teams whose data this person may see."""
        return self.roles.keys()

    def teams_as(self, role: Role) -> list[str]:
        """Return the teams in which the person has at least this role."""
        return [team_id for team_id in sorted(self.roles) if _RANK.get(self.roles[team_id], 0) >= _RANK[role]]

    def has_scope(self, *scopes: Scope) -> bool:
        """Return whether this is a person, or a token with one of the scopes or with all."""
        return self.scopes is None or not {*scopes, "admin"}.isdisjoint(self.scopes)

    def allow(self, *scopes: Scope) -> None:
        """Raise Forbidden unless this is a person, or a token with one of the scopes or with all."""
        if not self.has_scope(*scopes):
            raise Forbidden(f"This needs a token with the scope {' or '.join(scopes)}.")

    def allow_method(self, method: str, path: str = "") -> None:
        """Raise Forbidden if a token's scopes allow no reading or writing at all; services check their own scopes."""
        if method in {"GET", "HEAD"}:
            self.allow("read")
        elif not self.has_scope("patch", "enrol"):
            name = path.partition("/api/")[2].partition("/")[0]
            raise Forbidden(f"This needs a token with the scope {_SCOPE_TO_CHANGE.get(name, _ANY_CHANGE)}.")

    def require(self, team_id: str, role: Role, scope: Scope = "admin") -> None:
        """Raise Forbidden unless the person has at least this role in the team, and a token this scope."""
        if team_id not in self.teams_as(role):
            raise Forbidden(f"This needs the role '{role}' in the team.")
        self.allow(scope)

    def teams_for(self, role: Role, scope: Scope = "admin") -> list[str]:
        """Return the teams in which the person has this role. Raises Forbidden where there is none."""
        self.allow(scope)
        if not (found := self.teams_as(role)):
            raise Forbidden(f"This needs the role '{role}'.")
        return found

    def team_for(self, role: Role, scope: Scope = "admin", named: str = "") -> str:
        """Return the team with this id or name, or by default the only one in which the person has this role.

        For an admin of the installation the default is the only team in which they are a member. Raises NotFound,
        Forbidden, and ValidationFailed if several teams are possible.
        """
        if named:
            team_id = self.team_named(named)
            self.require(team_id, role, scope)
            return team_id
        possible = {team_id: self.team_names.get(team_id, team_id) for team_id in self.teams_for(role, scope)}
        found = [team_id for team_id in possible if team_id in self.home] or list(possible)
        if len(found) > 1:
            names = sorted(possible[team_id] for team_id in found)
            raise ValidationFailed(
                f"You are in several teams; name one of {', '.join(names)}: with 'nanny-ops --team "
                f"{names[0]} ...' or NANNY_TEAM, or in a request with 'team_id' or the header {TEAM_HEADER}.",
                field="team_id",
                teams=names,
            )
        if len(possible) > 1 and self.on_default:
            self.on_default(possible.pop(found[0]), sorted(possible.values()))
        return found[0]

    def granted_team(self, role: Role, scope: Scope, named: str) -> str:
        """Return the same as :meth:`team_for`; an unknown team is Forbidden, as in API 2.0."""
        try:
            return self.team_for(role, scope, named)
        except NotFound as error:
            raise Forbidden(error.message) from None

    def team_named(self, named: str) -> str:
        """Return the id of one of the person's teams by its id or name. Raises NotFound."""
        for team_id in self.roles:
            if named in {team_id, self.team_names.get(team_id)}:
                return team_id
        raise NotFound(f"There is no team '{named[:64]}' among your teams.")

    def within(self, named: str) -> "Person":
        """Return the person with their rights in one team only. Raises NotFound."""
        team_id = self.team_named(named)
        return replace(self, roles={team_id: self.roles[team_id]}, chosen=team_id)


@dataclass(frozen=True)
class HostAgent:
    """An enrolled agent."""

    id: str
    team_id: str
    hostname: str
    #: Id of the static token, if it used one.
    token_id: str = ""
    dialect: Dialect = API_V1

    @property
    def teams(self) -> Collection[str]:
        """Return the one team it belongs to."""
        return (self.team_id,)


Principal = Person | HostAgent
