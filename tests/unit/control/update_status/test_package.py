"""What results tell about packages, and the question where an old one still is."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import package
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.package_store import PackageFilter
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.installed import InstalledPackage
from nanny_ops.protocol.patch import PackageChange

WHO = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "viewer"})


class Results:
    """Ends patch operations, a minute later each time."""

    def __init__(self, database: Database, now: datetime) -> None:
        self.database, self.now, self.count = database, now, 0
        for name in ("agent-1", "agent-2"):
            self.enrol(name)

    def enrol(self, name: str) -> None:
        row = agent_store.Agent(
            name, team_store.DEFAULT, f"host-{name}", "debian", "debian", "1", "", "", "linux", [], "active",
            self.now, last_seen=self.now,
        )  # fmt: skip
        self.database.write_now(lambda tx: agent_store.add(tx, row))

    def end(
        self,
        mode: str,
        *changes: PackageChange,
        agent: str = "agent-1",
        target: str = "lxc:100",
        status: str = "completed",
        inventory: Sequence[InstalledPackage] = (),
        **asked: Any,
    ) -> None:
        self.count, self.now = self.count + 1, self.now + timedelta(minutes=1)
        at = self.now
        done = StoredOrder(
            f"patch-{self.count}", team_store.DEFAULT, agent, "patch", status, target, {"mode": mode, **asked},
            "user-1", at, at, at,
        )  # fmt: skip

        def write(tx: package_store.Tx) -> None:
            order_store.add(tx, done)
            package.remember(tx, done, changes, self.now, inventory=inventory)

        self.database.write_now(write)

    def known(self, name: str = "openssl", **wanted: Any) -> list[tuple[str, str, str]]:
        rows = self.database.read_now(
            lambda tx: package_store.list_targets(tx, WHO.teams, PackageFilter(name=name, **wanted))
        )
        return [(row.target, row.installed, row.candidate) for row in rows]

    def below(self, version: str, **wanted: Any) -> list[dict[str, Any]]:
        asked = PackageFilter(name="openssl", **wanted)
        return self.database.read_now(lambda tx: package.find(tx, WHO, asked, version, 50, 0, self.now)).items


@pytest.fixture
def results(database: Database, now: datetime) -> Results:
    return Results(database, now)


def change(old: str, new: str, name: str = "openssl", action: str = "upgrade", **more: Any) -> PackageChange:
    return PackageChange(name=name, version=new, old_version=old, action=action, **more)


def test_dry_run_replaces_the_list_of_pending_updates(results: Results) -> None:
    results.end("dry-run", change("1", "2"), change("5", "6", "bash"), change("", "1", "new", "install"))
    assert results.known(pending=True) == [("lxc:100", "1", "2")]
    results.end("dry-run", change("5", "7", "bash"))
    assert results.known() == [("lxc:100", "1", "1")]
    assert results.known("bash") == [("lxc:100", "5", "7")]
    assert results.known("new") == []  # it was only planned and never there


@pytest.mark.parametrize("mode", ["apply", "dry-run"])
@pytest.mark.parametrize(
    ("present", "pending"), [("1", [("lxc:100", "1", "3")]), ("2", [("lxc:100", "2", "3")]), ("3", []), ("4", [])]
)
def test_failed_run_does_not_leave_pending_what_its_inventory_has(
    results: Results, mode: str, present: str, pending: list[tuple[str, str, str]]
) -> None:
    results.end("dry-run", change("1", "3"), change("5", "6", "removed"))
    results.end(mode, status="failed", inventory=[InstalledPackage("openssl", present)])
    assert results.known(pending=True) == pending
    assert results.known("removed") == []


def test_whole_patch_clears_an_update_that_is_no_longer_offered(results: Results) -> None:
    results.end("dry-run", change("1", "2"))
    results.end("apply", inventory=[InstalledPackage("openssl", "1")])
    assert results.known(pending=True) == []


@pytest.mark.parametrize("asked", [{"only": ["bash"]}, {"exclude": ["openssl"]}, {"security_only": True}])
def test_partial_dry_run_does_not_clear_other_pending_updates(results: Results, asked: dict[str, Any]) -> None:
    results.end("dry-run", change("1", "2"))
    results.end("dry-run", **asked)
    assert results.known(pending=True) == [("lxc:100", "1", "2")]


def test_an_applied_change_leaves_nothing_pending(results: Results) -> None:
    results.end("dry-run", change("1", "2"), change("5", "6", "bash"), change("8", "9", "old"))
    results.end("apply", change("1", "2"), change("", "1", "new", "install"), change("8", "", "old", "remove"))
    assert results.known(pending=False) == [("lxc:100", "2", "2")]
    assert results.known("bash", pending=True) == [("lxc:100", "5", "6")]
    assert results.known("new") == [("lxc:100", "1", "1")]
    assert results.known("old") == []


def test_the_same_result_twice_changes_nothing(results: Results) -> None:
    for _ in range(2):
        results.end("apply", change("1", "2"))
    assert results.known() == [("lxc:100", "2", "2")]


def test_package_state_is_tracked_per_target(results: Results) -> None:
    results.end("dry-run", change("1", "2"), target="host")
    results.end("dry-run", change("1", "2"))
    results.end("dry-run")
    assert results.known(pending=True) == [("host", "1", "2")]
    assert results.known(target="lxc:100") == [("lxc:100", "1", "1")]
    assert results.known(agent_id="agent-2") == []


def test_versions_are_compared_as_debian_does(results: Results) -> None:
    for number, version in enumerate(["3.0.9-1", "3.0.15~rc1-1", "3.0.15-1", "1:1.0-1", "garbage", ""]):
        results.end("dry-run", change(version, "9"), target=f"lxc:{number + 1}")
    found = [item["installed"] for item in results.below("3.0.15-1")]
    assert found == ["3.0.9-1", "3.0.15~rc1-1", "garbage"]  # what cannot be compared is shown, not taken for good


@pytest.mark.parametrize("version", ["", "not a valid Debian package version", "abc", "3.0 1"])
def test_below_filter_rejects_an_invalid_version(results: Results, version: str) -> None:
    with pytest.raises(ValidationFailed, match="below"):
        results.below(version)


def test_a_row_names_the_machine_and_the_guest(results: Results) -> None:
    results.end("dry-run", change("1", "2", security=True))
    at = results.now
    guest = proxmox_store.Guest(
        "guest-1",
        team_store.DEFAULT,
        "agent-1",
        None,
        100,
        "lxc",
        "web1",
        "pve1",
        "running",
        "",
        "",
        {},
        "agent-1",
        at,
        at,
    )
    results.database.write_now(lambda tx: proxmox_store.put(tx, guest, known=False))
    row = results.below("2", security=True)[0]
    expected = {"hostname": "host-agent-1", "guest_name": "web1", "vmid": 100, "pending": True, "stale": False}
    assert {key: row[key] for key in expected} == expected
    results.database.write_now(lambda tx: inventory_store.mark_guests(tx, [guest.id], gone_at=at))
    assert results.below("2") == []  # a destroyed guest has no packages


def test_a_migrated_guest_is_not_counted_twice(results: Results) -> None:
    at = results.now
    lab = proxmox_store.Cluster("cluster-1", team_store.DEFAULT, "lab-1", "lab", 2, 1, 1, {}, "agent-1", at, at)

    def join(tx: package_store.Tx) -> None:
        proxmox_store.put(tx, lab, known=False)
        for agent in ("agent-1", "agent-2"):
            proxmox_store.join(tx, agent, lab.id)

    results.database.write_now(join)
    results.end("dry-run", change("1", "2"), change("5", "6", "bash"))
    results.end("apply", change("1", "2"), agent="agent-2")
    assert results.known() == [("lxc:100", "2", "2")]
    assert results.known("bash", agent_id="agent-2") == [("lxc:100", "5", "6")]


def test_a_revoked_agents_machine_is_not_shown(results: Results) -> None:
    results.end("dry-run", change("1", "2"), target="host")
    results.database.write_now(lambda tx: agent_store.change(tx, "agent-1", status="revoked"))
    assert results.known() == []


def test_another_team_sees_nothing(results: Results) -> None:
    results.end("dry-run", change("1", "2"))
    assert (
        results.database.read_now(
            lambda tx: package_store.list_targets(tx, {"team-other"}, PackageFilter(name="openssl"))
        )
        == []
    )
