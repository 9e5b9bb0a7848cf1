"""The plan of an order decides for each application whether its updater runs."""

import pytest

from nanny_ops.protocol.updater import UpdaterPlan

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("plan", "has_snapshot", "why"),
    [
        (UpdaterPlan(), True, ""),
        (UpdaterPlan(), False, "no_snapshot"),
        (UpdaterPlan(accepted=["notes"]), False, ""),
        (UpdaterPlan(accepted=["wiki"]), False, "no_snapshot"),
        (UpdaterPlan(held=["app:no*"]), True, "exception"),
        (UpdaterPlan(held=["app:wiki"]), True, ""),
        (UpdaterPlan(held=["app:notes"]).leaving(["notes"], "current"), True, "current"),
        (UpdaterPlan().leaving(["notes"], "suspect"), True, "suspect"),
        (UpdaterPlan().leaving(["wiki"], "suspect"), True, ""),
        (UpdaterPlan(others="untested"), True, "untested"),
        (UpdaterPlan(others="untested", allowed=["notes"]), True, ""),
    ],
)
def test_a_plan_names_why_an_updater_is_not_started(plan: UpdaterPlan, has_snapshot: bool, why: str) -> None:
    assert plan.why_left("notes", has_snapshot=has_snapshot) == why
