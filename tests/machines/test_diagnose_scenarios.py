"""Scenarios of the benchmark that do not depend on load: the rules find a real fault and its culprit."""

import os
from dataclasses import replace

import pytest

from benchmarks._diagnose.investigator import by_rules
from benchmarks._diagnose.scenario import Scenario, grade, load_scenarios
from benchmarks._diagnose.site import Node, site
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from tests.machines.conftest import need_machines


def check(node: Node, scenario: Scenario) -> None:
    node.take_pct_execs()
    with by_rules(node, scenario) as investigate:
        diagnosis = investigate().diagnosis
    # The node shares this host's CPUs and disk, which can add true causes in any order.
    assert "right" in [grade(scenario, replace(diagnosis, causes=[cause])) for cause in diagnosis.causes], diagnosis
    assert (node.take_pct_execs() > 0) == (scenario.target == "container")


@pytest.mark.machine
def test_the_causes_are_found_in_a_container_and_on_its_node() -> None:
    """One node for all; the service comes first, since a full disk would explain its failure."""
    need_machines()
    scenarios = load_scenarios()
    with site(scenarios["broken-by-upgrade"], machine_image(cache_dir(dict(os.environ)), "bookworm")) as node:
        check(node, scenarios["broken-by-upgrade"])
        node.must("mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", "/mnt")
        for scenario in (scenarios["deleted-log"], scenarios["backups-on-unmounted-target"]):
            node.script(f"{scenario.setup}\n{scenario.proof}", scenario.target)
            check(node, scenario)
