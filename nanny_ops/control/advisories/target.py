"""The hosts and guests that are matched, and how far the advisories cover each."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import cast

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import component, matching
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds.content import Facts
from nanny_ops.control.advisories.feeds.feed import Feed
from nanny_ops.control.advisories.store import feed_store
from nanny_ops.control.advisories.store.exposure_store import MatchedTarget
from nanny_ops.control.advisories.store.feed_store import StoredFeed
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.fleet.store import end_of_life_store, patch_status_store, proxmox_store, selection_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus, host_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.name_list import join_names
from nanny_ops.errors import NotFound
from nanny_ops.protocol.cve import Coverage, CveState
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch_report import System

#: How long the packages of a target, and a feed that cannot be fetched, count as known.
STALE = timedelta(days=7)
#: How long a busy feed may stay the same.
QUIET = timedelta(days=30)
NO_PACKAGES = "The installed packages are not known. Run an update check, and update the agent if it is old."
NOT_MATCHED = "The installed packages have not been matched against advisories."


@dataclass(frozen=True)
class Target:
    """A host or guest with all that its matching depends on."""

    row: MatchedTarget
    tags: tuple[str, ...]
    kept: PatchStatus | None
    #: None if its packages are unknown.
    installed: Installed | None


def of_teams(tx: Tx, teams: Collection[str]) -> list[Target]:
    """Return the hosts with an agent, and the guests that are not templates; their coverage is still unknown."""
    kept, hosts = patch_status_store.of_teams(tx, teams), selection_store.reporting(tx, teams)
    rows: list[tuple[MatchedTarget, tuple[str, ...]]] = []
    kernels: dict[str, str] = {}
    for agent in agent_store.page(tx, teams, patch_status.MAX_ROWS, 0)[0]:
        kernels[agent.id] = agent.kernel_version
        if agent.status != "revoked":
            place = TargetId(agent.cluster_pk or agent.id, host_key(agent.id))
            rows.append((_row(agent.id, agent.team_id, place, agent.hostname, agent.hostname), tuple(agent.tags)))
    for guest in selection_store.guest_summaries(tx, teams):
        if not guest.template:
            row = _row(
                guest.id, guest.team_id, TargetId(guest.scope, f"{guest.kind}:{guest.vmid}"), guest.name, guest.node
            )
            row.host_id = hosts.get((guest.scope, guest.node), "") if guest.kind == "lxc" else ""
            rows.append((row, (guest.tags,)))
    trusted = {None, *(row.id for row, _ in rows)}  # what a revoked agent has reported does not count
    found = [(row, tags, kept.get(TargetId(row.scope, row.target))) for row, tags in rows]
    return [
        Target(
            row, tags, last, _installed(last, kernels.get(row.id, "")) if last and last.agent_id in trusted else None
        )
        for row, tags, last in found
    ]


def installed_on(tx: Tx, place: TargetId) -> Installed | None:
    """Return the packages of a target; None until an order has reported them, also after a rollback on order."""
    if (kept := patch_status_store.find(tx, *place)) is None:
        return None
    is_host = kept.agent_id and kept.target == host_key(kept.agent_id)
    agent = agent_store.get(tx, kept.agent_id, [kept.team_id]) if kept.agent_id and is_host else None
    return _installed(kept, agent.kernel_version if agent else "")


def _installed(kept: PatchStatus, kernel: str) -> Installed | None:
    """Return the same with the ``kernel`` that a host's agent reports, which knows of a reboot before any check."""
    found = fleet_installed.of(kept)
    if found and found.kernels_id and kernel not in ("", found.kernel):
        return replace(found, kernel=kernel, kernel_build="")
    return replace(found, in_container=True) if found and target_key.parse(found.target).is_container else found


