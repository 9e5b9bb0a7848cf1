"""A command that fails on its way into the container is never taken for an answer."""

import json
import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.fleet import own_address
from nanny_ops.errors import MachineError
from nanny_ops.installer import control_plane, settings_file
from nanny_ops.installer.bundle import Bundle
from nanny_ops.installer.control_plane import ControlPlane
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import Options
from nanny_ops.installer.terminal import Terminal
from nanny_ops.machine.run import ProcessResult

pytestmark = pytest.mark.process
SETTINGS = 'public_url = "https://192.0.2.50:8443"\nbackup_keep = 9\n'
ADMINS = json.dumps([{"email": "you@example.com", "is_admin": True, "disabled": False}])
BACKUP = json.dumps({"path": "backup"})
CERTIFICATE = json.dumps({"names": [], "sha256": "0" * 64})
#: The programs of a container. Its service migrates the data when it is restarted while it runs.
PROGRAMS = {
    "bin/nanny-ops": f"test ! -e broken && echo '{CERTIFICATE}'",
    "bin/hostname": "echo 192.0.2.77",
    "bin/admin": f"case $1 in db) cp data/nanny-ops.db backup; echo '{BACKUP}' ;; user) echo '{ADMINS}' ;; esac",
    "bin/systemctl": "case $1 in stop) rm -f running ;; *start) touch running; echo new >data/nanny-ops.db ;; esac",
    "bundle/install.sh": "rm -f broken; test ! -e running || systemctl restart",
}


@dataclass(frozen=True)
class Flaky(Host):
    """Runs programs in a folder that stands for a container; one call fails as lxc-attach does, with 1."""

    failing: int = 0
    calls: list[tuple[str, ...]] = field(default_factory=list)

    def run(self, *argv: str, **options: Any) -> ProcessResult:
        self.calls.append(argv)
        if len(self.calls) == self.failing:
            return ProcessResult(argv=argv, exit_code=1, stdout=b"", stderr=b"lxc-attach: Failed to get init pid")
        # These exist only on a real machine.
        return super().run(*("/" if word.startswith(("/run/", "/etc/")) else word for word in argv), **options)


@pytest.fixture
def container(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name, text in PROGRAMS.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    for name, value in {"HOME": "home", "DATA": "data", "PROGRAM": "bin/nanny-ops", "ADMIN": "bin/admin"}.items():
        monkeypatch.setattr(control_plane, name, value)
    monkeypatch.setattr(control_plane, "NEEDED", {})
    monkeypatch.setattr(control_plane, "LOGIN", "login.json")
    monkeypatch.setattr(control_plane, "AUTHORITIES", "authorities.json")
    monkeypatch.setattr(settings_file, "PATH", "control.toml")
    return tmp_path


def upgrade(container: Path, failing: int = 0, proxy: str | None = None) -> int:
    """Upgrade a running control plane with an option that changes a setting; return the number of commands."""
    (container / "backup").unlink(missing_ok=True)
    (container / "running").touch()
    (container / "data/nanny-ops.db").write_text("old")
    (container / "control.toml").write_text(SETTINGS)
    host = Flaky({"PATH": f"{container}/bin:{os.defpath}"}, failing=failing)
    ControlPlane(host).install(
        Bundle(container / "bundle", "9", "{}"), Options(Path(), advisories=True, proxy=proxy), Terminal(False)
    )
    return len(host.calls)


def test_whichever_command_fails_the_settings_stay_and_no_data_are_migrated_without_a_backup(container: Path) -> None:
    commands, stopped = upgrade(container), 0
    assert (container / "control.toml").read_text() == f'{SETTINGS}advisory_feeds = "on"\n'
    for failing in range(1, commands + 1):
        try:
            upgrade(container, failing)
        except MachineError:
            stopped += 1
        assert (container / "control.toml").read_text().startswith(SETTINGS), failing
        kept = [file.read_text() for file in (container / "backup", container / "data/nanny-ops.db") if file.exists()]
        assert "old" in kept, failing
    assert stopped == commands - 1, "only the removal of the former programs may fail"


def test_an_empty_database_is_installed_over_without_a_backup(container: Path) -> None:
    admin = container / "bin/admin"
    admin.write_text(admin.read_text().replace("db) ", f"db) exit {control_plane.NO_DATA}; "))
    upgrade(container)
    assert (container / "running").exists()


def test_data_of_programs_that_no_longer_start_are_backed_up_before_they_are_migrated(container: Path) -> None:
    (container / "broken").touch()
    upgrade(container)
    assert (container / "backup").read_text() == "old"


@pytest.mark.parametrize(("proxy", "stored"), [("http://192.0.2.8:3128",) * 2, ("", None), (None, None)])
def test_a_proxy_becomes_the_setting_for_advisories(container: Path, proxy: str | None, stored: str | None) -> None:
    upgrade(container, proxy=proxy)
    assert settings_file.parse((container / "control.toml").read_text()).get("advisory_proxy") == stored


@pytest.mark.parametrize(
    ("announced", "address"),
    [("192.0.2.50 192.0.2.77", "192.0.2.77"), ("192.0.2.50 192.0.2.60", "192.0.2.50"), ("", "192.0.2.50")],
    ids=["new lease", "another address", "behind NAT"],
)
def test_an_upgrade_takes_over_the_announced_address_with_roots_session(
    container: Path, announced: str, address: str
) -> None:
    (container / "data" / own_address.FILE).write_text(announced)
    (container / "login.json").write_text('{"url": "https://192.0.2.50:8443"}')
    (container / "authorities.json").write_text('{"https://192.0.2.50:8443": "CA"}')
    upgrade(container)
    for file in ("control.toml", "login.json", "authorities.json"):
        assert f'"https://{address}:8443"' in (container / file).read_text()


def test_a_program_that_is_killed_has_not_said_no() -> None:
    host = Host({"PATH": os.defpath})
    assert (host.succeeds("true"), host.succeeds("false"), host.succeeds("/no/such/program")) == (True, False, False)
    with pytest.raises(MachineError, match="gave no answer"):
        host.succeeds("sh", "-c", "kill -KILL $$")


@pytest.mark.parametrize(
    "backup",
    ["""echo '{"path": "/kept/a.tar"}'""", "test $# = 2 || exit 2; echo '/kept/a.tar (9 bytes)'"],
    ids=["with --json", "earlier release"],
)
def test_an_upgrade_names_its_backup(container: Path, capsys: pytest.CaptureFixture[str], backup: str) -> None:
    (container / "bin/admin").write_text(f"#!/bin/sh\ncase $1 in db) {backup} ;; user) echo '{ADMINS}' ;; esac\n")
    upgrade(container)
    assert "Backed up to /kept/a.tar.\n" in "".join(capsys.readouterr())
