"""The one answer to whether a target is as healthy as before."""

import pytest

from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import ProbeResult, ServiceChange, Watch

PASSES = ProbeResult(name="tcp 80", healthy=True)
FAILS = ProbeResult(name="tcp 80", healthy=False)
UNREAD = ProbeResult(name="services", healthy=None)
LOST = ServiceChange(kind="service", name="shop.service", how="failed", lost=True)
LATENT = ServiceChange(kind="service", name="shop.service", how="disabled", lost=True)


@pytest.mark.parametrize(
    ("probes", "excused", "changes", "watch", "state"),
    [
        ([PASSES], [], None, None, "as_before"),
        ([FAILS], [], [], Watch(result="healthy"), "worse"),
        ([FAILS], ["tcp 80"], [], Watch(result="healthy"), "as_before"),
        ([PASSES], [], [LOST], Watch(result="degraded"), "worse"),
        ([PASSES], [], [LATENT], Watch(result="degraded"), "as_before"),
        ([PASSES], [], None, Watch(result="unknown"), "unknown"),
        ([PASSES, UNREAD], [], None, None, "unknown"),
        ([], [], None, None, "unproven"),
    ],
)
def test_the_state_after_a_check(probes, excused, changes, watch, state: str) -> None:
    assert health.compare(probes, excused, changes, watch).state == state
