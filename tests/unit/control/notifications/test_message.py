"""Messages about what schedules and rollouts really emit."""

from pathlib import Path

from nanny_ops.control.db.database import Database
from nanny_ops.control.notifications import message
from nanny_ops.protocol.notification import Notification
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, ScheduledFleet
from tests.unit.control.schedules.test_offline_schedule import issue
from tests.unit.control.sqlite_store import NOW


def test_each_window_has_one_digest_of_its_own_orders(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.add()
    night.run(DAY)
    night.machines["web2"].outcome = "rolled_back"
    night.run(DAY)
    good, bad = site.queued()
    assert (good["title"], good["severity"]) == ("web: 2 succeeded", "success")
    assert (bad["data"]["counts"], bad["severity"]) == ({"succeeded": 1, "failed": 1}, "failure")
    assert "- patch of web2 on pve1: rolled_back." in bad["body"]


def test_a_digest_counts_the_orders_that_agents_hold(site: Site, night: ScheduledFleet, tmp_path: Path) -> None:
    site.add(rules=["digest"])
    night.add(offline=True)
    issue(night, tmp_path)
    night.run(DAY)
    assert [item["title"] for item in site.queued()] == ["web: 2 succeeded"]


def test_a_rollout_without_a_schedule_has_a_digest(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.start(name="once", window="night")
    night.run(DAY)
    assert [item["title"] for item in site.queued()] == ["once: 3 succeeded"]


def test_a_failure_and_the_halt_are_combined(site: Site, night: ScheduledFleet) -> None:
    site.add()
    night.machines["web1"].outcome = "rolled_back"
    night.add()
    night.run()
    combined = message.combine([Notification(**item) for item in site.queued()])
    assert combined.title == "web1 on pve1: patch ended (rolled back), and 1 more"
    assert "web: rollout halted" in combined.body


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
    assert "A failed migration left guest 100 down for 45 s." in site.queued()[0]["body"].splitlines()
