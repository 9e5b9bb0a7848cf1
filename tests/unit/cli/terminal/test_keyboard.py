"""A script that is taken for a person neither hangs nor fails, on a real terminal."""

import os
import pty
import select
import sys
from collections.abc import Callable, Iterator

import pytest

from nanny_ops.cli.terminal import caller, losses
from nanny_ops.protocol.loss import Loss
from tests.support.processes import TIME_LIMIT

LOSS = Loss(code="snapshots", text="This deletes 1 snapshot.", final=True)
Press = Callable[[bytes], None]


@pytest.fixture
def press(monkeypatch: pytest.MonkeyPatch) -> Iterator[Press]:
    keyboard, terminal = pty.openpty()

    def type_keys(keys: bytes) -> None:
        monkeypatch.setattr(sys, "stdin", stdin)
        if keys:
            os.write(keyboard, keys)
            echo_or_line = terminal if keys.endswith(b"\n") else keyboard
            assert select.select([echo_or_line], [], [], TIME_LIMIT)[0]

    monkeypatch.setattr(caller, "is_person", lambda: True)
    monkeypatch.setattr(losses, "ANSWER_SECONDS", 1)
    with os.fdopen(terminal) as stdin:
        yield type_keys
    os.close(keyboard)


@pytest.mark.parametrize("keys", [b"", b"yes\n"])
def test_it_goes_on_after_a_yes_or_silence(press: Press, keys: bytes, capsys: pytest.CaptureFixture[str]) -> None:
    press(keys)
    with losses.announced([LOSS]):
        assert LOSS.text in capsys.readouterr().err


@pytest.mark.parametrize("keys", [b"n\n", b"\n", b"n"])
def test_any_other_key_is_a_no(press: Press, keys: bytes) -> None:
    press(keys)
    with pytest.raises(SystemExit), losses.announced([LOSS]):
        pytest.fail("The act was performed.")


def test_the_next_line_of_a_script_is_no_answer(press: Press, capsys: pytest.CaptureFixture[str]) -> None:
    press(b"exit\n")
    with losses.announced([LOSS]):
        assert capsys.readouterr().err == ""
    assert LOSS.text in capsys.readouterr().err
    assert sys.stdin.readline() == "exit\n"
