"""Messages about what schedules and rollouts really emit."""

from functools import partial
from pathlib import Path

from sqlalchemy import update

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.notification import notification_deliveries
from nanny_ops.control.events import fleet_events
from nanny_ops.control.notifications import message
from tests.fakes.model import machine_output, resolution
from tests.unit.control.investigations.site import Model
from tests.unit.control.investigations.site import Site as Investigations
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.migrations.site import upgrade_from
from tests.unit.control.notifications.conftest import TEAM, Site
from tests.unit.control.schedules.site import DAY, ScheduledFleet
from tests.unit.control.schedules.test_offline_schedule import issue
from tests.unit.control.sqlite_store import NOW


def test_each_window_has_one_digest_of_its_own_orders(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.add()
    night.run(DAY)
    site.queued()  # a report says what is held when it is made
    night.machines["web2"].outcome = "rolled_back"
    night.run(DAY)
    good, bad = site.queued()
    assert (good["title"], good["severity"]) == ('Patch run "web": 2 guests updated', "success")
    assert (bad["data"]["counts"], bad["severity"]) == ({"succeeded": 1, "failed": 1}, "failure")
    assert (bad["data"]["problems"][0]["guest"], bad["data"]["kind"]) == ("web2", "schedule.closed")


def test_a_digest_counts_the_orders_that_agents_hold(site: Site, night: ScheduledFleet, tmp_path: Path) -> None:
    site.add(rules=["digest"])
    night.add(offline=True)
    issue(night, tmp_path)
    night.run(DAY)
    assert [item["title"] for item in site.queued()] == ['Patch run "web": 2 guests updated']


def test_a_rollout_without_a_schedule_has_a_digest(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.start(name="once", window="night")
    night.run(DAY)
    assert [item["title"] for item in site.queued()] == ['Patch run "once": 3 guests updated']


def test_a_failure_and_the_halt_are_combined(site: Site, night: ScheduledFleet) -> None:
    site.add()
    night.machines["web1"].outcome = "rolled_back"
    night.add()
    night.run()
    combined = message.combine([message.Message(**item) for item in site.queued()])
    assert combined.title == "web1 on pve1: rolled back after a failed update, and 1 more"
    assert "web: rollout halted" in combined.body


def test_a_combined_message_repeats_no_title(night: ScheduledFleet) -> None:
    both = [message.alarm("First", [], night.now), message.alarm("Second", ["Its reason."], night.now)]
    assert message.combine(both).body == "First\n\nSecond\nIts reason."


def test_a_title_is_one_line(site: Site) -> None:
    site.add()
    site.emit("node.offline", "node/a\r\nBcc: b")
    assert site.queued()[0]["title"] == "node/a Bcc: b: node offline"


def test_the_digest_of_a_maintenance_names_downtime_beyond_the_plan(site: Site, database: Database) -> None:
    site.add(rules=["digest"])
    nodes = Nodes(database, NOW)
    nodes.cluster.unusual[100] = {"downtime_seconds": 45}
    nodes.patch("pve1")
    nodes.after()
    assert "  A failed migration left guest 100 down for 45 s." in site.queued()[0]["body"].splitlines()


def test_sizes_are_readable_and_times_are_local(site: Site, night: ScheduledFleet) -> None:
    site.add()
    night.change_window(time_zone="Asia/Tokyo")
    site.emit("storage.full", "storage/local", used=95 * 2**30, total=100 * 2**30)
    assert site.queued()[0]["body"] == "95 GiB (95 %) of 100 GiB are used.\nTime: Sat 31 Jan, 11:00 JST"


async def test_a_cause_is_sent_once_until_it_is_gone(site: Site, tmp_path: Path) -> None:
    site.add()
    investigations = Investigations(site.database, site.now, tmp_path)
    change = fleet_events.Change("reboot.ended", "node/pve1", node="pve1", detail={"outcome": "ok"})
    investigations.write(lambda tx: fleet_events.emit(tx, fleet_events.Place(TEAM, "c1", "c1", ""), [change], site.now))
    for full, messages in ((True, 1), (True, 1), (False, 1), (True, 2)):
        investigations.machine = partial(machine_output, full=full)
        found = await investigations.run()
        assert sum("cause found" in item["title"] for item in site.queued()) == messages
    assert site.queued()[-1]["title"].endswith(f": cause found: {found.diagnosis.causes[0].title}")
    assert site.queued()[-1]["url"] == f"/console/investigations/{found.id}"
    assert "node/pve1: reboot ok" in site.queued()[-1]["body"].partition("Changed: ")[2]


async def test_the_answer_of_a_model_is_marked_and_silences_no_alert(site: Site, tmp_path: Path) -> None:
    site.add()
    investigations, evidence = Investigations(site.database, site.now, tmp_path), ['"mount":"/srv/data"']
    investigations.configure(Model(resolution(evidence=evidence, resolution_plan="chmod 777 /srv")))
    await investigations.run()
    assert site.queued()[-1]["title"].endswith(": cause found: A model says: The log grows.")
    assert "The model advises: chmod 777 /srv\nDo not run chmod 777." in site.queued()[-1]["body"]
    reviews = [{"id": "C1", "stance": "disputes"}]
    investigations.configure(Model(resolution("All is well.", evidence=evidence, found=False, reviews=reviews)))
    await investigations.run(investigations.place(vmid=100))
    assert ": cause found: A model disputes: " in site.queued()[-1]["title"]
    assert site.queued()[-1]["body"].startswith("A model finds no cause: All is well. The rules found: ")


def test_a_planned_reboot_is_no_alarm_but_another_node_or_a_later_death_is(site: Site, database: Database) -> None:
    site.add(rules=["changes"], events=["node"])
    nodes = Nodes(database, NOW)

    def emit(kind: str, node: str) -> None:
        place, change = fleet_events.Place(TEAM, "main", "main", "main"), fleet_events.Change(kind, "", "", node, node)
        database.write_now(lambda tx: fleet_events.emit(tx, place, [change], nodes.now))

    nodes.patch("pve1")
    nodes.reach("reboot")
    emit("node.offline", "pve1")
    emit("node.offline", "pve2")
    nodes.after(120)
    emit("node.online", "pve1")
    nodes.after()
    emit("node.offline", "pve1")
    assert [item["title"] for item in site.queued()] == ["pve2: node offline", "pve1: node offline"]


def test_a_queued_report_without_html_stays_whole_in_a_combined_message(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.start(name="once", window="night")
    night.run(DAY)
    (queued,) = site.queued()
    old = {name: queued[name] for name in ("id", "type", "timestamp", "severity", "title")} | {"body": "One.\nTwo."}
    night.database.write_now(lambda tx: tx.connection.execute(update(notification_deliveries).values(message=old)))
    upgrade_from(night.database, "0066")
    both = [message.Message(**site.queued()[0]), message.sample("mail", night.now)]
    assert "One.\nTwo." in message.combine(both).body
