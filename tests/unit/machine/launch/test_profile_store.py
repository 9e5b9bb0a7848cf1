"""Profiles are kept for each target, and investigations read only those of their own."""

import os
from datetime import datetime
from pathlib import Path

from nanny_ops.diagnosis.profile_history import KEPT
from nanny_ops.machine.dispatch.perform_step import perform_step
from nanny_ops.machine.inspection import run_step
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.protocol.diagnosis import Scope
from tests.support.steps import step
from tests.unit.diagnosis.test_profile import WEB, profile_of


def test_the_file_of_a_guest_that_has_gone_is_removed(tmp_path: Path, now: datetime) -> None:
    store = ProfileStore(tmp_path)
    for vmid in (101, 102):
        store.add(vmid, [(profile_of(WEB), now)])
    gone = tmp_path / "profiles/101"
    os.utime(gone, (0, gone.stat().st_mtime - KEPT.total_seconds() - 60))
    store.add(None, [(profile_of(WEB), now)])
    assert sorted(path.name for path in gone.parent.iterdir()) == ["102", "host"]


def test_a_step_reads_the_history_of_its_target_without_entering_it(tmp_path: Path, now: datetime) -> None:
    ProfileStore(tmp_path).add(101, [(profile_of(f"{WEB}; page http://elsewhere.invalid/ 200,text/html"), now)])
    lines = ("profile kept", "profile pages", "profile kept | grep nginx")
    kept, pages, piped = perform_step(step(*lines, scope=Scope(type="vm", vmid=101)), tmp_path).command_results
    assert "nginx.service" in kept.output
    assert pages.status == "exited"
    assert pages.output == ""
    assert piped.status == "refused"
    for request in (step("profile kept"), step("profile kept", scope=Scope(type="container", vmid=102))):
        (other,) = run_step(request, path="/bin", profiles=ProfileStore(tmp_path)).command_results
        assert (other.status, other.output) == ("exited", "")
