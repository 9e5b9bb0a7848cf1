"""The updates that are pending only because an admin has held them back. They raise no alarm until they are overdue.

The updates that only wait for one of these are among them. A suspect of a failure is not, since nobody has chosen that.
"""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.holds import hold
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.package_pattern import first_match, matches_of, matching
from nanny_ops.control.update_status.store import offered_store, package_store
from nanny_ops.control.update_status.store.package_store import PackageFilter, PackageOnTarget
from nanny_ops.protocol.logic.judge import MAX_NAMES
from nanny_ops.protocol.logic.waiting_updates import KEPT_BACK, waiting_for
from nanny_ops.protocol.patch_report import BY_PACKAGE_MANAGER
from nanny_ops.protocol.verdict import TargetVerdict

#: As in ``RemainingPackage.why``: held or pinned in the package manager, excluded in the order, or a hold of nanny-ops.
CHOSEN = (*BY_PACKAGE_MANAGER, "excluded", "exception")


def waiting_in(tx: Tx, order_id: str, holds: Collection[str]) -> set[str]:
    """Return the packages that an order has left only for chosen ones; ``holds`` are the patterns now in force."""
    left = patch_store.read_report(tx, order_id).left
    return waiting_for([package.name for package in left if _is_chosen(package.name, package.why, holds)], left)


def _is_chosen(name: str, why: str, holds: Collection[str]) -> bool:
    # A hold may have begun or ended since the last check, or be that of a suspect.
    return (why in CHOSEN and why != "exception") or first_match(name, holds) is not None


def _candidates(
    tx: Tx, team_id: str, guest_ids: Collection[str] | None, excluded: set[str], now: datetime
) -> list[PackageOnTarget]:
    """Return the pending packages that may be held by choice; of an excluded guest also all security fixes."""
    reasons, named = (*CHOSEN, KEPT_BACK), []
    rows = _packages(tx, team_id, PackageFilter(pending=True, left_because=reasons), guest_ids)
    if patterns := {one.package for one in hold_store.active(tx, team_id, now)}:
        names = matching(package_store.names(tx, team_id), patterns)
        named = _packages(tx, team_id, PackageFilter(pending=True, names=names), guest_ids)
        rows += [row for row in named if row.left_because not in reasons]
    if excluded:
        fixes = _packages(tx, team_id, PackageFilter(pending=True, security=True), excluded)
        rows = [row for row in rows if row.guest_id not in excluded]
        rows += [row._replace(left_because="excluded") for row in fixes]
        rows += [row._replace(left_because="") for row in named if row.guest_id in excluded and not row.security]
    return rows


def _packages(tx: Tx, team_id: str, wanted: PackageFilter, guest_ids: Collection[str] | None) -> list[PackageOnTarget]:
    """Return those of some guests, or with None of all guests and hosts."""
    if guest_ids is None:
        return package_store.list_targets(tx, [team_id], wanted)
    rows = package_store.list_targets(tx, [team_id], replace(wanted, targets=package_store.targets_of(tx, guest_ids)))
    return [row for row in rows if row.guest_id in guest_ids]


@dataclass
class HeldNames:
    """The names of the held packages of a target."""

    security: list[str] = field(default_factory=list)
    others: list[str] = field(default_factory=list)
    #: Security fixes that have waited for too long; they are in neither list above.
    overdue: list[str] = field(default_factory=list)
    #: Those of all three lists that wait for a pin or hold in the package manager. A hook may have set that.
    pinned: set[str] = field(default_factory=set)
    #: Those of all three lists that a hold of nanny-ops names.
    named: set[str] = field(default_factory=set)

    def without(self, verdict: TargetVerdict) -> TargetVerdict:
        """Return a verdict without its warning of security updates, if that is only about these."""
        reason = verdict.reason("security_updates_left")
        if reason is None or len(reason.names) >= MAX_NAMES or not set(reason.names) <= set(self.security):
            return verdict
        others = [other for other in verdict.reasons if other is not reason]
        return replace(verdict, level=others[0].entry.level if others else "success", reasons=others)


class ChosenHolds:
    """Those of some teams. A fix is overdue after the days of an unrated CVE; a rated one has its own deadline too."""

    def __init__(
        self,
        tx: Tx,
        teams: Collection[str],
        settings: Settings,
        now: datetime,
        excluded: Collection[str] = (),
        *,
        only: Collection[GuestSummary] | None = None,
    ) -> None:
        """Read them; all security fixes of the guests whose ids are ``excluded`` count as held.

        So do those of a guest that is left alone, and they are never overdue. ``only`` limits it to some guests.
        """
        self.days = settings.cve_unrated_days
        #: By the id of a guest, or of a host's agent.
        self.by_id: dict[str, HeldNames] = {}
        self._by_target: dict[tuple[str, str], HeldNames] = {}
        for team_id in teams:
            self._read(tx, team_id, now, excluded, only)

    def of(self, key: str | None) -> HeldNames:
        """Return those of a guest by its id, or of a host by that of its agent."""
        return self.by_id.get(key or "") or HeldNames()

    def on(self, agent_id: str, target: str) -> HeldNames:
        """Return those of an order's target."""
        return self._by_target.get((agent_id, target)) or HeldNames()

    def _read(
        self, tx: Tx, team_id: str, now: datetime, excluded: Collection[str], only: Collection[GuestSummary] | None
    ) -> None:
        if only is None:
            ids, alone = None, left_alone.excluded(tx, [team_id], now)
        else:
            ids, alone = {one.id for one in only}, {one.id for one in only if left_alone.exclusion_of(one, now)}
        rows = _candidates(tx, team_id, ids, {*excluded, *alone}, now)
        if not rows:
            return
        active = hold.held_patterns_by_target(tx, team_id, {(row.agent_id, row.target) for row in rows}, now)
        first_seen = offered_store.first_seen(tx, team_id, {row.name for row in rows if row.security})
        orders = {row.operation_id: active[row.agent_id, row.target] for row in rows if row.left_because == KEPT_BACK}
        waiting = {(order_id, name) for order_id, holds in orders.items() for name in waiting_in(tx, order_id, holds)}
        with_own_holds = {
            (row.agent_id, row.target)
            for row in rows
            if row.left_because not in BY_PACKAGE_MANAGER
            and _is_chosen(row.name, row.left_because, active[row.agent_id, row.target])
        }
        for row in rows:
            is_chosen = _is_chosen(row.name, row.left_because, active[row.agent_id, row.target])
            if not is_chosen and (row.operation_id, row.name) not in waiting:
                continue
            held = self._by_target.setdefault((row.agent_id, row.target), HeldNames())
            if key := row.agent_id if row.target == "host" else row.guest_id:
                self.by_id[key] = held
            if row.left_because in BY_PACKAGE_MANAGER or (row.agent_id, row.target) not in with_own_holds:
                held.pinned.add(row.name)
            held.named.update(row.name for _ in matches_of(row.name, active[row.agent_id, row.target]))
            if not row.security:
                held.others.append(row.name)
            elif row.guest_id in alone:
                held.security.append(row.name)
            elif self.days and now - first_seen[row.name].get(row.candidate, row.seen_at) > timedelta(days=self.days):
                held.overdue.append(row.name)
            else:
                held.security.append(row.name)
