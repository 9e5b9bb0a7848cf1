"""Notes of patch scripts, whose authors may be strangers."""

import json
import random
import re
from pathlib import Path

import pytest

from nanny_ops.machine.packages import note
from nanny_ops.protocol.patch_report import Interrupted, LockHolder, RemainingPackage


def lines(*records) -> bytes:
    return b"".join(b"nanny-note " + json.dumps(record).encode() + b"\n" for record in records)


def test_each_note_kind_fills_its_report_field():
    told = lines(
        {"kind": "left", "name": "a", "old_version": "1", "version": "2", "why": "held"},
        {"kind": "conffile", "path": "/etc/a.dpkg-dist"},
        {"kind": "lock", "pid": 7, "name": "apt-get"},
        {"kind": "interrupted", "what": "half", "repaired": True},
        {"kind": "not_refreshed", "repository": "http://x"},
        {"kind": "reboot", "required": True, "why": ["dbus"]},
        {"kind": "service", "name": "ssh.service"},
        {"kind": "service", "name": "ssh.service"},
        {"kind": "kernel", "running": "6.8", "newest": "6.11"},
        {"kind": "warning", "text": "a hook failed"},
        {"kind": "ended", "how": "partial"},
    )
    notes = note.read(b"Reading...\n" + told + b"[]\n")
    report = notes.report()
    assert notes.ended == "partial"
    assert report.left == [RemainingPackage(name="a", old_version="1", version="2", why="held")]
    assert (report.conffiles, report.not_refreshed) == (["/etc/a.dpkg-dist"], ["http://x"])
    assert report.notes == ["a hook failed"]
    assert report.lock == LockHolder(pid=7, name="apt-get")
    assert report.interrupted == Interrupted(what="half", repaired=True)
    assert (report.reboot_required, report.reboot_why) == (True, ["dbus"])
    assert (report.services, report.kernel_running, report.kernel_newest) == (["ssh.service"], "6.8", "6.11")


@pytest.mark.parametrize(
    "line",
    [
        b'nanny-note {"kind": "left"}',
        b'nanny-note {"kind": "left", "name": 7}',
        b'nanny-note {"kind": "unheard-of", "name": "a"}',
        b'nanny-note {"kind": ["left"]}',
        b'nanny-note {"kind": "ended", "how": "well"}',
        b'nanny-note {"kind": "ended", "how": ["partial"]}',
        b"nanny-note {",
        b"nanny-note []",
        b"nanny-note {" + b'"a":{' * 3000,
        b' nanny-note {"kind": "conffile", "path": "/x"}',
        b'nanny-note {"kind": "conffile", "path": "' + b"x" * note.MAX_NOTE + b'"}',
        b"nanny-note \xff\xfe",
    ],
)
def test_read_skips_malformed_or_unknown_notes(line):
    assert note.read(line + b"\n") == note.Notes()


@pytest.mark.rows("F17")
def test_missing_or_mistyped_note_values_are_unknown():
    assert note.read(b"[]").report().reboot_required is None
    assert note.read(lines({"kind": "reboot", "required": None, "why": []})).report().reboot_required is None
    assert note.read(lines({"kind": "reboot", "required": 0})).report().reboot_required is None
    assert note.read(lines({"kind": "lock", "pid": True, "name": "x"})).lock == LockHolder(pid=0, name="x")


def test_notes_are_truncated_and_stripped_of_control_characters():
    many = lines(*({"kind": "service", "name": f"s{number}"} for number in range(1100)))
    notes = note.read(many + lines({"kind": "kernel", "running": "6\x1b[2J" + "9" * 999, "newest": ""}))
    assert len(notes.services) == 1000
    assert len(notes.kernel_running) == 255
    assert "\x1b" not in notes.kernel_running


@pytest.mark.parametrize("seed", range(4))
def test_no_note_with_odd_values_breaks_the_parser_or_hides_a_later_note(seed: int) -> None:
    rng, source = random.Random(seed), Path(note.__file__).read_text()
    keys = sorted(set(re.findall(r'"([a-z_0-9]+)"', source)) - {"kind"})
    odd = [None, True, -1, 1 << 70, 1.5, float("inf"), "", "app", "1:2-3", "\0\n\ud800", [], ["a", None, [1]], {"a": 1}]
    records = [
        {key: rng.choice(odd) for key in keys} | {"kind": kind} for kind in [*note._READERS, *odd] for _ in range(3)
    ]
    rng.shuffle(records)
    assert note.read(lines(*records, {"kind": "refused", "text": "Last."})).refusal == "Last."
