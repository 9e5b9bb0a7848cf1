"""A downgrade reboots its guest only where the node's policy allows a reboot of that guest."""

from dataclasses import replace

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.trust import downgrade
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.remedies import Undo
from tests.unit.helper.test_own_scripts import APT

pytestmark = pytest.mark.safeguard
REBOOTS = Policy(operations=["patch", "rollback", "reboot"])


@pytest.mark.parametrize(
    "plan",
    [Plan(undo=Undo(patch_id="op-0", reboots=True)), Plan(downgrade=Downgrade(packages=["app"], reboots=True))],
    ids=["later task", "step of a search"],
)
@pytest.mark.parametrize(
    ("policy", "reboots"),
    [
        (REBOOTS, True),
        (Policy(operations=["patch", "rollback"]), False),
        (replace(REBOOTS, read_only=["101"]), False),
        (replace(REBOOTS, read_only=["102"]), True),
    ],
)
def test_a_reboot_that_the_policy_forbids_is_dropped(plan: Plan, policy: Policy, reboots: bool) -> None:
    bounded = downgrade.bounded(replace(APT, vmid=101, plan=plan), policy).plan
    assert (bounded.undo or bounded.downgrade).reboots is reboots
