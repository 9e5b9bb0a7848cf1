"""A service that fails while a prerequisite is down. The real script reads stand-ins for systemctl and journalctl."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from nanny_ops.diagnosis.blame import Blame
from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.run import ProcessResult
from tests.unit.machine.procedure.regressions.guest import APP, HOUR, JOB, Guest
from tests.unit.machine.procedure.stage import ended

STARTED = "39f53479d3a045ac8e11786248231fbf"
STOPPED = "9d1aaa27d60140bd96365438aad20286"
FAILED = "d9b373ed55a64feb8242e02dbe79a49c"
OSD = "ceph-osd@0.service"
NO_FILE = "7f06e58696c0 -1 can't open ceph.conf: (2) No such file or directory"


class Node(Guest):
    """A target with an OSD of the package ``ceph-osd``; ``app`` has the part of pve-cluster."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.tools = directory / "tools"
        self.tools.mkdir()
        self.logged = ("process", OSD, "", OSD)
        self.versions["ceph-osd"] = "1"

    def tool(self, name: str, script: str) -> None:
        (self.tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.tools / name).chmod(0o755)

    def crash(self, line: str, events: dict[int, str], after: str = APP) -> None:
        """Let the OSD crash thrice in 20 seconds; the prerequisite's events are by seconds from the first crash."""
        first = self.now()
        self.runs += [(first + offset, False) for offset in (0, 10, 20)]
        self.rows["evidence"] = ["", "--", line, f"{OSD}: Failed with result 'exit-code'."]
        entries = "".join(f"__REALTIME_TIMESTAMP={first + at}500000\nMESSAGE_ID={events[at]}\n\n" for at in events)
        self.tool("journalctl", f"echo '{entries}'")
        self.tool("systemctl", f'case "$*" in *{OSD}) echo After=basic.target {after} ;; esac')
        self.after(HOUR)

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        if "other_causes" in argv:
            self.tool("df", "true")
            path = f"{self.tools}:{os.defpath}"
            done = subprocess.run(argv, env={"PATH": path}, capture_output=True, check=False, timeout=30)
            return ended(done.returncode, done.stdout)
        if "uses" in argv and OSD in argv:
            return ended(0, f"{OSD} unit ceph-osd 0".encode())
        answer = super()._answer(argv)
        if "units" not in argv:
            return answer
        row = ["unit", OSD, OSD, "simple", "active", "running", "success", "enabled", "loaded", "0", "8", *[""] * 11]
        return ended(0, "\t".join(row).encode() + b"\n" + answer.stdout)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Node:
    made = Node(tmp_path)
    monkeypatch.setattr(reading, "read", lambda answer: made.read_logs(int(answer.output)))
    made.patch(**{"ceph-osd": "2", "app": "2"})
    return made


@pytest.mark.parametrize("events", [{-8: STOPPED}, {-8: FAILED}, {-99: STARTED, -8: STOPPED, 64: STARTED}])
def test_a_prerequisite_that_was_down_explains_crashes_even_if_it_is_back(node: Node, events: dict[int, str]) -> None:
    node.crash(NO_FILE, events)
    assert node.judged(OSD) == Blame("note", f"It starts after {APP}, which was down at that time.")


@pytest.mark.parametrize(
    ("line", "events", "after"),
    [
        (NO_FILE, {}, APP),
        (NO_FILE, {-8: STOPPED, -2: STARTED}, APP),
        (NO_FILE, {-8: STOPPED, 20: STARTED}, APP),
        (NO_FILE, {-8: STOPPED, 15: STARTED}, APP),
        (NO_FILE, {5: STOPPED}, APP),
        (NO_FILE, {-8: STOPPED}, JOB),
        ("error while loading shared libraries: libceph.so.2: No such file or directory", {-8: STOPPED}, APP),
        ("error: unrecognized option '--setuser'", {-8: STOPPED}, APP),
    ],
)
def test_other_crashes_still_blame_their_update(node: Node, line: str, events: dict[int, str], after: str) -> None:
    node.crash(line, events, after)
    assert [one.name for one in node.judged(OSD).likely] == ["ceph-osd"]


def test_a_harmful_update_of_the_prerequisite_is_blamed_alone(node: Node) -> None:
    node.crash(NO_FILE, {-8: FAILED})
    node.state = "failed"
    assert [one.name for one in node.judged(APP).likely] == ["app"]
    assert node.judged(OSD).level == "note"


@pytest.mark.parametrize("tool", ["systemctl", "journalctl"])
def test_no_update_is_blamed_while_the_prerequisites_cannot_be_read(node: Node, tool: str) -> None:
    node.crash(NO_FILE, {-8: STOPPED})
    node.tool(tool, "exit 1")
    result = node.check()
    assert not result.regressions
    assert "could not be read" in result.unread[0]
