"""The life of findings on the assistant's cluster: opened, announced once, muted, resolved."""

from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from sqlalchemy import delete, select, update

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.assistant import fleet_checks
from nanny_ops.control.assistant.fleet_view import GIB, FleetView
from nanny_ops.control.assistant.fleet_watch import FleetWatch
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import agents, events
from nanny_ops.control.db.tables.proxmox import guests, nodes
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.findings import finding_service, tracking
from nanny_ops.control.findings.tracking import SETTLE, Sighting
from nanny_ops.control.fleet.store import inventory_store, patch_status_store, snapshot_store, task_store
from nanny_ops.control.holds.chosen_holds import ChosenHolds
from nanny_ops.control.notifications import event_text, rule
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Forbidden
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.finding import TOPICS
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from tests.unit.control.assistant.site import TEAM, Site

SIGHTING = Sighting("no_backup", "cluster", "guest-1", "web (101)", "/console/guests/guest-1", "It has no backup.")
EXPECTED = {
    ("backup_failed", "wiki (104)"),
    ("certificate", "pve3"),
    ("end_of_life", "wiki (104)"),
    ("no_backup", "web2 (102)"),
    ("no_backup", "wiki (104)"),
    ("old_snapshot", "web1 (101)"),
    ("storage_filling", "local-lvm on pve2"),
    ("version_drift", "alpha"),
}


@pytest.fixture
def site(database: Database, now: datetime, tmp_path: Path) -> Site:
    return Site(database, now, Settings(data_dir=tmp_path)).build()


def listed(site: Site, *states: str) -> list:
    return site.database.read_now(lambda tx: finding_service.find(tx, [TEAM], site.now, *states))


def see(site: Site, detail: str | None, after: timedelta = SETTLE) -> None:
    site.now += after
    site.database.write_now(lambda tx: tracking.record(tx, TEAM, [replace(SIGHTING, detail=detail)], site.now))


def told(site: Site) -> list[dict]:
    query = select(events.c.payload).where(events.c.kind.like("finding.%")).order_by(events.c.seq)
    return [row["record"] for row in site.database.read_now(lambda tx: tx.connection.execute(query).scalars().all())]


async def test_the_timer_finds_each_kind_and_resolves_what_is_gone(site: Site) -> None:
    await FleetWatch(site.database, site.settings, lambda: site.now).tick()
    found = {(item.kind, item.name): item.detail for item in listed(site)}
    assert {key for key in found if key[0] != "no_schedule"} == EXPECTED
    assert found["version_drift", "alpha"] == "Proxmox VE 8.3.1 on pve3; 8.4.1 on pve1, pve2."
    assert found["no_backup", "web2 (102)"] == "No backup job includes it. It has no backup under this VMID."
    assert ("no_schedule", "db1 (103)") in found
    assert ("no_schedule", "legacy (106)") not in found
    site.database.write_now(lambda tx: tx.connection.execute(delete(guests).filter_by(name="web2")))
    await FleetWatch(site.database, site.settings, lambda: site.now).tick()
    assert {item.name for item in listed(site, "resolved")} == {"web2 (102)"}


def test_nodes_whose_owners_have_not_chosen_their_scripts_share_one_finding(site: Site) -> None:
    def report(**reported: PolicyReport) -> list[str | None]:
        for key, policy in reported.items():
            site.database.write_now(
                partial(policies.ingest, agent=HostAgent(key, TEAM, key), report=policy, now=site.now)
            )
        found = site.view(lambda view: list(fleet_checks.run(view, TEAM)))
        return [item.detail for item in found if item.kind == "not_strict"]

    assert report(pve1=PolicyReport(own_scripts=[])) == [None], "the others have not reported yet"
    site.database.write_now(
        lambda tx: tx.connection.execute(update(agents).filter_by(id="pve3").values(version="0.9.0"))
    )
    assert report(pve2=PolicyReport()) == [
        "Whoever takes over the control plane can run code as root on pve2, pve3. Upgrade the agent first on pve3."
    ]
    assert report(pve2=PolicyReport(own_scripts=["host"]), pve3=PolicyReport(scripts=[])) == [""]
    assert report(pve3=PolicyReport(signatures="offline")) == [""]
    assert TOPICS["not_strict"].advice.endswith("nanny-agent withdraw own-scripts --cluster")


