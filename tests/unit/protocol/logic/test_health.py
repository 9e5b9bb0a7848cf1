"""The one answer to whether a target is as healthy as before."""

from unittest.mock import Mock

import pytest

from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import ProbeResult, ServiceChange, Watch

pytestmark = pytest.mark.safeguard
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
        ([FAILS], ["tcp 80"], None, None, "unproven"),
        ([PASSES, ProbeResult(name="tcp 81", healthy=None)], ["tcp 80"], None, None, "worse"),
        ([PASSES, ProbeResult(name="services", healthy=False)], [], None, None, "worse"),
        ([PASSES, UNREAD], ["services"], None, None, "as_before"),
        ([PASSES], [], [LATENT, LOST], None, "worse"),
        ([PASSES], [], [], Watch(result="broken"), "worse"),
    ],
)
def test_the_state_after_a_check(probes, excused, changes, watch, state: str) -> None:
    assert health.compare(probes, excused, changes, watch).state == state
    assert health.Health(state).is_acceptable is (state in ("as_before", "unproven"))


def losses(text: str | None) -> list[ServiceChange] | None:
    """Return the changes in words such as ``service:db:failed``; only one that is new is no loss."""
    if text is None:
        return None
    words = (word.split(":") for word in text.split())
    return [ServiceChange(kind=kind, name=name, how=how, lost=how != "new") for kind, name, how in words]


@pytest.mark.parametrize(
    ("patched", "restored", "stays", "has_regained"),
    [
        (None, "service:a:failed", False, False),
        ("service:a:new", "service:a:new", False, False),
        ("service:a:failed", None, False, True),
        ("service:a:failed", "service:a:new", False, True),
        ("service:a:failed", "service:b:gone service:a:gone", True, False),
        ("service:a:failed", "service:b:failed", False, True),
        ("service:a:failed", "timer:a:failed", False, True),
        ("service:a:cannot_start", "service:a:crashing", True, False),
        ("service:a:failed", "service:a:disabled", False, False),
        ("port:a:loopback", "port:a:gone", False, False),
        ("port:a:loopback", "port:a:loopback", True, False),
        ("service:a:failed service:b:failed", "service:b:failed", True, True),
        ("service:a:failed service:b:failed", "service:a:failed service:c:failed", False, True),
        ("service:a:failed service:b:failed", "service:a:failed service:b:disabled", False, False),
        ("service:a:failed service:b:disabled", "service:b:disabled", False, True),
        ("page:a:failed service:b:failed", "service:b:failed port:c:gone socket:d:gone", True, True),
        ("page:a:failed page:b:failed", "page:b:failed port:c:gone", False, True),
        ("service:a:disabled page:b:failed", "page:b:failed port:c:gone", False, True),
    ],
)
def test_a_loss_stays_after_a_rollback_only_if_it_is_the_same_failure(
    patched: str | None, restored: str | None, stays: bool, has_regained: bool
) -> None:
    assert health.loss_stays(losses(patched), losses(restored)) is stays
    assert health.has_regained(losses(patched), losses(restored)) is has_regained


@pytest.mark.parametrize(
    ("failed", "restored", "is_blamed"), [([], [LOST], False), (["app"], [LOST], True), ([], [], True)]
)
def test_the_updates_are_blamed_for_a_failed_package_or_a_loss_that_has_ended(
    failed: list[str], restored: list[ServiceChange], is_blamed: bool
) -> None:
    broken = Mock(failed_packages=lambda: failed, losses=lambda: [LOST])
    assert health.blames_updates(broken, Mock(service_changes=restored)) is is_blamed


@pytest.mark.parametrize(
    ("stage", "healthy", "was_checked", "is_excused"),
    [
        ("before", True, False, False),
        ("before", False, False, True),
        ("before", None, False, True),
        ("after", True, True, False),
        ("after", False, False, False),
    ],
)
def test_only_a_probe_after_the_patch_proves_health_and_only_one_before_it_excuses(
    stage: str, healthy: bool | None, was_checked: bool, is_excused: bool
) -> None:
    probes = [ProbeResult(name="a", stage="before", healthy=True), ProbeResult(name="b", stage=stage, healthy=healthy)]
    report = Mock(watch=None, probes=probes)
    assert (health.was_checked(report), health.excused_by(report)) == (was_checked, {"b"} if is_excused else set())
    assert health.was_checked(Mock(watch=Watch(), probes=probes))
