"""The word that names a guest in a command that a message advises. Clusters and single nodes may share a VMID."""

import re
from collections import Counter

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests.store import record_store
from nanny_ops.protocol.logic import target_key

#: A name that neither a shell nor the CLI takes for something else, such as the verb of ``patch list``.
_USABLE = re.compile(
    r"(?!(?:all|cancel|downgrade|everything|host|list|log|now|release|run|show|watch)$)"
    r"(?!(?:(?:lxc|qemu|vm|ct)-[0-9]+|[A-Z]+)$)"  # a VMID with its type, or a placeholder such as GUEST
    r"[A-Za-z][A-Za-z0-9.-]*"
)


def in_command(tx: Tx, team_id: str, scope: str, target: str) -> str:
    """Return the first of a guest's name, VMID and id that no other guest of its team has; empty for a host."""
    vmid = target_key.parse(target).vmid
    if not vmid:
        return ""
    words = tx.found(("guests in commands", team_id), lambda: _words(tx, team_id))
    return words.get((scope, int(vmid)), vmid)


def of_target(tx: Tx, team_id: str, place: tuple[str, str], host_name: str) -> str:
    """Return the word for a guest or a host; for a host whose name is not its own alone, the id of its agent."""
    key = target_key.parse(place[1])
    if not key.is_host:
        return in_command(tx, team_id, *place)
    names = tx.found(("names of guests and hosts", team_id), lambda: _names(tx, team_id))
    return of_host(key.agent_id if names[host_name] > 1 else host_name)


def _names(tx: Tx, team_id: str) -> Counter[str]:
    guests = Counter(guest.name for guest in record_store.names(tx, team_id))
    return guests + Counter(agent_store.hostnames(tx, team_id))


def of_host(name: str) -> str:
    """Return a host's name for a command; a placeholder for one that could end the command and begin another."""
    return name if re.fullmatch(r"[\w.-]+", name) else "NAME"


def _words(tx: Tx, team_id: str) -> dict[tuple[str, int], str]:
    """Return the word for each guest for which that is not its VMID."""
    guests = record_store.names(tx, team_id)
    vmids, names = Counter(guest.vmid for guest in guests), Counter(guest.name for guest in guests)
    words = {(guest.scope, guest.vmid): guest.id for guest in guests if vmids[guest.vmid] > 1}
    named = [guest for guest in guests if names[guest.name] == 1 and _USABLE.fullmatch(guest.name)]
    return words | {(guest.scope, guest.vmid): guest.name for guest in named}
