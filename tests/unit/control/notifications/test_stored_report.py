"""The report of an earlier release still tells all that it told."""

from nanny_ops.control.reports.ends import after_tries
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason


def test_a_verdict_of_an_earlier_release_keeps_the_warning_of_its_rollback() -> None:
    stored = TargetVerdict(level="warning", reasons=[VerdictReason(code="rolled_back_first")])
    assert after_tries.without_way(stored) == stored
