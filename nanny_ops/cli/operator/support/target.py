"""The argument TARGET of ``investigate``, ``patch`` and ``reboot``: a guest's number or name, or a host."""

import difflib
from dataclasses import dataclass, replace
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.command_group import ARGUMENTS
from nanny_ops.cli.operator.support.hints import command_hint
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, find_agent, is_vmid, pick, suggestion
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.client import Client
from nanny_ops.errors import NotFound, SettingsError
from nanny_ops.protocol.action import Action, Advice

HOST_HELP = "TARGET is a host, even if a guest has that name."
NO_WAIT_HELP = "Print its id, and do not wait for the end."
TargetName = Annotated[str, typer.Argument(metavar="TARGET", help="A guest's name or number, or a host.")]
AsHost = Annotated[bool, typer.Option("--host", help=HOST_HELP)]
Yes = Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")]
NoWait = Annotated[bool, typer.Option("--no-wait", help=NO_WAIT_HELP)]
#: What people type for all guests.
EVERYTHING = frozenset({"all", "everything", "*"})
LISTS = "see 'nanny-ops guest list' and 'nanny-ops agent list'"


@dataclass(frozen=True)
class Target:
    """A guest with its row of the inventory, or the host of an agent."""

    agent_id: str
    name: str
    guest: dict[str, Any] | None = None

    @property
    def address(self) -> dict[str, str]:
        """Return the fields that name it in an order."""
        guest = self.guest
        return {"agent_id": self.agent_id} | ({"vmid": f"{guest['kind']}-{guest['vmid']}"} if guest else {})

    @property
    def label(self) -> str:
        """Return ``101 web1 on pve1``, or the name of a host."""
        return printable(f"{self.guest['vmid']} {self.name} on {self.guest['node']}" if self.guest else self.name)

    def on(self, node: str) -> "Target":
        """Return a guest on the node to which its order has followed it."""
        return replace(self, guest=self.guest | {"node": node}) if self.guest and node else self


def find_target(client: Client, name: str, *, host: bool, ctx: typer.Context | None = None) -> Target:
    """Return the guest with this name or number, or else the host. Raises NotFound, Conflict.

    ``ctx`` is that of a command whose verb may be left out: a name that resembles another verb is a SettingsError.
    """
    guests = [] if host else client.inventory("guests", ALL)
    if any(str(guest.get(key)) == name for guest in guests for key in GUEST_NAMES):
        guest = pick(guests, name, GUEST_NAMES, "guest")
        return Target(guest["agent_id"], guest["name"], guest)
    # Exact names only: the number of a guest that is gone may be the start of an agent's id.
    agents = client.agents(ALL)
    if any(name in {agent["agent_id"], agent["hostname"]} for agent in agents):
        agent = find_agent(client, name)
        return Target(agent["agent_id"], agent["hostname"])
    names = [*(guest["name"] for guest in guests), *(agent["hostname"] for agent in agents)]
    if ctx and ctx.parent and name not in EVERYTHING:
        typed = ctx.meta.get(ARGUMENTS) or [name]
        hint = command_hint.for_verb(ctx.parent, typed)
        message = f"There is no guest, host or command '{name}'. {hint}".strip()
        # Only a misspelt verb is a mistake of usage; a word such as 'backup' may well be the name of a former guest.
        if difflib.get_close_matches(name, getattr(ctx.parent.command, "commands", ()), n=1):
            raise SettingsError(message if hint else message + suggestion(name, names))
        if hint:
            raise NotFound(message, explained=True)
    missing = f"There is no guest or host '{name}'"
    if name in EVERYTHING and ctx is not None and ctx.command_path.split()[-2] == "patch":
        if ctx.params.get("dry_run"):
            raise NotFound(Advice.of(f"{missing}. ", Action.LIST_UPDATES(), " shows what is pending on all guests."))
        raise NotFound(Advice.of(f"{missing}. To patch all guests, run ", Action.PATCH_ALL(), "."))
    raise NotFound(f"{missing}; {LISTS}.{suggestion(name, names)}")


def resolve_target(client: Client, agent: str, guest: str) -> tuple[str, str]:
    """Return the agent and the guest's VMID; the agent that reported a guest can also reach it."""
    agent_id = find_agent(client, agent)["agent_id"] if agent else ""
    if agent and is_vmid(guest):
        return agent_id, guest
    known = [row for row in client.inventory("guests", ALL) if agent_id in ("", row["agent_id"])]
    found = pick(known, guest, GUEST_NAMES, "guest")
    return found["agent_id"], f"{found['kind']}-{found['vmid']}"
