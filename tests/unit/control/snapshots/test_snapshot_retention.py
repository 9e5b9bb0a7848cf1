"""A second patch removes no snapshot before its time; one that a count removes is named before and afterwards."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.admin.store import runtime_setting_store
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import options
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.pause import switch
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import rollback, snapshot_retention
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT, PatchOptions
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.snapshot import backup_name
from nanny_ops.protocol.text import clock
from tests.support.console_site import Reporter
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.fleet.snapshot_site import Site

pytestmark = pytest.mark.safeguard
TERMS = {"mode": "apply", "protect": "require-snapshot"}


def write(fleet: TestClient, work: Any) -> Any:
    return fleet.app.state.control.database.write_now(work)


def place(fleet: TestClient, **terms: Any) -> str:
    answer = fleet.post("/api/orders", json={"kind": "patch", "agent_id": "a1", "vmid": 100, **TERMS, **terms})
    assert answer.is_success, answer.text
    return answer.json()["id"]


def finish(fleet: TestClient, order: str, name: str, release: str = "0 snapshots of nanny-ops", **report: Any) -> None:
    protection = {"kind": "snapshot", "name": name, "ours": True, "made_at": clock.stamp(clock.now())}
    steps = [{"name": "release", "reason": f"{release} removed, 1 kept."}] if release else []
    Reporter(fleet).finish(order, "nginx", report={"protection": protection, "steps": steps, **report})


def limits(fleet: TestClient, **terms: Any) -> tuple[int, int]:
    """Return the count and the age that the agent gets with a new patch."""
    order = place(fleet, **terms)
    record = write(fleet, lambda tx: order_kind.record_of(order_store.find(tx, order)))
    return record["snapshot_keep"], record["snapshot_max_age_hours"]


def change(fleet: TestClient, name: str, **values: Any) -> None:
    row = write(fleet, lambda tx: snapshot_store.named(tx, "c1", 100, "snapshot", name))
    write(fleet, lambda tx: snapshot_store.put(tx, replace(row, **values), known=True))


def planned(fleet: TestClient, **terms: Any) -> str:
    answer = fleet.post("/api/rollouts/plan", json={"policy": TERMS | terms, "select": {"vmids": [100]}})
    assert answer.is_success, answer.text
    return answer.text


def test_a_second_patch_gets_limits_that_spare_the_first_snapshot(fleet: TestClient) -> None:
    finish(fleet, place(fleet), "nanny-1")
    assert limits(fleet) == limits(fleet, snapshot_max_age_hours=1) == (ANY_COUNT, 72)
    assert limits(fleet, snapshot_keep=1) == (1, 72)
    change(fleet, "nanny-1", expires_at=None)  # as after a failed reboot, of which its job knows nothing
    assert limits(fleet) == (ANY_COUNT, ANY_AGE)


@pytest.mark.parametrize(("operations", "count"), [(["patch"], None), (["patch"], 1), (["patch", "prune"], 1)])
def test_no_job_removes_the_unused_way_back_from_a_failed_reboot(
    fleet: TestClient, now: datetime, operations: list[str], count: int | None
) -> None:
    policy = PolicyReport(file="policy.toml", operations=operations)
    write(fleet, lambda tx: policies.ingest(tx, HostAgent("a1", TEAM, "pve1"), policy, now))
    finish(fleet, patch := place(fleet), "nanny-1")
    write(fleet, lambda tx: snapshot_store.keep_of_order(tx, patch))
    assert "a failure is kept: nanny-1." in planned(fleet, snapshot_keep=count)
    assert limits(fleet, snapshot_keep=count) == (ANY_COUNT, ANY_AGE)
    change(fleet, "nanny-1", state="rolled_back")
    assert limits(fleet, snapshot_keep=count) != (ANY_COUNT, ANY_AGE)


def test_a_postponed_expiry_counts_only_where_a_prune_can_follow(fleet: TestClient, now: datetime) -> None:
    finish(fleet, place(fleet, snapshot_max_age_hours=96), "nanny-1")
    change(fleet, "nanny-1", made_at=now, expires_at=now + timedelta(days=10))
    assert limits(fleet) == (ANY_COUNT, 240)
    policy = PolicyReport(file="policy.toml", operations=["patch"])
    write(fleet, lambda tx: policies.ingest(tx, HostAgent("a1", TEAM, "pve1"), policy, now))
    assert limits(fleet) == (ANY_COUNT, 96)


@pytest.mark.parametrize(
    ("stored", "configured", "is_off"), [("off", None, True), ("on", "off", True), ("off", "on", False)]
)
def test_a_job_removes_nothing_while_the_removal_is_off(
    fleet: TestClient, stored: str, configured: Any, is_off: bool
) -> None:
    finish(fleet, place(fleet), "nanny-1")
    write(fleet, lambda tx: runtime_setting_store.put(tx, "snapshot_prune", stored))
    write(fleet, lambda tx: runtime_setting.publish(tx, Settings(snapshot_prune="on")))  # an earlier start
    write(
        fleet, lambda tx: runtime_setting.publish(tx, Settings(snapshot_prune=configured) if configured else Settings())
    )
    assert ("nanny-1" in planned(fleet, snapshot_keep=0)) is not is_off
    assert limits(fleet, snapshot_keep=0) == ((ANY_COUNT, ANY_AGE) if is_off else (0, 72))


@pytest.mark.parametrize("obstacle", ["an open removal", "listed as gone"])
def test_only_the_node_refuses_an_automatic_rollback(fleet: TestClient, now: datetime, obstacle: str) -> None:
    finish(fleet, place(fleet), "nanny-1")
    finish(fleet, patch := place(fleet), "nanny-2")
    if obstacle == "an open removal":
        assert fleet.post("/api/prunes", json={"keep": 1}).json()["orders"]
    else:
        change(fleet, "nanny-2", state="gone")
    asked: dict[str, Any] = {"agent_id": "a1", "vmid": 100, "snapshot": "nanny-2"}
    assert fleet.post("/api/orders", json={"kind": "rollback", **asked}).status_code == 409
    request = rollback.AutomaticRollback(**asked, patch_id=patch)
    draft = write(
        fleet, lambda tx: order_kind.find("rollback").draft(tx, PERSON, agent_store.find(tx, "a1"), request, now)
    )
    assert (draft.spec["snapshot"], draft.spec["made_before"]) == ("nanny-2", patch)


def test_only_a_count_that_somebody_has_set_applies_to_patches() -> None:
    terms = PatchOptions(protect="prefer-snapshot")
    assert options.with_defaults(terms, Settings()).snapshot_keep is None
    assert options.with_defaults(terms, Settings(snapshot_keep=1)).snapshot_keep == 1


@pytest.mark.parametrize("is_read_first", [False, True])
def test_the_plan_names_what_a_count_removes_and_the_list_names_the_order(
    fleet: TestClient, is_read_first: bool
) -> None:
    finish(fleet, place(fleet), "nanny-unproven", release="")
    finish(fleet, place(fleet), "nanny-1")
    finish(fleet, place(fleet), "nanny-2")
    assert "A successful patch removes" not in planned(fleet) + planned(fleet, snapshot_keep=3)
    assert "A successful patch removes nanny-1 early, because it keeps only 2 snapshots." in planned(
        fleet, snapshot_keep=2
    )
    rollout = {"policy": TERMS | {"snapshot_keep": 2}, "select": {"vmids": [100]}}
    assert "removes nanny-1 early" in fleet.post("/api/rollouts/plan", json=rollout).text
    order = place(fleet, snapshot_keep=2)
    if is_read_first:
        change(fleet, "nanny-1", state="gone", state_at=clock.now() + timedelta(minutes=1))
    finish(fleet, order, "nanny-3", "1 snapshot of nanny-ops", removed=["nanny-1"])
    rows = fleet.get("/api/snapshots?past=true").json()["items"]
    (row,) = [row for row in rows if row["state"] != "kept"]
    assert (row["name"], row["state"], row["removed_by"]) == ("nanny-1", "removed", order)
    assert order in row["why"]


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    return Site(database, now)


def limits_of(site: Site, vmid: int | None = 100, **terms: Any) -> SnapshotLimits | None:
    spec = PatchSpec(**TERMS | terms)
    return site.write(
        lambda tx: snapshot_retention.with_snapshot_limits(tx, spec, agent_store.find(tx, "a1"), vmid, site.now)
    ).snapshot_limits


def allow(site: Site, operations: list[str] | None) -> None:
    policy = PolicyReport(file="policy.toml", operations=operations)
    site.write(lambda tx: policies.ingest(tx, HostAgent("a1", TEAM, "pve1"), policy, site.now))


def test_only_a_patch_that_makes_a_snapshot_gets_limits(site: Site) -> None:
    assert limits_of(site) == SnapshotLimits(ANY_COUNT, 72)
    assert limits_of(site, None, protect="prefer-snapshot") is None
    assert limits_of(site, mode="dry-run") is None
    assert limits_of(site, protect="require-backup") is None


@pytest.mark.parametrize(("operations", "hours"), [(None, ANY_AGE), (["patch", "prune"], ANY_AGE), (["patch"], 96)])
def test_a_job_leaves_a_snapshot_without_an_expiry_where_the_policy_allows_a_prune(
    site: Site, operations: list[str] | None, hours: int
) -> None:
    site.patch(outcome="unhealthy", snapshot_max_age_hours=96)
    allow(site, operations)
    assert limits_of(site).hours == hours


@pytest.mark.parametrize("operations", [["patch"], ["patch", "prune"]])
def test_the_count_of_a_stored_schedule_yields_only_to_the_switch(site: Site, operations: list[str]) -> None:
    site.patch()
    allow(site, operations)
    assert limits_of(site, snapshot_keep=1).count == 1
    site.write(lambda tx: runtime_setting_store.put(tx, "snapshot_prune", "off"))
    assert limits_of(site, snapshot_keep=1, snapshot_max_age_hours=72) == SnapshotLimits(ANY_COUNT, ANY_AGE)


def test_without_prunes_an_upgrade_does_not_prolong_the_snapshots_of_patches(site: Site) -> None:
    site.patch(release_upgrade={"to": "13"}, snapshot_max_age_hours=336)
    allow(site, ["patch"])
    assert limits_of(site).hours == 72


@pytest.mark.parametrize(("minutes", "hours"), [(90, 102), (None, 100)])
def test_the_age_at_an_expiry_counts_from_the_snapshot_or_else_from_its_report(
    site: Site, minutes: int | None, hours: int
) -> None:
    site.patch()
    (row,) = site.write(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))
    made_at = site.now - timedelta(minutes=minutes) if minutes else None
    row = replace(row, made_at=made_at, expires_at=site.now + timedelta(hours=100))
    site.write(lambda tx: snapshot_store.put(tx, row, known=True))
    assert limits_of(site).hours == hours


def test_a_job_gets_the_longest_time_of_its_own_guest_and_no_limit_during_a_pause(site: Site) -> None:
    for key, hours in (("a", 80), ("b", 100), ("c", 90)):
        site.copy(key, expires_at=site.now + timedelta(hours=hours))
    site.copy("neighbour", 101)
    site.copy("twin", scope="c2")
    assert limits_of(site, snapshot_keep=1) == SnapshotLimits(1, 100)
    site.write(lambda tx: switch.pause(tx, PERSON, PauseRequest(), site.now))
    assert limits_of(site, snapshot_keep=1) == SnapshotLimits(ANY_COUNT, ANY_AGE)


def test_a_patch_without_a_snapshot_also_gets_the_needed_copies_by_their_names_on_the_node(site: Site) -> None:
    rows = [site.copy(name, kind="kept_state") for name in ("nanny-kept-1", "nas:backup/vzdump-lxc-100.tar.zst")]
    spec = PatchSpec(mode="apply", protect="require-backup")
    found = site.write(
        lambda tx: snapshot_retention.with_snapshot_limits(tx, spec, agent_store.find(tx, "a1"), 100, site.now)
    )
    assert found.needed_copies == sorted([rows[0].name, backup_name(rows[1].name)])
