"""Nothing begins that is not expected to end in time."""

from datetime import timedelta

from nanny_ops.control.maintenance.order import GATE_SECONDS
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.maintenance.site import HOMES, Nodes


def test_a_node_that_does_not_fit_is_first_in_the_next_window(nodes: Nodes) -> None:
    nodes.patch("pve1", "pve2", schedule_id="s", until=stamp(nodes.now + timedelta(minutes=25)))
    ended = nodes.after()
    assert (ended.outcome, [node.state for node in ended.nodes]) == ("partial", ["done", "skipped"])
    nodes.patch("pve1", "pve2", schedule_id="s", until=stamp(nodes.now + timedelta(minutes=25)))
    ended = nodes.after()
    assert (ended.outcome, nodes.begun()) == ("ok", ["pve1", "pve2", "pve1"])
    assert GATE_SECONDS < ended.nodes[1].estimate_seconds < ended.nodes[0].estimate_seconds / 4  # by its history


def test_a_patch_that_overruns_finishes_and_no_reboot_follows(nodes: Nodes) -> None:
    nodes.machines["pve1"].seconds = 1500
    nodes.patch("pve1", until=stamp(nodes.now + timedelta(minutes=25)))
    assert "The reboot was skipped" in nodes.after().reason
    assert (nodes.changes(), nodes.cluster.guests) == (["evacuate", "apply", "restore"], HOMES)