def test_findings_are_unknown_for_an_offline_fleet(site: Site) -> None:
    site.now += timedelta(days=20)
    assert {item.detail for item in site.view(lambda view: list(fleet_checks.run(view, TEAM)))} == {None}


def test_a_storage_that_grows_fast_is_found_before_it_is_full(site: Site) -> None:
    site.record("storage/pve1/local-lvm", disk=lambda day, _: (1 + day) * 100 * GIB)
    found = {item.name: item.detail for item in site.view(lambda view: list(fleet_checks.run(view, TEAM)))}
    assert "At its present growth it is full in" in found["local-lvm on pve1"]


@pytest.mark.parametrize(("percent", "is_seen", "opens"), [(90, True, True), (77, True, False), (50, False, True)])
def test_the_metadata_of_a_thin_pool_is_found_while_its_data_has_room(
    site: Site, percent: int, is_seen: bool, opens: bool
) -> None:
    pool = {"storage": "local-lvm", "name": "pve/data", "metadata_size": GIB, "metadata_used": GIB * percent // 100}
    site.change(nodes, "pve1", body={"thin_pools": [pool]})
    found = {item.name: item for item in site.view(lambda view: list(fleet_checks.run(view, TEAM)))}
    assert ("lvextend --poolmetadatasize" in found["local-lvm on pve1"].detail) == is_seen
    assert found["local-lvm on pve1"].opens == opens


def test_a_finding_is_announced_once_when_it_has_lasted_and_once_when_it_ends(site: Site) -> None:
    for detail in ("Brief.", "", "It has no backup."):
        see(site, detail)
    first = listed(site, "open")[0].first_seen_at
    assert told(site) == []
    for detail in ("It has no backup.", None, "It still has none."):
        see(site, detail)
    assert [(item.first_seen_at, item.detail) for item in listed(site, "open")] == [(first, "It still has none.")]
    see(site, "")
    see(site, "")
    opened, resolved = told(site)
    assert [rule.severity(record) for record in (opened, resolved)] == ["warning", "success"]
    text = site.database.read_now(lambda tx: event_text.describe(tx, TEAM, opened))
    assert (text.title, text.lines[0]) == ("No current backup: web (101)", "web (101): It has no backup.")
    see(site, "", tracking.KEPT)
    assert listed(site) == []


def test_a_muted_finding_is_never_announced_again(site: Site) -> None:
    see(site, "None.")
    see(site, "None.")
    key = listed(site)[0].id
    viewer = replace(site.person, roles={TEAM: "viewer"})
    with pytest.raises(Forbidden):
        site.database.write_now(lambda tx: finding_service.mute(tx, viewer, key, "", None, site.now))
    site.database.write_now(lambda tx: finding_service.mute(tx, site.person, key, "No data", None, site.now))
    for detail in ("", "", "None.", "None."):
        see(site, detail, 2 * tracking.KEPT)
    assert ([(item.id, item.state) for item in listed(site)], len(told(site))) == ([(key, "muted")], 1)


def test_a_mute_for_some_days_ends(site: Site) -> None:
    see(site, "None.")
    key = listed(site)[0].id
    site.database.write_now(lambda tx: finding_service.mute(tx, site.person, key, "", 2, site.now))
    see(site, "None.", timedelta(days=1))
    assert told(site) == []
    see(site, "None.", timedelta(days=1))
    assert (listed(site)[0].state, len(told(site))) == ("open", 1)


def test_a_mute_stays_with_its_guest_under_a_new_name_or_vmid(site: Site) -> None:
    see(site, "None.")
    key = listed(site)[0].id
    site.database.write_now(lambda tx: finding_service.mute(tx, site.person, key, "No data", None, site.now))
    renamed, restored = replace(SIGHTING, name="www (101)"), replace(SIGHTING, name="www (114)")
    states = []
    for sightings in ([renamed], [], [restored]):
        site.database.write_now(lambda tx, seen=sightings: tracking.record(tx, TEAM, seen, site.now))
        states += [item.state for item in listed(site)]
    assert states == ["muted", "resolved", "muted"]


def test_a_storage_between_the_limits_opens_nothing_and_keeps_a_true_detail(site: Site) -> None:
    def check(percent: int) -> list[str]:
        def run(view: FleetView) -> list[Sighting]:
            for storage in view.storages:
                storage.usage = {"disk": percent * GIB, "maxdisk": 100 * GIB}
            return [item for item in fleet_checks.run(view, TEAM) if item.name == "local-lvm on pve1"]

        sightings = site.view(run)
        site.database.write_now(lambda tx: tracking.record(tx, TEAM, sightings, site.now))
        return [item.detail.split(",")[0] for item in listed(site, "open")]

    assert [check(percent) for percent in (87, 99, 87, 80, 87)] == [[], ["It is 99% full"], ["It is 87% full"], [], []]


def check(site: Site, kind: str, *, last_backup: datetime | None = None) -> dict[str, str]:
    """Check a fleet whose agents all report, and return the details of the open findings of a kind."""

    def run(view: FleetView) -> list[Sighting]:
        for item in view.targets:
            item.status = "running" if item.vmid else "online"
            if item.name == "wiki" and last_backup:
                item.body = {**item.body, "backup": {"covered": True, "last_at": last_backup.timestamp()}}
        return list(fleet_checks.run(view, TEAM))

    sightings = site.view(run)
    site.database.write_now(lambda tx: tracking.record(tx, TEAM, sightings, site.now))
    return {item.name: item.detail for item in listed(site, "open") if item.kind == kind}


def test_only_a_later_backup_resolves_a_failed_one(site: Site) -> None:
    failed = check(site, "backup_failed")
    assert list(failed) == ["wiki (104)"]
    site.now += timedelta(days=9)
    assert check(site, "backup_failed") == failed
    assert site.database.write_now(lambda tx: task_store.delete_old(tx, site.now))
    assert check(site, "backup_failed") == failed
    assert check(site, "backup_failed", last_backup=site.now) == {}


def test_the_backup_before_a_patch_resolves_a_failed_one_before_the_node_lists_it(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert check(site, "backup_failed")
    monkeypatch.setattr(snapshot_store, "of_guests", lambda *_: [SimpleNamespace(kind="backup", made_at=site.now)])
    assert check(site, "backup_failed") == {}


def test_only_a_pause_without_an_end_leaves_a_guest_in_no_schedule(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    definition = ScheduleRequest(name="weekly", window="w", policy=PatchTerms(mode="apply"), select=Select(vmids=[101]))
    schedule = SimpleNamespace(name="weekly", definition=definition, next_at=site.now, paused_until=None)
    monkeypatch.setattr(schedule_store, "filter_by", lambda *_, **__: [schedule])
    assert "web1 (101)" not in check(site, "no_schedule")
    schedule.paused_until = site.now + timedelta(days=30)
    assert "web1 (101)" not in check(site, "no_schedule")
    schedule.paused_until = INDEFINITELY
    assert check(site, "no_schedule")["web1 (101)"].startswith("Its schedule 'weekly' is paused")


def test_a_guest_that_is_left_alone_is_no_finding_and_its_fixes_are_never_overdue(site: Site) -> None:
    assert "web1 (101)" in check(site, "no_schedule")
    (key,) = [
        item.object_id for item in listed(site, "open") if (item.kind, item.name) == ("no_schedule", "web1 (101)")
    ]
    site.database.write_now(lambda tx: inventory_store.mark_guests(tx, [key], tags="no-patch"))
    assert "web1 (101)" not in check(site, "no_schedule")
    later = site.now + timedelta(days=90)
    held = site.database.read_now(lambda tx: ChosenHolds(tx, [TEAM], Settings(), later)).of(key)
    assert held.security
    assert held.overdue == []


async def test_a_guest_that_the_health_check_cannot_read_is_a_finding(site: Site) -> None:
    def set_unreadable(tx: Tx, why: str) -> None:
        for kept in patch_status_store.of_teams(tx, [TEAM], targets=["lxc:101"]).values():
            patch_status_store.put(tx, replace(kept, body=kept.body | {"unreadable": why}))

    for why, names in (("The reading of containers is too large.", ["web1 (101)"]), ("", [])):
        site.database.write_now(partial(set_unreadable, why=why))
        await FleetWatch(site.database, site.settings, lambda: site.now).tick()
        assert [found.name for found in listed(site, "open") if found.kind == "no_health_check"] == names
