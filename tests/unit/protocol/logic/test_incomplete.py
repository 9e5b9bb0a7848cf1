"""A patch counts as incomplete, and so halts no run, only if it has done no harm."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.logic import incomplete
from nanny_ops.protocol.logic.judge import OrderFacts
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import Caution, Interrupted, PatchReport, ProbeResult, RemainingPackage, Watch

pytestmark = pytest.mark.safeguard
PASSES, FAILS = ProbeResult(name="services", healthy=True), ProbeResult(name="tcp 80", healthy=False)
PULLED = ImageUpdate(project="shop", service="web", image="nginx:1")
IMAGES = [PULLED, replace(PULLED, why="not_pulled")]
HALF, DEGRADED = Interrupted(what="app (half-configured)"), Watch(result="degraded")


def patch(outcome: str, end: str = "failed", **report: Any) -> OrderFacts:
    found = PatchReport(**{"watch": Watch(result="healthy"), "probes": [PASSES], "end": end} | report)
    return OrderFacts(
        status="completed" if outcome == "ok" else "failed", outcome=outcome, end=StepEnd(end), report=found
    )


HARMLESS = {
    "partly done, without probes": patch("partial", probes=[]),
    "a failed script on a healthy guest": patch("script_failed"),
    "a full disk": patch("disk_full"),
    "a probe that failed before too": patch("script_failed", probes=[replace(FAILS, stage="before"), FAILS, PASSES]),
    "an unsafe next boot": patch(
        "partial", reboot_required=True, cautions=[Caution(code="next_boot", text="No loader.")]
    ),
    "older damage": patch("quarantined", interrupted=HALF),
    "a failed hook before any change": patch("hook_failed", "failed_unchanged"),
    "one image is not pulled": patch("ok", "done", images=IMAGES),
    "a repaired installation": patch("script_failed", "installation_repaired"),
}
OTHERS = {
    "a dry run": replace(patch("partial"), applies=False),
    "not begun": replace(patch("partial"), began=False),
    "a lock is left": patch("unprotected", "failed_unchanged", lock_left="snapshot"),
    "a wrong signature": patch("signature_invalid", "failed_unchanged"),
    "a broken clone": patch("rehearsal_failed", "failed_unchanged"),
    "all is done": patch("ok", "done", images=[PULLED]),
    "downgraded, without an image": patch("ok", "downgraded", images=IMAGES),
    "degraded, without an image": patch("ok", "done", images=IMAGES, watch=DEGRADED),
    "degraded after a repair": patch("script_failed", "installation_repaired", watch=DEGRADED),
    "degraded": patch("partial", watch=DEGRADED),
    "one probe fails": patch("partial", probes=[PASSES, FAILS]),
    "no network": patch("partial", "no_network"),
    "a failed hook after the change": patch("hook_failed"),
    "its own damage": replace(patch("quarantined", interrupted=HALF), package_count=1),
    "half installed": patch("script_failed", interrupted=HALF),
    "seen only before": patch("script_failed", probes=[replace(PASSES, stage="before")]),
    "never seen healthy": patch("script_failed", probes=[replace(FAILS, stage="before"), FAILS]),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_a_patch_that_has_only_left_updates_out_is_incomplete(case: str) -> None:
    assert incomplete.is_incomplete(HARMLESS[case])


@pytest.mark.parametrize("case", OTHERS)
def test_a_patch_with_harm_doubt_or_another_end_is_not_incomplete(case: str) -> None:
    assert not incomplete.is_incomplete(OTHERS[case])


def left(*whys: str) -> dict[str, Any]:
    return {"left": [RemainingPackage(name=why, why=why) for why in whys]}


@pytest.mark.parametrize(
    ("fields", "lacks_only_repair"),
    [
        (left("excluded"), True),
        *((left("excluded", why), False) for why in ("not_fetched", "failed", "not_upgradable")),
        ({"not_refreshed": ["mirror"]}, False),
        ({"images": IMAGES}, False),
        ({"end": "no_network"}, False),
        ({"interrupted": None}, False),
    ],
)
def test_a_half_installed_guest_lacks_only_its_repair_if_all_else_was_fetched(
    fields: dict[str, Any], lacks_only_repair: bool
) -> None:
    assert incomplete.lacks_only_repair(PatchReport(**{"interrupted": HALF} | fields)) is lacks_only_repair
