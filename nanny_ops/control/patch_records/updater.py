"""The updaters of applications in a patch: what its order says about them, and what its result means."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.updaters import status as application_status
from nanny_ops.protocol.agents.policy import how_to_allow_feature
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.updater import LeftApplication, UpdaterPlan, as_package, is_same_version

#: The version of a suspect whose updater has broken its guest before any new version was known.
UNKNOWN_VERSION = "(next version)"
#: How long a suspect is held whose successor only its updater could find: two weeks, less the length of a night.
RETRY_AFTER = timedelta(days=14) - timedelta(hours=12)
#: The ends of an updater that say nothing against the release.
_NOT_THE_RELEASE = frozenset({"download_failed", "rate_limit", "refused", "interrupted"})


def obstacle(tx: Tx, agent: Agent) -> str:
    """Return why an agent runs no updaters; empty if it does, or if its policy is not known."""
    if refusal := capability.refusal_of(agent, "run updaters"):
        return refusal
    if (policy := policies.get_policy(tx, agent)) is not None and not policy.updaters:
        return f"The local policy of {agent.hostname} does not allow updaters. {how_to_allow_feature('updaters')}"
    return ""


def with_plan(tx: Tx, spec: PatchSpec, agent: Agent, place: TargetId, vmid: int | None, now: datetime) -> PatchSpec:
    """Return a spec with its plan for updaters. Where they cannot run, the packages are still updated."""
    if vmid is None:
        return replace(spec, run_updaters=False)
    if spec.run_updaters and (reason := obstacle(tx, agent)):
        spec = replace(spec, run_updaters=False, updaters_obstacle=reason)
    if capability.is_nannyagent(agent):
        return spec
    if not spec.run_updaters:
        return replace(spec, updaters=UpdaterPlan())
    return replace(spec, updaters=plan_of(patch_status_store.find(tx, *place), now))


def plan_of(status: PatchStatus | None, now: datetime) -> UpdaterPlan:
    """Return the plan that starts no updater which is known to have no work; some change the guest even then."""
    left, wanted, told = [], [], []
    for item in application_status.of(status):
        if obstacle_id := item.told_obstacle():
            told.append(obstacle_id)
        if item.is_known_current(now):
            left.append(LeftApplication(name=item.updater.name, why="current"))
        elif item.status.state == "with_packages" and not item.has_work:
            left.append(LeftApplication(name=item.updater.name, why="only_packages"))
        elif item.status.state == "pending":
            wanted.append(item.updater.name)
    return UpdaterPlan(left=left, wanted=wanted, told=told)


def summary(order: StoredOrder, report: PatchReport | None) -> dict[str, Any]:
    """Return what is kept with an order: the applications that it has updated, or why no updater ran."""
    report = report or PatchReport()
    # NannyAgent does not look for updaters, so only an empty list shows that none was missed.
    has_none = report.updaters is not None and not report.updaters
    found = {
        "updated_applications": [item.headline() for item in report.updater_results if not item.why],
        "updaters_obstacle": "" if has_none else order.request_as(PatchSpec).updaters_obstacle,
    }
    return {name: value for name, value in found.items() if value}


def warnings(tx: Tx, agent: Agent, place: TargetId) -> Iterator[str]:
    """Yield what keeps the updaters of a guest from running."""
    applications = application_status.of(patch_status_store.find(tx, *place))
    if applications and (reason := obstacle(tx, agent)):
        yield reason
        return
    yield from (item.updater.problem for item in applications if item.updater.problem)


def changes(report: PatchReport, status: PatchStatus | None) -> list[PackageChange]:
    """Return the releases that a patch has installed or tried to, as versions for the search after a failure."""
    newest = {item.updater.name: item.status for item in application_status.of(status)}
    found = []
    for result in report.updater_results:
        if not result.has_run or result.why in _NOT_THE_RELEASE:
            continue
        version, known = result.version, newest.get(result.name)
        if version in ("", result.old_version):
            is_suspect = any(one.name == as_package(result.name) for one in report.suspects)
            if not is_suspect and result.why != "unproven":
                continue
            version = known.newest if is_suspect and known and known.state == "pending" else UNKNOWN_VERSION
        elif known and known.newest and is_same_version(version, known.newest):
            version = known.newest  # a held release is looked up in that spelling
        found.append(PackageChange(name=as_package(result.name), version=version, old_version=result.old_version))
    return found


def was_outage(report: PatchReport) -> bool:
    """Return whether an updater has broken its guest by a download that failed, for which no version is to blame."""
    cut_off = {as_package(item.name) for item in report.updater_results if item.why in _NOT_THE_RELEASE}
    return bool(report.suspects) and report.suspects[0].name in cut_off


def is_retry_due(status: PatchStatus | None, broken_at: datetime) -> bool:
    """Return whether a check has seen the guest so long after its last failure that a mended release is likely."""
    return status is not None and status.looked_at is not None and status.looked_at - broken_at >= RETRY_AFTER


def offered(status: PatchStatus | None) -> set[tuple[str, str]]:
    """Return the newer releases that are known for the applications of a guest, as versions."""
    known = [item.status for item in application_status.of(status)]
    return {(as_package(item.name), item.newest) for item in known if item.state == "pending"}


def pending(status: PatchStatus | None) -> set[str]:
    """Return the applications of a guest that may have a newer version, by their names among packages."""
    return {as_package(item.updater.name) for item in application_status.of(status) if item.has_work}
