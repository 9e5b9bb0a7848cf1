"""The helper allows a downgrade only by the owner's policy, and only through the node's record."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.cli.node.join.allowance import RULES
from nanny_ops.machine.interface.plan import HookScript, Plan
from nanny_ops.machine.trust import downgrade
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.agents.policy import PolicyReport, refuses_downgrade
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.updater import UpdaterPlan
from tests.unit.helper.test_authorizer import KEYS, make, refused
from tests.unit.helper.test_own_scripts import APT, STRICT, TRUSTED

pytestmark = pytest.mark.safeguard
SAVES = Plan(save_packages=True)
ORDER = replace(APT, plan=replace(SAVES, downgrade=Downgrade(packages=["nginx"])))


@pytest.mark.parametrize(("rules", "vmid"), [(RULES["guests"], 101), ("host_downgrades = true", None)])
def test_an_allowed_downgrade_adds_nothing_to_the_record(tmp_path: Path, rules: str, vmid: int | None) -> None:
    job = make(tmp_path, STRICT + rules, TRUSTED).authorize(replace(ORDER, vmid=vmid))
    assert job.plan == Plan(downgrade=ORDER.plan.downgrade)


@pytest.mark.parametrize(
    ("rules", "vmid", "named"),
    [
        (RULES["node"], None, "allow host-downgrades"),
        ("downgrades = false", 101, "downgrades = false"),
        ("ordered_rollbacks = false", 101, "ordered_rollbacks = false"),
        (f'scripts = ["{APT.sha256}"]', 101, '"rollback"'),
        ('read_only = ["101"]', 101, "101"),
    ],
)
def test_the_policy_forbids_a_downgrade(tmp_path: Path, rules: str, vmid: int | None, named: str) -> None:
    assert named in refused(make(tmp_path, STRICT + rules, TRUSTED), replace(ORDER, vmid=vmid))[1]


def test_a_node_that_trusts_only_offline_keys_refuses_a_downgrade(tmp_path: Path) -> None:
    assert '"rollback"' in refused(make(tmp_path, STRICT, [KEYS[1]]), ORDER)[1]


def test_a_policy_without_downgrades_also_stops_the_automatic_one(tmp_path: Path) -> None:
    job = replace(APT, plan=SAVES)
    assert make(tmp_path, STRICT + "downgrades = false", TRUSTED).authorize(job).plan == Plan()


@pytest.mark.parametrize(
    ("rules", "may_downgrade"), [("", True), ("downgrades = false", False), ("ordered_rollbacks = false", False)]
)
def test_a_later_task_downgrades_only_where_an_order_may(tmp_path: Path, rules: str, may_downgrade: bool) -> None:
    job = replace(APT, vmid=101, plan=replace(SAVES, undo=Undo(patch_id="op-0")))
    assert make(tmp_path, STRICT + rules, TRUSTED).authorize(job).plan.save_packages is may_downgrade


@pytest.mark.parametrize("argument", ["--downgrade=nginx=2=1=" + "0" * 64, "--save-packages"])
def test_arguments_cannot_bypass_the_record_where_any_are_allowed(tmp_path: Path, argument: str) -> None:
    authorizer = make(tmp_path, 'own_scripts = ["guests"]', TRUSTED)
    hook = HookScript(stage="pre", script_id="apt-1", script=APT.script, sha256=APT.sha256, argv=[argument])
    for job in (replace(APT, argv=[argument]), replace(APT, plan=Plan(hooks=[hook]))):
        assert "--downgrade" in refused(authorizer, job)[1]


@pytest.mark.parametrize(
    ("fields", "is_refused"),
    [
        ({"images": ImagePlan(), "updaters": UpdaterPlan()}, False),
        ({"images": ImagePlan(update=True)}, True),
        ({"updaters": UpdaterPlan(run=True)}, True),
        ({"plan": replace(ORDER.plan, rehearse=True)}, True),
        ({"plan": replace(ORDER.plan, release_upgrade=ReleaseUpgrade())}, True),
        ({"argv": ["--verbose", "--downgrade=vim=2=="]}, True),
        ({"argv": ["--downgrade"], "script": b"#!/bin/sh", "plan": None}, False),
    ],
)
def test_a_downgrade_is_refused_if_it_would_change_anything_else(fields: dict[str, Any], is_refused: bool) -> None:
    assert bool(downgrade.refusal(Policy(), replace(ORDER, **fields))) is is_refused


@pytest.mark.parametrize(("upgrade", "saves"), [(None, True), (ReleaseUpgrade(), False)])
def test_a_patch_saves_packages_but_a_release_upgrade_does_not(upgrade: ReleaseUpgrade | None, saves: bool) -> None:
    plan = downgrade.bounded(replace(APT, plan=replace(SAVES, release_upgrade=upgrade)), Policy()).plan
    assert plan.save_packages is saves


@pytest.mark.parametrize("limit", [{"scripts": []}, {"signatures": "offline"}, {"threshold": 2}])
def test_a_policy_that_limits_scripts_allows_a_downgrade_only_with_rollbacks(limit: dict[str, Any]) -> None:
    assert refuses_downgrade(PolicyReport(operations=["patch"], **limit), "101")
    assert not refuses_downgrade(PolicyReport(operations=["patch", "rollback"], **limit), "101")
    assert not refuses_downgrade(PolicyReport(operations=["patch"]), "101")
