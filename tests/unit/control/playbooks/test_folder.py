"""The folder of a run, where keeper and control plane meet."""

import stat
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.control.playbooks.folder import Folder, Folders, Order, RunResult, write_plain_copies
from nanny_ops.protocol.playbook_run import RunOutcome
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program
from tests.support.saved_file import SAVES

ORDER = Order(run_id="run-1", playbook="/x/facts.yml", check=True, timeout=60, memory=512, forks=2)


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    """A prepared folder."""
    made = Folders(tmp_path / "playbooks").of("run-1")
    made.prepare(ORDER, {"all": {}}, {"note": "x"})
    return made


def test_run_folder_is_private_to_its_user(folder: Folder) -> None:
    modes = {path: stat.S_IMODE(path.stat().st_mode) for path in [folder.path, *folder.path.rglob("*")]}
    assert {mode for path, mode in modes.items() if path.is_file()} == {0o600}
    assert {mode & 0o077 for path, mode in modes.items() if path.is_dir()} == {0} or modes[folder.path] == 0o700
    assert folder.order() == ORDER


def test_a_run_is_begun_once(folder: Folder) -> None:
    assert not folder.has_started
    assert (folder.begin(), folder.begin(), folder.has_started) == (True, False, True)


def test_is_supervised_follows_the_lock(folder: Folder) -> None:
    assert not folder.is_supervised()
    with folder.held() as mine, folder.held() as other:
        assert (mine, other, folder.is_supervised()) == (True, False, True)
    assert not folder.is_supervised()


def test_end_removes_the_inventory_and_variables(folder: Folder) -> None:
    assert folder.read_result() is None
    ending = RunResult(outcome=RunOutcome.OK, reason="", exit_code=0, hosts={"pve1": {"ok": 1}})
    folder.end(ending)
    assert folder.read_result() == ending
    assert not folder.runner.exists()


def test_incomplete_event_line_is_not_read_yet(folder: Folder) -> None:
    assert folder.read(0) == ([], 0)
    folder.events.write_text('{"kind": "play"}\n{"kind": "ta')
    lines, offset = folder.read(0)
    assert lines == [{"kind": "play"}]
    folder.events.write_text('{"kind": "play"}\n{"kind": "task"}\n')
    assert folder.read(offset)[0] == [{"kind": "task"}]


def test_home_id_is_stable_and_its_lock_is_exclusive(tmp_path: Path) -> None:
    folders = Folders(tmp_path / "playbooks")
    assert folders.home == folders.home
    mine = folders.try_lock()
    assert mine is not None
    with mine:
        assert folders.try_lock() is None


@pytest.mark.parametrize("save", ["notepad", "no last line end", "windows"])
def test_ssh_reads_a_key_however_it_was_saved(tmp_path: Path, save: str) -> None:
    key = tmp_path / "id"
    need_program("ssh-keygen")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=TIME_LIMIT)
    key.write_bytes(SAVES[save](key.read_text()))
    copied = Path(write_plain_copies({"ssh_key_file": str(key)}, tmp_path)["ssh_key_file"])
    assert stat.S_IMODE(copied.stat().st_mode) == 0o600
    shown = subprocess.run(["ssh-keygen", "-y", "-f", copied], check=True, capture_output=True, timeout=TIME_LIMIT)
    assert shown.stdout.split()[:2] == (tmp_path / "id.pub").read_bytes().split()[:2]


def test_prepare_points_the_run_at_converted_copies_of_its_files(tmp_path: Path) -> None:
    password, hosts = tmp_path / "vault", tmp_path / "known_hosts"
    password.write_bytes("geheim".encode("utf-8-sig"))
    hosts.write_bytes(b"pve1 ssh-ed25519 AAAA\n")
    folder = Folders(tmp_path / "playbooks").of("run-1")
    given = replace(ORDER, vault_password_file=str(password), known_hosts_file=str(hosts), ca_file="/none")
    folder.prepare(given, {}, {})
    told = folder.order()
    assert Path(told.vault_password_file).read_text() == "geheim"
    assert folder.runner in Path(told.vault_password_file).parents  # it goes with the run
    assert (told.known_hosts_file, told.ca_file) == (str(hosts), "/none")


def test_executable_and_binary_password_files_are_not_converted(tmp_path: Path) -> None:
    program, password = tmp_path / "program", tmp_path / "password"
    program.write_bytes(b"\xef\xbb\xbf#!/bin/sh\n")
    program.chmod(0o700)
    password.write_bytes(b"\xe9t\xe9\r\n")
    for file in (program, password):
        assert write_plain_copies({"vault_password_file": str(file)}, tmp_path) == {}
