"""The readiness of all hosts and guests, and the orders that check them all."""

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_status, left_alone, missing_agent, own_machine, patch_status, selection
from nanny_ops.control.fleet import readiness as fleet_readiness
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.interface import waiting_upgrades
from nanny_ops.control.release_upgrades import upgrade
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.logic import next_release
from nanny_ops.protocol.patch_report import System
from nanny_ops.protocol.readiness import FleetCheck, ReadinessReport, ReadinessRequest, ReadinessRow, State
from nanny_ops.protocol.selection import Select

#: Maximum number of checks that one request orders.
MAX_ORDERS = 500
UNCHECKED = "It has not been checked."
_EVERYTHING = Select(kinds=["host", "lxc", "qemu"])


def rows(tx: Tx, teams: Collection[str], now: datetime) -> list[ReadinessRow]:
    """Return the hosts with an agent and the guests that are no templates, the worst first."""
    found = [row for team_id in teams for _, row in _of_team(tx, team_id, now)]
    return sorted(found, key=lambda row: (get_args(State).index(row.state), row.name, row.node, row.target))


def row(tx: Tx, person: Person, key: str, now: datetime) -> ReadinessRow:
    """Return the row of a guest by its ID, or of a host by that of its agent. Raises NotFound."""
    for found in rows(tx, person.teams, now):
        if key == (found.guest_id or found.agent_id):
            return found
    raise NotFound(f"There is no guest or host '{key[:64]}'.")


def check_all(tx: Tx, person: Person, now: datetime) -> FleetCheck:
    """Order a check of each target that may have a next release; an open check is not repeated. Raises Forbidden."""
    person.allow("patch")
    pairs = [pair for team_id in person.teams_for("operator", "patch") for pair in _of_team(tx, team_id, now)]
    due = [(candidate, found) for candidate, found in pairs if found.state not in ("current", "unsupported")]
    result = FleetCheck(orders=[], skipped=[])
    # An admin who has excluded a guest does not expect it to be reachable.
    due = [(candidate, found) for candidate, found in due if not found.is_excluded or _is_reachable(candidate)]
    for candidate, found in sorted(due, key=lambda pair: pair[1].checked_at or ""):
        try:
            if len(result.orders) >= MAX_ORDERS:
                result.skipped.append(f"{found.name}: Only {MAX_ORDERS} are checked at once; check again afterwards.")
            elif candidate.agent is None:
                reason = missing_agent.explain(tx, candidate.place.scope, candidate.node)
                result.skipped.append(f"{found.name}: {reason}")
            elif candidate.guest is not None and candidate.guest.status != "running":
                query_service.record_doubt(candidate.guest.team_id, candidate.guest.scope)
                why_not = guest_status.not_running(candidate.guest.status, candidate.node)
                result.skipped.append(f"{found.name}: {why_not}")
            elif found.open_check:
                result.orders.append(order_kind.to_order(order_service.get(tx, person, found.open_check)))
            else:
                request = ReadinessRequest(agent_id=found.agent_id, vmid=found.vmid or "")
                result.orders.append(
                    order_kind.to_order(order_service.place(tx, person, "readiness", request, "", now)[0])
                )
        except Conflict as error:
            result.skipped.append(f"{found.name}: {error.message}")
    return result


def _is_reachable(candidate: Candidate) -> bool:
    return candidate.agent is not None and (candidate.guest is None or candidate.guest.status == "running")


def _of_team(tx: Tx, team_id: str, now: datetime) -> Iterator[tuple[Candidate, ReadinessRow]]:
    candidates = list(selection.matching(selection.all_candidates(tx, team_id), _EVERYTHING, Select()))
    hosts = [item.agent for item in candidates if item.guest is None and item.agent is not None]
    status = patch_status.assess(tx, hosts, [item.guest for item in candidates if item.guest is not None], (), now)
    own = own_machine.places(tx, team_id, candidates)
    checks = {(order.agent_id, order.target): order.id for order in order_store.open_of_kind(tx, team_id, "readiness")}
    forbidden = {agent.id: upgrade.refusal_by_policy(tx, agent) for agent in hosts}
    waits = {(order.agent_id, order.target): wait for order, wait in waiting_upgrades(tx, team_id)}
    for item in candidates:
        agent_id = item.agent.id if item.agent else ""
        assessed = status[item.guest.id if item.guest else agent_id]
        last = fleet_readiness.of(assessed.kept)
        known = last.readiness if last else _without_check(assessed.system)
        summary = known.describe() if last or known.state != "unknown" else UNCHECKED
        obstacle = upgrade.obstacle(item.agent, item.target, known, is_own=item.place in own)
        if item.guest and (wait := waits.get((agent_id, item.target))):
            summary, obstacle = wait.headline(), wait.describe(str(item.guest.vmid))
        yield (
            item,
            ReadinessRow(
                target=item.target,
                name=item.name,
                node=item.node,
                vmid=item.guest.vmid if item.guest else None,
                guest_id=item.guest.id if item.guest else None,
                agent_id=agent_id,
                team_id=team_id,
                system=_name(assessed, known),
                state=known.state,
                summary=summary,
                obstacle=obstacle or forbidden.get(agent_id, ""),
                readiness=last.readiness if last else None,
                checked_at=last.at if last else None,
                order_id=last.order_id if last else None,
                open_check=checks.get((agent_id, item.target)),
                is_excluded=left_alone.exclusion_of(item.guest, now) is not None,
            ),
        )


def _without_check(system: System | None) -> ReadinessReport:
    """Return what follows from the release that the last dry run has found."""
    if system is None:
        return ReadinessReport(state="unknown")
    release = next_release.release_of(system.id, system.version)
    state: State = "unknown" if system.id in next_release.NEXT else "unsupported"
    state = "current" if next_release.is_newest(system.id, release) else state
    return ReadinessReport(state=state, distribution=system.id, release=release)


def _name(assessed: Assessment, known: ReadinessReport) -> str:
    system = assessed.system
    if system and (not known.release or next_release.release_of(system.id, system.version) == known.release):
        return system.name or f"{system.id} {system.version}".strip()
    return known.label(known.release)
