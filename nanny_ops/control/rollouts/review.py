"""Review before patching: a dry run of picked targets, the same with other exclusions, then the patch as shown.

The functions return requests for rollouts as JSON, with only what the person has chosen.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.forecasts.forecast import Forecast, Work, warning_lines
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import safeguards
from nanny_ops.control.rollouts import as_shown
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.interface import SharedChange, shared_changes, skipped_packages
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.patch_order import Protect
from nanny_ops.protocol.rollout import FINAL_STATES, Rollout, RolloutRequest
from nanny_ops.protocol.text.plural import counted

Json = dict[str, Any]
#: Guests that one selection can name.
MAX_GUESTS = 1000
#: A run of more guests than this is called by their number.
NAMED = 3


@dataclass(kw_only=True)
class Review:
    """What the patch as shown would do now, with the protection that is proposed for it."""

    protect: Protect
    changes: list[SharedChange]
    #: The targets that would get an update.
    targets: list[Candidate] = field(default_factory=list)
    #: The packages of the dry run that are on hold, as in :func:`count_skipped`.
    held: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)


def check_guests(guests: Sequence[GuestSummary]) -> None:
    """Raise ValidationFailed unless these guests can be patched together."""
    if not guests:
        raise ValidationFailed("Select at least one guest.")
    if len(guests) > MAX_GUESTS:
        raise ValidationFailed(f"{len(guests)} guests are selected, and the limit is {MAX_GUESTS}. Narrow the filter.")
    if len({guest.team_id for guest in guests}) > 1:
        raise ValidationFailed("These guests belong to several teams. Select the guests of one team.")


def name_of(guests: Sequence[tuple[int, str]]) -> str:
    """Return the name of a run of guests, which are given by VMID and name."""
    if len(guests) > NAMED:
        return counted(len(guests), "guest")
    return join_names([name if name and name.isprintable() else str(vmid) for vmid, name in guests])[:128]


def of_guests(guests: Sequence[GuestSummary], *, start_stopped: bool = False) -> Json:
    """Return a dry run of exactly these guests. Raises ValidationFailed."""
    check_guests(guests)
    name, select = name_of([(one.vmid, one.name) for one in guests]), {"guest_ids": [one.id for one in guests]}
    policy = {"mode": "dry-run", "start_stopped": start_stopped}
    return {"name": name, "select": select, "policy": policy, "team_id": guests[0].team_id, "by_hand": True}


def of_host(agent: Agent) -> Json:
    """Return a dry run of an agent's host."""
    name, select = agent.hostname[:128] if agent.hostname.isprintable() else "", {"agents": [agent.id]}
    return {"name": name, "select": select, "policy": {"mode": "dry-run"}, "team_id": agent.team_id, "by_hand": True}


def repeat(dry_run: Rollout, chosen: Mapping[str, Any]) -> Json:
    """Return the same dry run with other fields of the policy."""
    return _like(dry_run, {"mode": "dry-run", **chosen})


def patch_as_shown(tx: Tx, dry_run: Rollout, chosen: Mapping[str, Any], seen: int) -> Json:
    """Return the patch that a dry run shows, with the chosen fields of the policy.

    ``seen`` is the number of completed dry runs that were reviewed. Raises Conflict unless that is what would be done.
    """
    shown = dry_run.request.policy
    if dry_run.state not in FINAL_STATES:
        raise Conflict("Only a dry run that has ended can be applied. Wait for its end, or cancel the rest of it.")
    if (set(chosen["exclude"]), chosen["security_only"]) != (set(shown.exclude), shown.security_only):
        raise Conflict("You changed the exclusions. Repeat the dry run to see their effect; nothing was started.")
    orders = as_shown.dry_runs(tx, dry_run.id).values()
    if sum(order.status == Status.COMPLETED for order in orders) != seen:
        raise Conflict("Another result arrived. Review the packages again; nothing was started.")
    if not any(map(as_shown.has_updates, orders)):
        raise Conflict("The dry run shows nothing to install.")
    return _like(dry_run, {**chosen, "mode": "apply", "exclude": shown.exclude}) | {"as_shown": dry_run.id}


