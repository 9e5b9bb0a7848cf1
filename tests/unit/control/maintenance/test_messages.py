"""What the mails of a maintenance say."""

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.notifications import event_text
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.reports.results import Result
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.regression import CRASHED, Regression, SuspectedUpdate
from nanny_ops.protocol.report import WorkReport
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.maintenance.admin import Admin
from tests.unit.control.maintenance.site import Nodes


def report_of(nodes: Nodes) -> WorkReport:
    return nodes.database.read_now(
        lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, nodes.key, nodes.now), Settings(), nodes.now)
    )


def test_subject_of_a_halt_names_only_the_halted_node(nodes: Nodes) -> None:
    nodes.machines["pve2"].outcome = "unhealthy"
    nodes.patch("pve1", "pve2")
    nodes.after()
    events = nodes.database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
    (halt,) = [event.payload["record"] for event in events if event.kind == "maintenance.halted"]
    assert nodes.database.read_now(lambda tx: event_text.describe(tx, TEAM, halt)).title == "pve2: maintenance halted"


def test_report_names_a_regression_and_the_update_that_the_next_node_has_left(nodes: Nodes) -> None:
    def regress(tx: Tx) -> None:
        suspect = SuspectedUpdate(name="tool", source="tool", version="2", why="unit")
        symptom = Regression(key="k", signal="job", subject="export.service", how_ended=CRASHED, suspects=[suspect])
        known = KnownRegression(symptom=symptom, found_at=nodes.now, last_seen_at=nodes.now)
        status = patch_status_store.find(tx, "main", patch_status_store.host_key("pve1"))
        assert status is not None
        failure_history.put(tx, status, failure_history.FailureHistory(regressions=[known]))

    nodes.machines["pve1"].packages = nodes.machines["pve2"].packages = {"tool": "2", "curl": "8"}
    nodes.patch("pve1", "pve2")
    nodes.reach("verify")
    nodes.database.write_now(regress)
    assert any(nodes.after(15).nodes[1].step == "evacuate" for _ in range(100))
    nodes.machines["pve2"].packages = {"curl": "8"}
    assert nodes.after().outcome == "ok"
    told = {section.heading: [item.name for item in section.items] for section in report_of(nodes).summary}
    assert told["Needs attention"] == ["pve1"]
    assert told["Held back"] == ["tool 2"]
    assert report_of(nodes).summary[1].items[0].status == "skipped on pve2"


@pytest.mark.parametrize("kind", ["apprise", "webhook"])
@pytest.mark.parametrize("outcome", ["ok", "blocked"])
def test_a_plan_sends_nothing_and_reports_no_failed_patch(nodes: Nodes, kind: str, outcome: str) -> None:
    admin = Admin(nodes, kind)
    if outcome == "blocked":
        nodes.cluster.closed = [Gate(name="ceph", state="unknown", reason="got timeout")]
    nodes.patch("pve2", policy={"mode": "dry-run"})
    assert nodes.after(600).outcome == outcome
    assert admin.queued() == []
    report = report_of(nodes)
    assert [one.result for one in report.targets] == [Result.CHECKED if outcome == "ok" else Result.LEFT_OUT]
    assert not any(item.record.values("installed") for part in report.summary for item in part.items if item.record)
