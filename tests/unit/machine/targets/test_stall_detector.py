"""A script that says nothing is noticed once per silence; what reached its cap says nothing about it."""

from pathlib import Path

import pytest

from nanny_ops.machine.targets.stall_detector import TAIL, Notice, StallDetector, read
from nanny_ops.protocol.text.clock import parse_stamp


@pytest.mark.rows("F1")
def test_stall_is_reported_once_and_ends_with_new_output(tmp_path: Path) -> None:
    now, told, out = [0.0], list[float](), tmp_path / "stdout"
    silence = StallDetector([out, tmp_path / "stderr"], limit=60, cap=1000, on_stall=told.append, tick=lambda: now[0])
    silence.over = lambda: told.append(0)
    for _ in range(30):
        silence.poll()
        now[0] += 10
    assert told == [60]
    out.write_text("a word\n")
    for _ in range(8):
        silence.poll()
        now[0] += 10
    assert told == [60, 0, 60]
    assert silence.longest == 290


def test_no_stall_is_reported_without_a_limit_or_at_the_output_cap(tmp_path: Path) -> None:
    now, told = [0.0], list[float]()
    (tmp_path / "stdout").write_bytes(bytes(10))
    for limit, cap in ((0, 1000), (60, 10)):
        silence = StallDetector([tmp_path / "stdout"], limit, cap, told.append, tick=lambda: now[0])
        for _ in range(20):
            silence.poll()
            now[0] += 10
    assert told == []


@pytest.mark.rows("F1")
def test_stall_notice_names_the_start_time_and_the_last_output(tmp_path: Path) -> None:
    notes = list[str]()
    notice = Notice(tmp_path, notes, lambda: parse_stamp("2026-03-01T12:10:00Z"))
    (tmp_path / "stdout").write_text("one\nSetting up x (2) ...\nnanny-note {}\nWhat now?\x1b[2J \n")
    notice.begun(600)
    told = read(tmp_path)
    assert "since 2026-03-01 12:00 UTC" in told
    assert told.endswith("one | Setting up x (2) ... | What now?\N{REPLACEMENT CHARACTER}[2J")
    assert notes == [f"stalled: {told}"]
    notice.over()
    notice.over()
    assert read(tmp_path) == ""


def test_last_output_is_masked_even_when_the_secret_prefix_is_cut_off(tmp_path: Path) -> None:
    notice = Notice(tmp_path, list[str](), lambda: parse_stamp("2026-03-01T12:10:00Z"))
    (tmp_path / "stdout").write_text("Get https://u:geheim@host/\n")
    (tmp_path / "stderr").write_text("x" * 5000 + " password=" + "k" * TAIL)
    notice.begun(600)
    assert "https://u:******@host/" in read(tmp_path)
    assert "geheim" not in read(tmp_path)
    assert "kk" not in read(tmp_path)


def test_a_silence_that_cannot_be_written_down_is_noted_all_the_same(tmp_path: Path) -> None:
    notes, wrong = list[str](), list[BaseException]()
    Notice(tmp_path / "none", notes, log=wrong.append).begun(61)
    assert (notes, len(wrong)) == (["stalled: The script had printed nothing for 61 s."], 1)