def of_dry_run(tx: Tx, dry_run: Rollout, orders: Mapping[TargetId, StoredOrder], now: datetime) -> Review:
    """Return the review of a dry run; it has no changes until that has ended."""
    work: safeguards.Work = "guests" if any(order.vmid for order in orders.values()) else "nodes"
    usual, chosen = safeguards.defaults(installs=True, work=work).policy.protect, dry_run.request.policy.protect
    due = {place: order for place, order in orders.items() if as_shown.has_updates(order)}
    changes = shared_changes(tx, [order.id for order in due.values()]) if dry_run.state in FINAL_STATES else []
    review = Review(protect=usual if chosen == "none" else chosen, changes=changes)
    if not changes:
        return review
    # It names no package, since a patch that names a held one is refused.
    given = _like(dry_run, {"mode": "apply", "protect": review.protect, "only": [], "cves": []})
    request = msgspec.convert(safeguards.rollout(given), RolloutRequest)
    operator = Person("", "", "", is_admin=False, roles={dry_run.team_id: "operator"})  # a viewer reads the page too
    try:
        prepared = rollout_kind.prepare(tx, operator, request, now, due.__contains__)
    except (Conflict, NotFound, ValidationFailed) as error:
        # Where patches are not allowed, the list is the purpose of a dry run.
        first = error.details.get("left_out")
        review.warnings = _not_patched([(first["name"], first["reason"])]) if first else [error.message]
        if first and first["why"] != "refused":
            review.changes = []
        return review
    plan = rollout_plan.to_response(tx, prepared.progress, prepared.plan, now)
    names = {order.spec.name for order in due.values()}
    review.warnings = _not_patched([(one.name, one.reason) for one in plan.skipped if one.name in names])
    review.warnings += warning_lines(plan.warnings(brief=True))
    _follow_plan(tx, review, prepared, due, now)
    # The page shows no plan, which would say where a backup replaces the snapshot.
    more = Forecast(tx, dry_run.team_id, Work(request.policy, [now]), review.targets, now).warnings(backups=True)
    review.warnings += [line for line in more if line.partition(": ")[2] not in " ".join(review.warnings)]
    return review


def _not_patched(skipped: Sequence[tuple[str, str]]) -> list[str]:
    names: dict[str, list[str]] = {}
    for name, reason in skipped:
        names.setdefault(f"The guest is not patched. {reason}", []).append(name)
    return warning_lines(names)


def _follow_plan(
    tx: Tx, review: Review, prepared: rollout_kind.Prepared, dry_runs: Mapping[TargetId, StoredOrder], now: datetime
) -> None:
    """Keep only those changes of the dry runs that the planned patches would make."""
    made: Counter[tuple[object, ...]] = Counter()
    fleet = Availability(tx, prepared.order.team_id, [], now)
    for target in filter(None, (fleet.find(row.place) for row, _ in prepared.plan.entries)):
        try:
            spec = rollout_order.draft(tx, prepared.plan.request, target, "patch", "", now).request_as(PatchSpec)
        except (Conflict, ValidationFailed) as error:
            review.warnings += _not_patched([(target.name, error.message)])
            continue
        reasons = {hold.name: hold.reason for hold in (*spec.held_back, *spec.holds)}
        installed = []
        for change in patch_store.changes_of(tx, dry_runs[target.place].id):
            if pattern := first_match(change.name, reasons):
                review.held[change.name, "exception", reasons[pattern]] += 1
            else:
                installed.append((change.name, change.old_version, change.version, change.action, change.security))
        if installed:
            made.update(installed)
            review.targets.append(target)
    review.changes = [row._replace(targets=made[row[:-1]]) for row in review.changes if row[:-1] in made]


def count_skipped(tx: Tx, orders: Sequence[StoredOrder]) -> list[tuple[tuple[str, str, str], int]]:
    """Count the targets by name, keyword and reason of each skipped package.

    A patch with ``as_shown`` handles only the packages that were shown, so those that its dry run skipped count too.
    """
    pairs = [(order.request_as(PatchSpec).as_shown, order.id) for order in orders if order.result is not None]
    reports = skipped_packages(tx, {key for pair in pairs for key in pair})
    counts: Counter[tuple[str, str, str]] = Counter()
    for pair in pairs:
        by_name = {package["name"]: package for key in pair for package in reports.get(key, ())}
        counts.update((name, package.get("why", ""), package.get("reason", "")) for name, package in by_name.items())
    return sorted(counts.items())


def _like(dry_run: Rollout, policy: Mapping[str, Any]) -> Json:
    """Return a request with the selection of a dry run, and with its options that decide what it shows."""
    request = dry_run.request
    kept = {name: getattr(request.policy, name) for name in (*as_shown.SHOWN_OPTIONS, "start_stopped")}
    return {
        "name": request.name,
        "select": asdict(request.select) | {"updates": ""},  # the dry run itself has changed the known updates
        "exclude": asdict(request.exclude),
        "all": True,
        "policy": {**kept, **policy},
        "team_id": dry_run.team_id,
        "by_hand": True,
    }
