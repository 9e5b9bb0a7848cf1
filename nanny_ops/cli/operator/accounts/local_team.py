"""Manage teams directly in the local database, also before the first ``serve``; needs access to its directory."""

from contextlib import nullcontext

from nanny_ops.cli.operator.accounts.local_user import LocalUsers
from nanny_ops.client.call import segment
from nanny_ops.control.accounts import team_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.admin import account
from nanny_ops.control.admin import team as admin_team
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.protocol.team import Member, MemberRequest, Team, TeamDetail, TeamKey, TeamRequest
from nanny_ops.protocol.text.clock import now


class LocalTeams(LocalUsers):
    """The calls of :class:`nanny_ops.client.team.TeamCalls` on the store that the environment names."""

    def teams(self, limit: int, **filters: str) -> list[Team]:
        """List teams by name."""
        name = filters.get("name", "")
        return self.within(lambda tx: admin_team.page(tx, account.local(tx), limit, 0, name)[0])

    def team(self, team: str) -> TeamDetail:
        """Show a team with counts of its content. Raises NotFound."""

        def step(tx: Tx) -> TeamDetail:
            person = account.local(tx)
            return admin_team.detail(tx, person, admin_team.visible(tx, person, team), now())

        return self.within(step)

    def add_team(self, name: str) -> Team:
        """Create a team. Raises ValidationFailed, Conflict."""

        def step(tx: Tx) -> Team:
            person = account.local(tx)
            return admin_team.to_response(person, admin_team.add(tx, person, TeamRequest(name=name), now()))

        return self.within(step)

    def rename_team(self, team: str, name: str) -> Team:
        """Rename a team. Raises NotFound, ValidationFailed, Conflict."""

        def step(tx: Tx) -> Team:
            person = account.local(tx)
            return admin_team.to_response(person, admin_team.rename(tx, person, team, TeamRequest(name=name), now()))

        return self.within(step)

    def remove_team(self, team: str, *, purge: bool = False) -> Team:
        """Remove a team that is empty, or with ``purge`` one that is not. Raises NotFound, Conflict."""
        outputs = Outputs(self.settings.data_dir)

        def step(tx: Tx) -> Team:
            person = account.local(tx)
            return admin_team.to_response(person, admin_team.remove(tx, person, team, outputs, now(), purge=purge))

        with self.losing("DELETE", f"teams/{segment(team)}?purge={purge}"):
            return self.within(step)

    def members(self, team: str, limit: int) -> list[Member]:
        """List the members of a team. Raises NotFound."""
        return self.within(lambda tx: admin_team.members(tx, account.local(tx), team, limit, 0)[0])

    def join_team(self, team: str, email: str, role: str) -> Member:
        """Give an account a role in a team. Raises NotFound, Conflict."""
        request = MemberRequest(role=role)  # type: ignore[arg-type]  # validated by the command
        with self.losing("PUT", _member(team, email), role=role):
            return self.within(lambda tx: admin_team.set_member(tx, account.local(tx), team, email, request, now())[0])

    def leave_team(self, team: str, email: str, *, end_left_behind: bool = False) -> Member:
        """Remove an account from a team. Raises NotFound, Conflict."""
        with self.losing("DELETE", f"{_member(team, email)}?end_left_behind={end_left_behind}"):
            return self.within(
                lambda tx: admin_team.remove_member(tx, account.local(tx), team, email, now(), ends=end_left_behind)
            )

    def team_key(self, team: str, *, renew: bool = False) -> TeamKey:
        """Return the SSH key of a team's playbooks, created if there is none. Raises NotFound, Conflict."""

        def step(tx: Tx) -> TeamKey:
            person = account.local(tx)
            if renew:
                return team_key.renew(tx, person, team, self.settings, now())
            return team_key.get_public_key(tx, person, team, self.settings) or team_key.make(tx, person, team, now())

        with self.losing("POST", f"teams/{segment(team)}/ssh-key") if renew else nullcontext():
            return self.within(step)

    def get_person(self, tx: Tx) -> Person:
        """Return root in all teams, since these commands name their team."""
        return account.local(tx)


def _member(team: str, email: str) -> str:
    return f"teams/{segment(team)}/members/{segment(email)}"
