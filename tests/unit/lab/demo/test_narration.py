"""The demo is never silent for long."""

import pytest

from nanny_ops.lab.demo import narration
from tests.support.waiting import until


def test_a_silence_is_broken_by_a_line(capsys: pytest.CaptureFixture[str]) -> None:
    with narration.on_screen(quiet=0.05):
        until(lambda: "still running" in capsys.readouterr().out, "a line is printed")
