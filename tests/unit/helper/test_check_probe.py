"""A dry run starts a script in checks.d only where the policy allows the patch that would start it too."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.agent.order import Refused
from nanny_ops.agent.script import allowed
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.trust.policy import READING
from nanny_ops.protocol.probe import Probe
from tests.fakes.policies import with_own_scripts
from tests.unit.helper.test_authorizer import APPLY, make, refused

PLAN = Plan(probes=[Probe(kind="check", unit="shop")], dry_run_probes=True)
DRY_RUN = replace(APPLY, dry_run=True, argv=["--dry-run"], plan=PLAN)


def test_a_check_probe_is_allowed_on_a_target_that_may_be_patched(tmp_path: Path) -> None:
    assert make(tmp_path).authorize(DRY_RUN).plan.probes == PLAN.probes
    assert allowed(DRY_RUN, with_own_scripts()).plan == PLAN


def test_the_helper_refuses_a_check_probe_where_only_dry_runs_are_allowed(tmp_path: Path) -> None:
    outcome, reason = refused(make(tmp_path, 'modes = ["dry-run"]\n'), DRY_RUN)
    assert (outcome, "only on a target that may be patched" in reason) == ("refused", True)


def test_the_daemon_refuses_a_check_probe_but_no_other_probe_without_a_policy_file() -> None:
    with pytest.raises(Refused, match="only on a target that may be patched"):
        allowed(DRY_RUN, READING)
    other = replace(PLAN, probes=[Probe(kind="unit", unit="shop")])
    assert allowed(replace(DRY_RUN, plan=other), READING).plan == other
