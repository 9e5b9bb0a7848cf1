"""The helper allows a downgrade only by the owner's policy, and only through the node's record."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.cli.node.join.allowance import RULES
from nanny_ops.machine.interface.plan import HookScript, Plan
from nanny_ops.protocol.downgrade import Downgrade
from tests.unit.helper.test_authorizer import KEYS, make, refused
from tests.unit.helper.test_own_scripts import APT, STRICT, TRUSTED

pytestmark = pytest.mark.safeguard
SAVES = Plan(save_packages=True, auto_downgrade=True)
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


@pytest.mark.parametrize("argument", ["--downgrade=nginx=2=1=" + "0" * 64, "--save-packages"])
def test_arguments_cannot_bypass_the_record_where_any_are_allowed(tmp_path: Path, argument: str) -> None:
    authorizer = make(tmp_path, 'own_scripts = ["guests"]', TRUSTED)
    hook = HookScript(stage="pre", script_id="apt-1", script=APT.script, sha256=APT.sha256, argv=[argument])
    for job in (replace(APT, argv=[argument]), replace(APT, plan=Plan(hooks=[hook]))):
        assert "--downgrade" in refused(authorizer, job)[1]
