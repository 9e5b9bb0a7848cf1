"""Look up the names of machines, clusters and teams to show instead of their ids, and agents by name."""

import difflib
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Any

from nanny_ops.cli.operator.support.short_id import match
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, NotFound, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import parse_vmid

#: The keys that identify a guest; an id takes precedence over a name that looks like one.
GUEST_NAMES = ("id", "vmid", "name")
#: Not in the path of a link, nor in the commands that decide between two agents, which often have the same name.
ID = re.compile(
    r"(?<!/)(?<!agent revoke )(?<!agent confirm )"
    r"\b(agent|cluster|team|guest|node)-(?:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|default)\b"
)
#: A page size that covers all rows.
ALL = 100_000
#: Maximum number of VMIDs per request.
BATCH_SIZE = 200


class Names:
    """Replaces ids by names, which are fetched at the first id of each kind."""

    def __init__(self, connect: Callable[[], Client]) -> None:
        """Initialize with a function that connects to the control plane."""
        self._connect = connect
        self._known: dict[str, Mapping[str, str]] = {}

    def __call__(self, text: str) -> str:
        """Return the text with names; an id whose name is unknown or cannot be fetched is kept."""
        return ID.sub(lambda found: self._of(found[1]).get(found[0], found[0]), text)

    def _of(self, kind: str) -> Mapping[str, str]:
        if kind not in self._known:
            try:
                with self._connect() as client:
                    self._known[kind] = _names(client, kind)
            except NannyError:
                self._known[kind] = {}
        return self._known[kind]


def _names(client: Client, kind: str) -> Mapping[str, str]:
    if kind == "agent":
        return {agent["agent_id"]: agent["hostname"] for agent in client.agents(ALL)}
    if kind == "cluster":
        return {cluster["id"]: cluster["cluster_name"] for cluster in client.inventory("clusters", ALL)}
    if kind == "guest":
        return {guest["id"]: f"{guest['vmid']} {guest['name']}".strip() for guest in client.inventory("guests", ALL)}
    if kind == "node":
        return {node["id"]: node["name"] for node in client.inventory("nodes", ALL)}
    return {team.id: team.name for team in client.teams(ALL)}


def find_agent(client: Client, name: str) -> dict[str, Any]:
    """Return the agent with this id, else the active one with this host name, else the one with this id prefix.

    Raises NotFound, or Conflict if several match.
    """
    known = client.agents(100_000)
    if exact := [agent for agent in known if agent["agent_id"] == name]:
        return exact[0]
    found = [agent for agent in known if agent["hostname"] == name and agent["status"] != "revoked"]
    if not found and (full_id := match(name, (agent["agent_id"] for agent in known))):
        found = [agent for agent in known if agent["agent_id"] == full_id]
    if not found:
        near = suggestion(name, (agent["hostname"] for agent in known))
        raise NotFound(Advice.of(f"There is no agent '{name}'; ", Action.LIST_AGENTS(), f" shows all.{near}"))
    if len(found) > 1:
        raise Conflict(f"{len(found)} agents have the host name '{name}'; give an id from 'nanny-ops agent list'.")
    return found[0]


def is_vmid(text: str) -> bool:
    """Return whether the API takes a text as a guest's number; an empty one is the host."""
    try:
        parse_vmid(text)
    except ValidationFailed:
        return False
    return True