def visible(tx: Tx, person: Person, key: str) -> MatchedTarget:
    """Return a guest or an agent's host of the person's teams, as it is before its matching. Raises NotFound."""
    if guest := proxmox_store.guest(tx, key, person.teams):
        return _row(key, guest.team_id, TargetId(guest.scope, f"{guest.kind}:{guest.vmid}"), guest.name, guest.node)
    if agent := agent_store.get(tx, key, person.teams):
        return _row(
            key, agent.team_id, TargetId(agent.cluster_pk or key, host_key(key)), agent.hostname, agent.hostname
        )
    raise NotFound(f"There is no guest or agent '{key[:64]}'.")


def coverage_of(tx: Tx, installed: Installed | None, now: datetime) -> tuple[Coverage, str]:
    """Return whether current advisories describe the release of a target, and if not, why."""
    if installed is None:
        return "unknown", NO_PACKAGES
    release, stored = matching.release_of(installed), feed_store.every(tx)
    feeds, (system, _, version) = feed_catalogue.of_release(release), installed.system.partition(" ")
    if not feeds:
        return "not_covered", f"No feed describes {installed.system or 'its system'}."
    if problem := next(filter(None, (problem_of(feed, stored, now) for feed in feeds)), ""):
        return "unknown", problem
    if not any(release in stored[feed.name].releases for feed in feeds):
        return "not_covered", f"The feed {feeds[0].name} does not describe {installed.system}, or no longer."
    end = fleet_end_of_life.get_status(System(id=system, version=version), now.date(), end_of_life_store.fetched(tx))
    if end.state == "ended":
        return "not_covered", f"The support of {installed.system} ended on {end.day}; newer CVEs may not be listed."
    if now - installed.seen_at > STALE:
        return "unknown", f"Its packages were last checked on {installed.seen_at.date()}."
    if not (installed.kernel or installed.in_container):
        return "unknown", "The running kernel is not known until the next update check."
    return "covered", ""


def problem_of(feed: Feed, stored: Mapping[str, StoredFeed], now: datetime) -> str:
    """Return a sentence if a feed is missing or stale."""
    row = stored.get(feed.name)
    if row is None or row.fetched_at is None or row.changed_at is None:
        return f"The feed {feed.name} has not been fetched or imported."
    if now - row.fetched_at > STALE:
        return f"The feed {feed.name} is stale: it is from {row.fetched_at.date()}."
    if feed.is_busy and now - row.changed_at > QUIET:
        return f"The feed {feed.name} is stale: its source has not changed since {row.changed_at.date()}."
    return ""


def state_without_finding(
    coverage: Coverage, why: str, release: str, others: Sequence[str], facts: Facts
) -> tuple[CveState, str]:
    """Return ``not_affected`` only if a current feed of the target's own distribution has looked at the CVE.

    ``others`` are its source packages that no feed describes.
    """
    if coverage in {"unknown", "not_covered"}:
        return cast("CveState", coverage), why
    system = release.partition(":")[0]
    if alike := [name for name in others if any(_is_alike(name, package) for package in facts.packages)]:
        return "not_covered", f"No feed describes its build of {join_names(alike)}."
    if not {system, release}.intersection(facts.listed_by):
        whole = component.DISTRIBUTIONS[system].lists_unfixed
        return "unknown", f"The feed of its distribution {'does not list it' if whole else 'lists no fix for it'}."
    return "not_affected", f"Not covered there: {join_names(others)}." if others else ""


def _is_alike(name: str, package: str) -> bool:
    """Check whether another build may be of this package, as ``pve-qemu-kvm`` is of ``qemu``."""
    if component.is_kernel(name) or component.is_kernel(package):
        return component.is_kernel(name) and component.is_kernel(package)
    first, second = (text.partition(".")[0].rstrip("0123456789-") for text in (name, package))
    return first in second or second in first


def _row(key: str, team_id: str, place: TargetId, name: str, node: str) -> MatchedTarget:
    return MatchedTarget(key, team_id, *place, name or place.key, node, "", "", "unknown", NOT_MATCHED)
