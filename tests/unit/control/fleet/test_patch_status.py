"""How well targets are kept: every result adds to it, and what nobody has looked at is never up to date."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.fleet_events import subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import fleet, patch_status
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, selection_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import kept_back
from nanny_ops.control.update_status import package, status_update
from nanny_ops.control.update_status.store.package_store import PackageFilter
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import Caution, PatchReport, RemainingPackage, System
from nanny_ops.protocol.text.clock import SECOND
from nanny_ops.protocol.views.updates import UpkeepRow
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.cost import cost_of

DEBIAN = System(id="debian", version="12", name="Debian GNU/Linux 12 (bookworm)")


class Results:
    """Ends patch operations on the guests of the site."""

    def __init__(self, database: Database, now: datetime) -> None:
        cluster_site.build(database, now)
        self.database, self.now, self.count = database, now, 0

    def end(
        self, *changes: PackageChange, target: str = "lxc:100", outcome: str = "ok", report: PatchReport | None = None,
        mode: str = "dry-run", **asked: Any,
    ) -> None:  # fmt: skip
        self.count += 1
        at, good = self.now, outcome in {"ok", "nothing_to_do"}
        status = "completed" if good else "failed"
        done = StoredOrder(
            f"patch-{self.count}", TEAM, "a1", "patch", status, target, {"mode": mode, **asked}, "user-1", at, at, at,
            outcome=outcome, reason="It did not go well.",
        )  # fmt: skip

        def write(tx: Tx) -> None:
            order_store.add(tx, done)
            package.remember(tx, done, changes, self.now, report)
            status_update.remember(tx, done, report, self.now, is_complete=good and package.covers_all_packages(done))

        self.database.write_now(write)

    def rows(self, who: Person = PERSON, **wanted: Any) -> dict[str, UpkeepRow]:
        asked = patch_status.TargetFilter(**wanted)
        found, _ = self.database.read_now(lambda tx: patch_status.page(tx, who, asked, 100, 0, self.now))
        return {row.name: row for row in found}

    def kinds(self) -> list[str]:
        found = self.database.read_now(lambda tx: event_store.after(tx, 0, 100, subjects=[subject(TEAM)]))
        return [event.payload["record"]["kind"] for event in found]


@pytest.fixture
def results(database: Database, now: datetime) -> Results:
    return Results(database, now)


def change(name: str, security: bool | None = False) -> PackageChange:
    return PackageChange(name=name, version="2", old_version="1", security=security)


@pytest.mark.rows("F17")
def test_unchecked_target_is_unknown_rather_than_up_to_date(results: Results) -> None:
    rows = results.rows()
    assert set(rows) == {"pve1", "pve2", "web1", "web2", "db1", "far", "vm1", "dark", "alp"}
    assert {row.state for row in rows.values()} == {"unknown"}
    assert rows["web1"].why == "No update check has run yet."
    assert (rows["web1"].pending, rows["web1"].security, rows["web1"].restart_required) == (None, None, None)


def test_dry_run_sets_pending_and_security_counts_and_their_age(results: Results) -> None:
    left = [RemainingPackage(name="linux-image", why="held")]
    results.end(change("a", True), change("b"), report=PatchReport(left=left, system=DEBIAN))
    results.now += timedelta(hours=2)
    row = results.rows()["web1"]
    assert (row.state, row.pending, row.security, row.left) == ("pending", 2, 1, 1)
    assert (row.age_seconds, row.system, row.support) == (7200, DEBIAN.name, "supported")
    results.end(report=PatchReport(system=DEBIAN), outcome="nothing_to_do")
    assert results.rows()["web1"].state == "up_to_date"


def test_where_the_distribution_does_not_tell_security_is_unknown(results: Results) -> None:
    results.end(change("a", None), change("b", False))
    assert results.rows()["web1"].security is None


@pytest.mark.rows("F17")
def test_old_knowledge_is_unknown_again(results: Results) -> None:
    results.end(outcome="nothing_to_do")
    results.now += timedelta(days=8)
    row = results.rows()["web1"]
    assert (row.state, row.why) == ("unknown", "Last checked 8 days ago.")


def test_failed_check_keeps_known_updates_and_records_the_reason(results: Results) -> None:
    results.end(change("a"))
    results.end(outcome="blocked")
    row = results.rows()["web1"]
    assert (row.state, row.pending) == ("pending", 1)
    assert row.why == "Its last check did not succeed (blocked). It did not go well."
    results.end(outcome="blocked", target="lxc:101")
    assert results.rows()["web2"].state == "unknown"


@pytest.mark.parametrize("asked", [{"only": ["a"]}, {"security_only": True}])
def test_partial_check_leaves_the_status_unknown(results: Results, asked: dict[str, Any]) -> None:
    results.end(outcome="nothing_to_do", **asked)
    assert results.rows()["web1"].state == "unknown"


@pytest.mark.parametrize("code", ["repository_missing", "other_release"])
def test_target_with_a_fault_in_its_sources_is_unknown_until_a_scan_finds_no_fault(results: Results, code: str) -> None:
    fault = Caution(code=code, text="Correct the source.")
    results.end(outcome="nothing_to_do", report=PatchReport(cautions=[fault]))
    assert results.rows()["web1"].state == "unknown"
    assert results.rows()["web1"].why == fault.text
    results.end(outcome="nothing_to_do", report=PatchReport())
    assert results.rows()["web1"].state == "up_to_date"


def test_security_update_that_apt_s_preferences_keep_out_is_pending_with_their_file(results: Results) -> None:
    versions = {"old_version": "1", "version": "2", "security": True}
    fix = RemainingPackage(name="openssl", why="pinned", pinned_by="/etc/apt/preferences.d/tls", **versions)
    results.end(outcome="nothing_to_do", report=PatchReport(left=kept_back.explained([fix])))
    row = results.rows()["web1"]
    assert (row.state, row.security) == ("pending", 1)
    assert "openssl (pinned in the package manager: /etc/apt/preferences.d/tls keeps this version out)" in row.why


@pytest.mark.rows("F17")
def test_target_checked_only_by_a_revoked_agent_is_unknown(results: Results) -> None:
    results.end(change("a", True))
    results.end(target="lxc:101", outcome="nothing_to_do")
    results.database.write_now(lambda tx: agent_store.change(tx, "a1", status="revoked"))
    for name in ("web1", "web2"):
        row = results.rows()[name]
        assert (row.state, row.pending, row.security, row.looked_at) == ("unknown", None, None, None)
        assert row.why.startswith("The agent that checked it last, on pve1, was revoked")
    known = results.database.read_now(lambda tx: selection_store.pending(tx, [TEAM]))
    assert ("c1", "lxc:100") not in known, "an order for what has security updates names it as unknown"
    found = results.database.read_now(
        lambda tx: package.find(tx, PERSON, PackageFilter(name="a"), None, 10, 0, results.now)
    )
    assert [(one["guest_name"], one["stale"]) for one in found.items] == [("web1", True)], "who asks for it finds it"


@pytest.mark.rows("F17")
def test_patch_status_is_unknown_while_the_agent_is_offline(results: Results) -> None:
    results.end(change("a", True))
    results.end(change("a", True), target="host")
    for silence, state in ((OFFLINE_AFTER, "pending"), (OFFLINE_AFTER + 1, "unknown"), (0, "pending")):
        seen = results.now - silence * SECOND
        results.database.write_now(lambda tx, seen=seen: agent_store.change(tx, "a1", last_seen=seen))
        rows = results.rows()
        assert {(rows[name].state, rows[name].security) for name in ("web1", "pve1")} == {(state, 1)}
        listed = results.database.read_now(lambda tx: proxmox_store.guest(tx, "guest-100", [TEAM]))
        assert listed is not None
        of_list = results.database.read_now(lambda tx, one=listed: patch_status.of_guests(tx, [one], results.now))
        assert of_list["guest-100"]["upkeep"]["state"] == state


def test_check_with_an_exclusion_clears_only_the_other_packages(results: Results) -> None:
    results.end(change("a"), change("b"))
    results.end(outcome="nothing_to_do", exclude=["a"])
    row = results.rows()["web1"]
    assert (row.state, row.pending) == ("pending", 1)


def test_restart_needed_and_settled_events_are_emitted_once(results: Results) -> None:
    needed = PatchReport(reboot_required=True, reboot_why=["linux-image"])
    for report in (needed, needed, PatchReport(), PatchReport(reboot_required=False)):
        results.end(target="host", outcome="nothing_to_do", report=report)
    assert results.kinds() == ["restart.needed", "restart.settled"]
    assert results.rows()["pve1"].restart_required is False


def test_filters_hold_and_another_team_sees_nothing(results: Results) -> None:
    results.end(change("a", True))
    results.end(target="host", outcome="nothing_to_do", report=PatchReport(reboot_required=True))
    assert set(results.rows(state="pending")) == {"web1"}
    assert set(results.rows(security=True)) == {"web1"}
    assert set(results.rows(restart=True)) == {"pve1"}
    stranger = Person("user-2", "b@example.com", "b", False, {"team-other": "admin"})
    assert results.rows(stranger) == {}


def test_guest_list_includes_the_patch_status(results: Results) -> None:
    results.end(change("a", True))
    wanted = proxmox_store.GuestFilter()
    page = results.database.read_now(lambda tx: fleet.guests(tx, PERSON, 100, 0, wanted, results.now))
    told = {row["name"]: (row["upkeep"]["state"], row["upkeep"]["pending"]) for row in page.items}
    assert (told["web1"], told["web2"]) == (("pending", 1), ("unknown", None))


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_page_of_guests_pays_for_its_own_packages_alone(results: Results) -> None:
    results.end(change("a", True))
    listed = results.database.read_now(lambda tx: proxmox_store.guest(tx, "guest-100", [TEAM]))
    assert listed is not None

    def read(tx: Tx) -> Any:
        return patch_status.of_guests(tx, [listed], results.now)

    before = cost_of(results.database, read)
    others = [change(f"package-{number}", True) for number in range(300)]
    results.end(*others, target="lxc:101")
    after = cost_of(results.database, read)
    assert after.queries == before.queries
    assert after.steps < before.steps + 300, "less than a step for each that it need not know"


def test_a_page_decodes_only_its_own_reports(results: Results, monkeypatch: pytest.MonkeyPatch) -> None:
    report = PatchReport(reboot_required=True)
    results.end(change("a"), report=report)
    results.end(change("a", True), change("b", None), change("c"), target="lxc:101", report=report)
    of_teams, decoded = patch_status_store.of_teams, []

    def counted(*arguments: Any) -> Any:
        found = of_teams(*arguments)
        decoded.extend(target for _, target in found)
        return found

    monkeypatch.setattr(patch_status_store, "of_teams", counted)
    [row], total = results.database.read_now(
        lambda tx: patch_status.page(tx, PERSON, patch_status.TargetFilter(), 1, 0, results.now)
    )
    assert (row.name, row.pending, row.security, row.restart_required) == ("web2", 3, 1, True)
    assert (row.cluster_name, total, decoded) == ("lab", 9, ["lxc:101"])
