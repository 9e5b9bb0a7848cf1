"""Bad input and limits of nanny-agent diagnose; tests/e2e/test_investigation.py runs it."""

from itertools import count

import pytest

from nanny_ops.cli.node import main as node
from nanny_ops.cli.node.diagnose import investigate
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.diagnosis import StepResults
from tests.support.steps import NODE


def test_bad_input_is_refused() -> None:
    for arguments in ([], [" "], ["a" * 100_000], ["slow", "--guest", "x"], ["slow", "--guest", ""]):
        with pytest.raises(SettingsError):
            node._run(["diagnose", *arguments], {})


def test_the_time_limit_gives_a_partial_result() -> None:
    diagnosis = investigate("slow", NODE, load_rules(), lambda _: StepResults(), clock=count(0, 400).__next__)
    assert "time limit" in diagnosis.partial
