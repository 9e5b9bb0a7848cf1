"""A report does not call pending what a patch that was cut off may have installed."""

from dataclasses import replace

from nanny_ops.control.holds.chosen_holds import HeldNames
from nanny_ops.control.reports.ends import entry as report_entry
from nanny_ops.protocol.report import ReportTarget
from nanny_ops.protocol.verdict import TargetVerdict
from nanny_ops.protocol.views.updates import UpkeepRow

ROW = UpkeepRow(
    target="lxc:100",
    name="web",
    node="pve1",
    vmid=100,
    guest_id="web",
    agent_id=None,
    cluster_name=None,
    state="pending",
    package_state="pending",
    why="",
    pending=3,
    security=1,
    left=0,
    restart_required=None,
)


def test_the_numbers_from_before_count_only_if_nothing_was_changed() -> None:
    verdict = TargetVerdict(level="unknown", changed=None)
    cut_off = ReportTarget(name="web", target="lxc:100", node="pve1", result="failed", verdict=verdict)
    unchanged = replace(cut_off, verdict=replace(verdict, changed=False))
    assert report_entry._pending(cut_off, ROW, HeldNames()).status == "unknown"
    assert report_entry._pending(unchanged, ROW, HeldNames()).status == "security updates"
