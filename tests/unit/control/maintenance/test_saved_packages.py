"""A maintenance saves the packages that it replaces, and never downgrades them."""

from typing import Any

import pytest

from nanny_ops.control.orders.store import order_store
from nanny_ops.control.scripts import scripts
from nanny_ops.protocol.patch import ScriptUpload
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.probe import MAX_PROBES
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.maintenance.site import Nodes

UNIT = {"kind": "unit", "unit": "pveproxy"}


def options_of_patch(nodes: Nodes) -> PatchOptions:
    assert nodes.after().outcome == "ok"
    (patch,) = [job.order for job in nodes.jobs if job.kind == "apply"]
    return patch.request_as(PatchOptions)


@pytest.mark.parametrize("schedule_id", ["", "schedule-1"])
@pytest.mark.parametrize(
    ("policy", "kinds"),
    [
        ({}, ["services"]),
        ({"probes": [UNIT]}, ["unit", "services"]),
        ({"probes": [{"kind": "services"}]}, ["services"]),
        ({"save_packages": False}, []),
    ],
)
def test_the_patch_saves_packages_unless_that_is_switched_off(
    nodes: Nodes, schedule_id: str, policy: dict[str, Any], kinds: list[str]
) -> None:
    nodes.patch("pve1", policy={"mode": "apply", **policy}, schedule_id=schedule_id)
    options = options_of_patch(nodes)
    assert ([probe.kind for probe in options.probes], options.saves_packages) == (kinds, bool(kinds))


def test_a_full_list_of_probes_stays_valid(nodes: Nodes) -> None:
    probes = [{"kind": "unit", "unit": f"unit-{number}"} for number in range(MAX_PROBES)]
    nodes.patch("pve1", policy={"mode": "apply", "probes": probes})
    assert len(options_of_patch(nodes).probes) == MAX_PROBES


def test_an_own_script_gets_no_further_probe(nodes: Nodes) -> None:
    upload = ScriptUpload(name="own", content="#!/bin/sh\n# nanny-ops: dry-run\necho '[]'\n")
    script, _ = nodes.database.write_now(lambda tx: scripts.add(tx, PERSON, upload, nodes.now))
    nodes.patch("pve1", policy={"mode": "apply", "script_id": script.id})
    assert options_of_patch(nodes).probes == []


@pytest.mark.safeguard
def test_a_broken_node_halts_the_maintenance_and_is_not_downgraded(nodes: Nodes) -> None:
    nodes.machines["pve1"].outcome = "unhealthy"
    nodes.patch("pve1", policy={"mode": "apply"})
    assert nodes.after().state == "halted"
    assert nodes.changes() == ["evacuate", "apply"]
    assert not nodes.database.read_now(lambda tx: order_store.last_of_kind(tx, TEAM, "downgrade", 1))
