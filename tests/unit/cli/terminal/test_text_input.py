"""Files and lines that a person hands to the command line."""

import io
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from nanny_ops.cli.node.join import step
from nanny_ops.cli.operator.scripts.script import add as add_script
from nanny_ops.cli.operator.support import trusted_ca
from nanny_ops.cli.operator.windows import window
from nanny_ops.cli.terminal import text_input
from nanny_ops.errors import SettingsError
from tests.support.processes import TIME_LIMIT
from tests.support.saved_file import SAVES

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHyFIAuP3xYd8XrnNzGg6kBNy0qb5Yp0gMxw3WzZkC2v"
TWO_LINES = "from nanny_ops.cli.terminal.text_input import next_line; print(ascii([next_line(), next_line()]))"


def saved(folder: Path, content: bytes) -> Path:
    file = folder / "file"
    file.write_bytes(content)
    return file


@pytest.mark.parametrize("save", ["mark", "windows", "notepad", "old mac"])
def test_script_is_converted_to_utf8_with_a_notice(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], save: str
) -> None:
    script = "#!/bin/sh\necho Grün\n"
    assert text_input.read_script(saved(tmp_path, SAVES[save](script))) == script
    assert "converted to LF" in capsys.readouterr().err
    assert text_input.read_script(saved(tmp_path, script.encode())) == script
    assert capsys.readouterr().err == ""


def test_a_script_in_another_encoding_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="file, line 2 is not UTF-8; save the file as UTF-8"):
        text_input.read_script(saved(tmp_path, "#!/bin/sh\necho Grün\n".encode("cp1252")))
    with pytest.raises(SettingsError, match="cannot be read: No such file"):
        text_input.read_script(tmp_path / "none")


@pytest.mark.parametrize("save", SAVES)
def test_variables_are_an_object(tmp_path: Path, save: str) -> None:
    assert text_input.read_object(saved(tmp_path, SAVES[save]('{\n"ort": "Köln"\n}\n'))) == {"ort": "Köln"}


@pytest.mark.parametrize("text", ['{\n\t"a": 1e3\n}', "a: 1\na: 1000\n"])
def test_variables_are_read_as_ansible_reads_them(tmp_path: Path, text: str) -> None:
    assert text_input.read_object(saved(tmp_path, text.encode())) == {"a": 1000}


@pytest.mark.parametrize("save", SAVES)
def test_variables_may_be_yaml(tmp_path: Path, save: str) -> None:
    text = "# of the site\nort: Köln\nsince: 2026-01-31\nports: [80, 443]\nnested:\n  web: true\n"
    found = text_input.read_object(saved(tmp_path, SAVES[save](text)))
    assert found == {"ort": "Köln", "since": "2026-01-31", "ports": [80, 443], "nested": {"web": True}}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('{"a": 1,\n"b"\n: [}', "line 3: .*neither YAML nor JSON"),
        ("a: b: c\n", "line 1: "),
        ('{"a": NaN}', "not JSON compliant"),
        ("[1]", "no variables; write"),
    ],
)
def test_read_object_explains_syntax_errors(tmp_path: Path, text: str, said: str) -> None:
    with pytest.raises(SettingsError, match=said):
        text_input.read_object(saved(tmp_path, text.encode()))


@pytest.mark.parametrize("save", SAVES)
def test_host_keys_are_read_as_ssh_reads_them(tmp_path: Path, save: str) -> None:
    text = f"  # pve1\npve1 {KEY}\npve2\t{KEY.replace(' ', chr(9))}  root@pve2\n"
    assert text_input.read_host_keys(saved(tmp_path, SAVES[save](text))) == [f"pve1 {KEY}", f"pve2 {KEY}"]


def test_a_key_without_a_host_is_named_by_its_line(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="file, line 2: write NAME TYPE KEY"):
        text_input.read_host_keys(saved(tmp_path, f"pve1 {KEY}\n{KEY} root@pve1\n".encode()))


@pytest.mark.parametrize("save", ["linux", "mark", "windows", "notepad", "no last line end"])
def test_lines_of_standard_input_are_what_was_typed(save: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", TWO_LINES],
        input=SAVES[save](" alt grün \nneu\n"),
        capture_output=True,
        timeout=TIME_LIMIT,
    )
    assert (done.stdout.decode().strip(), done.stderr) == (ascii([" alt grün ", "neu"]), b"")


def test_standard_input_in_utf16_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BufferedReader(io.BytesIO("word\n".encode("utf-16")))))
    with pytest.raises(SettingsError, match="Standard input: the text is in UTF-16"):
        text_input.next_line()


def test_a_line_is_taken_as_soon_as_it_is_there() -> None:
    with subprocess.Popen([sys.executable, "-c", TWO_LINES], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(b"old\nnew\n")
        process.stdin.flush()  # and it stays open
        assert process.stdout.readline() == b"['old', 'new']\n"


def test_a_file_may_reach_its_limit_but_not_exceed_it(tmp_path: Path) -> None:
    assert text_input.read_bytes(saved(tmp_path, b"x" * 1024), 1024) == b"x" * 1024
    with pytest.raises(SettingsError, match="limit of 1 KiB"):
        text_input.read_bytes(saved(tmp_path, b"x" * 1025), 1024)


@pytest.mark.parametrize(
    ("read", "limit"),
    [
        (add_script, "1 MiB"),
        (lambda path: window._read_calendar(str(path)), "2 MiB"),
        (text_input.read_object, "8 MiB"),
        (text_input.read_host_keys, "8 MiB"),
        (trusted_ca.read, "8 MiB"),
        (step.read, "8 MiB"),
    ],
)
def test_a_huge_file_is_refused_without_being_read(tmp_path: Path, read: Callable[[Path], object], limit: str) -> None:
    huge = saved(tmp_path, b"")
    os.truncate(huge, 2**40)  # sparse, and larger than any memory
    with pytest.raises(SettingsError, match=f"limit of {limit}"):
        read(huge)


def test_a_line_of_standard_input_has_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO("x" * (text_input.MAX_INPUT + 1)))
    with pytest.raises(SettingsError, match="limit of 8 MiB"):
        text_input.next_line()
