"""The state of one CVE in Proxmox's kernels across a team, and the maintenance that fixes it.

The states are computed on demand, since most are not recorded: they are unknown or fixed, or the CVE is a minor one.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from datetime import datetime
from functools import partial
from typing import NamedTuple

from nanny_ops.control.advisories import changelog, component, matching, target
from nanny_ops.control.advisories.changelog import Kernels
from nanny_ops.control.advisories.matching import Finding
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.advisories.store.exposure_store import MatchedTarget
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import kernel_set_store, selection_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.action import Action, Advice

#: The clusters and standalone nodes for which advice has a command, and the nodes in one command.
MAX_COMMANDS, MAX_NODES = 3, 16


class Machine(NamedTuple):
    """A host or VM that runs one of Proxmox's kernels."""

    row: MatchedTarget
    kernels: Kernels


def machines(tx: Tx, teams: Collection[str], now: datetime) -> list[Machine]:
    """Return the machines whose kernels were read at a recent check, and whose running kernel is known."""

    def read() -> list[Machine]:
        found = exposure_store.with_kernels(tx, teams, now - target.STALE)
        sets = kernel_set_store.get(tx, {key for _, key, _ in found})
        return [Machine(row, some) for row, key, release in found if (some := Kernels.of(sets.get(key, ()), release))]

    return tx.found(("Proxmox kernels", *teams), read)


def findings(tx: Tx, teams: Collection[str], cve: str, now: datetime) -> dict[str, Finding]:
    """Return the state of a CVE by the id of the machine; none unless a feed or a changelog says it is the kernel's."""
    found, facts = machines(tx, teams, now), matching.knowledge_of(tx).facts(tx, [cve])[cve]
    if not (any(map(component.is_kernel, facts.packages)) or any(one.kernels.names(cve) for one in found)):
        return {}
    return {one.row.id: matching.kernel_finding(one.kernels, cve, facts) for one in found}


def doubts(tx: Tx, teams: Collection[str], cve: str, now: datetime) -> dict[str, str]:
    """Return why the changelogs do not answer for a CVE, by the id of each node or other machine that has them."""
    unread = dict.fromkeys(selection_store.reporting(tx, teams).values(), changelog.UNREAD)
    return unread | {one.row.id: one.kernels.answer(cve).note for one in machines(tx, teams, now)}


def minor(tx: Tx, row: MatchedTarget) -> tuple[Finding, ...]:
    """Return the fixes that the running kernel of a target lacks, and that are not recorded."""
    installed = target.installed_on(tx, TargetId(row.scope, row.target))
    match = matching.knowledge_of(tx).match(tx, installed) if installed and installed.kernels_id else None
    return match.minor if match else ()


def under(tx: Tx, team_id: str, place: TargetId, cve: str, now: datetime) -> tuple[str, Finding] | None:
    """Return the id of the machine whose kernel a target runs, with the state of a CVE there."""
    found = tx.found(("kernel findings", team_id, cve), partial(findings, tx, [team_id], cve, now))
    key = exposure_store.kernel_owner(tx, *place) if found else ""
    return (key, found[key]) if key in found else None


def maintenance(tx: Tx, teams: Collection[str], cves: Iterable[str], now: datetime, only: str = "") -> list[Advice]:
    """Return a sentence for each cluster or standalone node on which a maintenance fixes some of the CVEs.

    ``only`` is the id of one node's agent. The command plans a reboot also if the kernel is installed already.
    """
    waiting = set[str]()
    for cve in cves:
        waiting |= tx.found(("kernels to fix", cve, *teams), partial(_waiting, tx, teams, cve, now))
    if not waiting:
        return []
    names = defaultdict[str, list[str]](list)
    nodes = tx.found(("agents on nodes", *teams), partial(selection_store.reporting, tx, teams))
    for (scope, node), agent_id in sorted(nodes.items()):
        if agent_id in waiting and only in ("", agent_id):
            names[scope].append(node)
    return [
        Advice.of(
            f"To plan the maintenance that boots the fixed kernel on {join_names(some)}, run ",
            Action.PATCH_NODES(*some[:MAX_NODES]),
            ".",
        )
        for some in sorted(names.values())[:MAX_COMMANDS]
    ]


def in_one(sentences: Iterable[Advice]) -> Advice:
    """Return sentences as one text."""
    return Advice.of(*[part for sentence in sentences for part in (" ", sentence)][1:])


def _waiting(tx: Tx, teams: Collection[str], cve: str, now: datetime) -> set[str]:
    """Return the machines with a fix to install or boot. Only a record knows that the package is held."""
    found = {key for key, one in findings(tx, teams, cve, now).items() if one.state in {"fix_available", "not_running"}}
    records = exposure_store.open_to(tx, teams, cve) if found else []
    return found - {one.target_id for one in records if (one.package, one.state) == (changelog.PACKAGE, "held")}