class Places:
    """The names of hosts and guests, as agents have reported them."""

    def __init__(self, client: Client, targets: Iterable[str]) -> None:
        """Fetch the names of some targets, such as ``lxc:101`` and ``host``."""
        vmids = sorted({target_key.parse(target).vmid for target in targets} - {""})
        self._former_name = cache(partial(_name_of_guest, client))
        self._hosts = {agent["agent_id"]: agent for agent in client.agents(ALL)}
        self._guests = {
            (guest["cluster"] or guest["agent_id"], guest["vmid"]): guest["name"]
            for start in range(0, len(vmids), BATCH_SIZE)
            for guest in client.inventory("guests", ALL, vmids=",".join(vmids[start : start + BATCH_SIZE]))
        }

    def host(self, agent_id: str) -> str:
        """Return the name of an agent's host, or the id of one that is not known."""
        return str(self._hosts.get(agent_id, {}).get("hostname") or agent_id)

    def target(self, agent_id: str, target: str, former_guest_id: str = "") -> str:
        """Write ``lxc:101`` as ``101 web1``, and the host as its name."""
        vmid = target_key.parse(target).vmid
        if not vmid:
            return self.host(agent_id) or target
        if former_guest_id:
            return f"{vmid} {self._former_name(former_guest_id)}".strip()
        cluster = self._hosts.get(agent_id, {}).get("cluster") or agent_id  # a standalone node is its own scope
        return f"{vmid} {self._guests.get((cluster, int(vmid)), '')}".strip()

    def with_host(self, agent_id: str, target: str, former_guest_id: str = "") -> str:
        """Format a target with its host: ``101 web1 on pve1``."""
        called, host = self.target(agent_id, target, former_guest_id), self.host(agent_id)
        return called if host in (called, "") else f"{called} on {host}"

    def of(self, order: Mapping[str, Any]) -> dict[str, str]:
        """Return the cells ``where`` and ``host`` of an order."""
        agent_id = order["agent_id"]
        where = self.target(agent_id, order["target"], order.get("former_guest_id", ""))
        return {"where": where, "host": self.host(agent_id)}


def _name_of_guest(client: Client, guest_id: str) -> str:
    try:
        return str(client.inventory_item("guests", guest_id)["name"])
    except NotFound:  # it has turned up in a cluster that is another team's by now
        return ""


def guest_filter(client: Client, name: str, *, is_narrowed: bool = False) -> dict[str, str]:
    """Return the filter of a list for one guest: its id, since each cluster has its own VMIDs. Raises as :func:`pick`.

    A number stays a ``vmid`` if its guest is gone, or if another filter ``is_narrowed`` to a node or cluster.
    """
    guests = client.inventory("guests", ALL) if name else []
    if is_vmid(name) and (is_narrowed or all(str(guest["vmid"]) != name for guest in guests)):
        return {"vmid": name}
    return {"guest_id": pick(guests, name, GUEST_NAMES, "guest")["id"]}


def pick(known: list[dict[str, Any]], name: str, names: Sequence[str], item: str) -> dict[str, Any]:
    """Return the one object with this name. Raises NotFound, or Conflict if there are several."""
    for key in names:
        found = [row for row in known if str(row.get(key)) == name]
        if len(found) > 1:
            vmids = sorted({row["vmid"] for row in found if "vmid" in row})
            advice = f"give its id ('nanny-ops {item} list --json')"
            if "vmid" in names and len(vmids) == len(found):
                advice = f"give its number: {' or '.join(map(str, vmids))}"
            elif "vmid" in names:  # a node advises commands with a VMID, and knows of no other cluster
                choices = [f"{row['id']} for {row.get('name')} on {row.get('node')}" for row in found]
                advice = f"give a unique name, or its id: {', or '.join(choices)}"
            raise Conflict(f"There are {len(found)} with the {key} '{name}'; {advice}.")
        if found:
            return found[0]
    # The number of a guest that does not exist must not select another, whose random id begins with those digits.
    is_guest_number = "vmid" in names and is_vmid(name)
    if not is_guest_number and (full_id := match(name, (str(row["id"]) for row in known))):
        return next(row for row in known if row["id"] == full_id)
    near = suggestion(name, (str(row.get("name") or "") for row in known))
    raise NotFound(Advice.of(f"There is no {item} '{name}'; ", Action.LIST(item), f" shows all.{near}"))


def suggestion(typed: str, names: Iterable[str]) -> str:
    """Return `` Did you mean 'web1'?`` for a misspelt name; empty for a number, or if no name is similar."""
    near = [] if typed.isdecimal() else difflib.get_close_matches(typed, set(names), n=1)
    return f" Did you mean '{near[0]}'?" if near else ""
