"""A client check restarts services only when and where the policy allows a restart."""

from dataclasses import replace

import pytest

from nanny_ops.machine.trust.client_check import bounded
from nanny_ops.machine.trust.policy import READING, Policy
from nanny_ops.protocol.dependency import ClientCheck
from nanny_ops.protocol.text.times import parse
from tests.unit.machine.trust.test_baseline_rights import CHECK, NOON, USUAL

pytestmark = pytest.mark.safeguard
RESTARTS = ClientCheck(may_restart=True)
JOB = replace(CHECK, plan=None, client=RESTARTS)


@pytest.mark.parametrize(
    ("policy", "allowed"),
    [
        (USUAL, RESTARTS),
        (Policy(), ClientCheck()),
        (replace(USUAL, times=parse(["22:00-05:00"], "UTC")), ClientCheck()),
        (replace(USUAL, read_only=frozenset({"101"})), None),
        (READING, None),
    ],
    ids=["allowed", "no restarts", "outside the times", "read-only guest", "only dry runs"],
)
def test_the_policy_limits_a_client_check(policy: Policy, allowed: ClientCheck | None) -> None:
    assert bounded(JOB, policy, NOON).client == allowed


@pytest.mark.parametrize("change", [{"vmid": None}, {"dry_run": False}], ids=["host", "patch"])
def test_only_the_dry_run_of_a_guest_checks_a_client(change: dict) -> None:
    assert bounded(replace(JOB, **change), USUAL, NOON).client is None
