"""Start, pause, resume and abort a maintenance."""

from typing import Any, get_args

import pytest

from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.orders import order_service
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.logic import drain_changes
from nanny_ops.protocol.maintenance import NodeStep
from nanny_ops.protocol.patch import PatchRequest
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.site import HOMES, Nodes


@pytest.mark.parametrize("step", get_args(NodeStep))
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_abort_brings_every_guest_home(nodes: Nodes, step: str) -> None:
    nodes.patch("pve1", "pve2")
    nodes.reach(step)
    begun = len(nodes.changes())
    nodes.cluster.closed = [Gate(name="ceph", state="waiting")]
    nodes.do("abort")
    assert (nodes.after().state, nodes.cluster.guests) == ("aborted", HOMES)
    assert nodes.changes()[begun:] in ([], ["restore"])


def test_a_pause_at_every_step_repeats_no_patch_or_reboot(nodes: Nodes) -> None:
    nodes.patch("pve1")
    for step in get_args(NodeStep):
        nodes.reach(step)
        nodes.do("pause")
        begun = len(nodes.jobs)
        assert (nodes.after().state, len(nodes.jobs)) == ("paused", begun)
        nodes.do("resume")
    assert (nodes.after().outcome, nodes.begun(), nodes.begun("reboot")) == ("ok", ["pve1"], ["pve1"])


def test_an_abort_that_cannot_bring_a_guest_home_halts_until_it_is_forced(nodes: Nodes) -> None:
    nodes.patch("pve1")
    nodes.reach("patch")
    nodes.cluster.stuck.add(100)
    nodes.database.write_now(lambda tx: order_service.cancel(tx, PERSON, nodes.key, nodes.now))
    assert nodes.after().state == "halted"
    nodes.do("abort", force=True)
    assert "Guests of pve1 last seen on pve2: 100." in drain_changes.left(nodes.after().nodes)
    with pytest.raises(Conflict, match="is aborted; you cannot resume it"):
        nodes.do("resume")


def test_a_guest_is_not_moved_while_it_is_patched(nodes: Nodes) -> None:
    nodes.machines["web1"].seconds = 400
    request = PatchRequest(agent_id="pve1", vmid=100, mode="apply")
    nodes.database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", nodes.now))
    nodes.patch("pve1")
    nodes.run(390)
    assert (nodes.changes("pve1"), nodes.after().outcome) == ([], "ok")


def test_a_schedule_can_end_the_time_early(nodes: Nodes) -> None:
    nodes.patch("pve1", "pve2", schedule_id="s")
    nodes.reach("evacuate")
    nodes.database.write_now(lambda tx: maintenance_kind.set_deadline(tx, nodes.key, nodes.now, nodes.now))
    assert (nodes.after().outcome, nodes.changes()) == ("blocked", ["evacuate", "restore"])


def test_bad_requests_are_refused(nodes: Nodes) -> None:
    nodes.patch("pve1")
    cases: list[tuple[str, dict[str, Any], str]] = [
        ("PVE1", {}, "is part of maintenance-"),
        ("pve9", {}, "no node 'pve9'"),
        ("pve2", {"until": "2001-01-01"}, "until must be in the future"),
        ("pve2", {"policy": {"mode": "apply", "protect": "require-snapshot"}}, "a host has no snapshot"),
    ]
    for name, fields, sentence in cases:
        with pytest.raises(NannyError, match=sentence):
            nodes.patch(name, **fields)
