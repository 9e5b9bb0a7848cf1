"""The nodes to tick in a schedule's form. As with guests, only changed ticks change the selection."""

from collections.abc import Sequence
from dataclasses import replace

from starlette.datastructures import FormData

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.schedules.pages.ticks import BEFORE, FIELD, FUTURE, Choice
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.selection import Select


def choices(tx: Tx, team_id: str) -> list[Choice]:
    """Return the hosts of a team in the order of a maintenance, each with the ID of its agent."""
    hosts = sorted((one for one in selection.all_candidates(tx, team_id) if not one.guest), key=lambda one: one.name)
    return [Choice(host.agent.id, 0, host, is_left_alone=False) for host in hosts if host.agent]


def ticked(nodes: Sequence[Choice], select: Select, exclude: Select) -> list[str]:
    """Return the values of the boxes that show a selection."""
    found = selection.matching((node.candidate for node in nodes), replace(select, kinds=["host"]), exclude)
    values = [host.agent.id for host in found if host.agent]
    return values if select.nodes or select.agents else [*values, FUTURE]


def apply(sent: FormData, nodes: Sequence[Choice], select: Select, exclude: Select) -> tuple[Select, Select]:
    """Return selection and exclusion with the ticks that were changed. Raises ValidationFailed."""
    before = set(str(sent.get(BEFORE, "")).split())
    after = {str(value) for value in sent.getlist(FIELD)}
    if BEFORE not in sent or not nodes or before == after:
        return select, exclude
    wanted = (set(ticked(nodes, select, exclude)) | (after - before)) - (before - after)
    if not any(node.id in wanted for node in nodes):
        raise ValidationFailed("Select at least one node.", field=FIELD)
    left_out = _named(nodes, exclude) - wanted
    if FUTURE in wanted:
        select = replace(select, nodes=[], agents=[])
        left_out |= set(ticked(nodes, select, exclude)) - wanted
    else:
        select = _naming(nodes, select, wanted)
    exclude = _naming(nodes, exclude, left_out)
    missing = wanted - set(ticked(nodes, select, exclude))
    if names := [node.candidate.name for node in nodes if node.id in missing]:
        raise ValidationFailed(f"A rule excludes {names[0]}. Change it under 'Select by tag or name'.", field=FIELD)
    return select, exclude


def _named(nodes: Sequence[Choice], part: Select) -> set[str]:
    by_agent = {node.id for node in nodes if node.id in part.agents or node.candidate.name in part.agents}
    return by_agent | {node.id for node in nodes if node.candidate.node in part.nodes}


def _naming(nodes: Sequence[Choice], part: Select, ids: set[str]) -> Select:
    """Return a part that names just these nodes of the list, and still those that have no agent today.

    A node's name outlives its agent, so agents are named only where the names do not tell the nodes apart.
    """
    chosen = [node for node in nodes if node.id in ids]
    known = {word for node in nodes for word in (node.id, node.candidate.name, node.candidate.node)}
    absent_nodes = [name for name in part.nodes if name not in known]
    absent_agents = [name for name in part.agents if name not in known]
    names = [node.candidate.node for node in chosen]
    is_ambiguous = any(node.candidate.node in names for node in nodes if node.id not in ids)
    if absent_agents or is_ambiguous or "" in names:
        return replace(part, nodes=[], agents=[*absent_nodes, *absent_agents, *(node.id for node in chosen)])
    return replace(part, nodes=list(dict.fromkeys([*absent_nodes, *names])), agents=[])
