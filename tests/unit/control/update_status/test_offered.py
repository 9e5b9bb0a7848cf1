"""Which packages a result names as installed without a test."""

from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage


def test_an_untested_version_counts_below_a_pinned_one_but_not_after_its_failure() -> None:
    left = [RemainingPackage(name="nginx", why="pinned"), RemainingPackage(name="app", why="failed")]
    assert PatchReport(untested=["app", "curl", "nginx"], left=left).untested_installed() == ["curl", "nginx"]
