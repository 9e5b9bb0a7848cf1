"""Backup and restore by root, for a service that has an account of its own."""

import os
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.cli.operator.server import backup
from nanny_ops.cli.operator.server.recovery.installation import Account, Installation
from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.protocol.text.clock import now
from tests.e2e.recovery.plane_machine import PlaneMachine

#: They need root.
pytestmark = pytest.mark.lxc
SERVICE = 65534


def machine(name: str) -> Iterator[PlaneMachine]:
    with tempfile.TemporaryDirectory(dir="/tmp") as root:  # the service cannot enter pytest's directories
        Path(root).chmod(0o755)
        made = PlaneMachine(Path(root), name)
        os.chown(made.tls / "key.pem", 0, SERVICE)
        for path in (made.data, *made.data.rglob("*")):
            os.chown(path, SERVICE, SERVICE)
        yield made


@pytest.fixture
def old() -> Iterator[PlaneMachine]:
    yield from machine("192.0.2.1")


@pytest.fixture
def new() -> Iterator[PlaneMachine]:
    yield from machine("192.0.2.2")


def rights(path: Path) -> tuple[int, int, int]:
    found = path.stat()
    return found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)


def add_setting(plane: PlaneMachine, line: str) -> None:
    plane.settings_file.write_text(f"{plane.settings_file.read_text()}{line}\n")


def etc(plane: PlaneMachine) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in plane.etc.rglob("*") if path.is_file()}


def test_a_new_machine_gets_each_secret_with_its_rights(old: PlaneMachine, new: PlaneMachine) -> None:
    (old.root / "etc/credstore").mkdir(0o700)
    (old.root / "etc/credstore/nanny-ops.secret-key").write_text((old.data / "secret.key").read_text())
    (old.root / "ssh-key").write_text("for playbooks")
    add_setting(old, f'playbook_ssh_key_file = "{old.root}/ssh-key"')
    (old.etc / "playbook-vault-password").write_text("for the vault")
    (drop_ins := old.root / "etc/systemd/system/nanny-ops.service.d").mkdir(parents=True)
    (drop_ins / "override.conf").write_text("[Service]")
    file = old.back_up()
    (old.root / "ssh-key").unlink()
    new.run("db", "restore", "--force", str(file))

    settings, secret = new.server.settings, new.root / "etc/credstore/nanny-ops.secret-key"
    assert (settings.public_url, settings.data_dir) == (old.url.replace(old.name, new.name), new.data)
    assert {old.name, new.name} < set(admin_certificate.names_of((new.tls / "cert.pem").read_bytes()))
    assert (new.tls / "ca-key.pem").read_text() == (old.tls / "ca-key.pem").read_text()
    ssh_key = new.etc / "restored/playbook_ssh_key_file"
    assert (settings.playbook_ssh_key_file, ssh_key.read_text()) == (ssh_key, "for playbooks")
    assert not (old.root / "ssh-key").exists(), "no path of the backup is written to"
    for_root = (file, secret, new.tls / "ca-key.pem", new.tls / "ca-key.pem.before-restore")
    of_unit = (new.etc / "playbook-vault-password", new.etc / "restored/drop-ins/override.conf")
    assert {rights(path) for path in (*for_root, *of_unit)} == {(0, 0, 0o600)}
    assert rights(ssh_key) == rights(new.tls / "key.pem") == (0, SERVICE, 0o640)
    assert {path.stat().st_uid for plane in (old, new) for path in plane.data.rglob("*")} == {SERVICE}


def test_a_link_of_the_service_leads_root_nowhere(old: PlaneMachine) -> None:
    (old.data / "ssh-key").symlink_to(old.tls / "ca-key.pem")
    add_setting(old, f'playbook_ssh_key_file = "{old.data}/ssh-key"')
    (old.data / "results").mkdir(exist_ok=True)
    (old.data / "results/control.toml").write_text("an output")
    assert f"lacks {old.data}/ssh-key: Permission denied" in old.run("db", "backup")
    (file,) = old.backups.iterdir()
    with tarfile.open(file) as tar:
        assert not [name for name in tar.getnames() if "ssh" in name]
    shutil.rmtree(old.data / "results")
    (old.data / "results").symlink_to(old.etc)
    before = etc(old)
    assert "Permission denied" in old.run("db", "restore", "--force", str(file), fails=True)
    assert etc(old) == before


@pytest.mark.parametrize(("owner", "mode"), [(SERVICE, 0o600), (0, 0o666)])
def test_a_file_that_others_can_write_gives_only_data(
    old: PlaneMachine, new: PlaneMachine, owner: int, mode: int
) -> None:
    file, before = old.back_up(), etc(new)
    os.chown(file, owner, 0)
    file.chmod(mode)
    assert "another user can write" in new.run("db", "restore", "--force", str(file))
    assert (etc(new), (new.data / "secret.key").read_text()) == (before, (old.data / "secret.key").read_text())


def test_the_same_machine_keeps_its_newer_settings(old: PlaneMachine) -> None:
    file = old.back_up()
    add_setting(old, "backup_keep = 3")
    before = etc(old)
    (old.tls / "ca-key.pem").unlink()
    assert "stays as it is" in old.run("db", "restore", "--force", str(file))
    assert etc(old) == before


def test_a_backup_of_the_data_alone_says_what_it_lacks(old: PlaneMachine, new: PlaneMachine) -> None:
    settings, before = old.server.settings.model_copy(update={"tls_cert": None}), etc(new)
    file = backup.make(Installation(settings), now()).file
    assert "lacks control.toml, the CA" in new.run("db", "restore", "--force", str(file))
    assert etc(new) == before


def test_a_restore_names_the_files_that_it_replaces(old: PlaneMachine, new: PlaneMachine) -> None:
    file = str(old.back_up())
    assert str(new.tls / "ca-key.pem") in new.run("db", "restore", "--force", file)
    assert str(new.tls / "ca-key.pem") not in new.run("db", "restore", "--force", file)


def test_a_second_restore_keeps_the_ca_from_before_the_first(old: PlaneMachine, new: PlaneMachine) -> None:
    own_key = (new.tls / "ca-key.pem").read_text()
    for file in (old.back_up(), new.back_up()):
        new.run("db", "restore", "--force", str(file))
    assert (new.tls / "ca-key.pem.before-restore.1").read_text() == own_key


def test_the_service_still_makes_a_backup_beside_those_of_root(old: PlaneMachine) -> None:
    settings = old.server.settings.model_copy(update={"backup_keep": 1})
    by_root = Installation(settings, old.settings_file, Account(SERVICE, SERVICE))
    whole = backup.make(by_root, now()).file
    os.chown(old.backups, 0, SERVICE)
    old.backups.chmod(0o750)
    with by_root.as_service():
        made = backup.make(Installation(settings, old.settings_file), now())
    assert rights(made.file) == (SERVICE, SERVICE, 0o600)
    assert str(made.file.parent) in made.gaps[0]
    assert list(old.backups.iterdir()) == [whole]
    assert "lacks control.toml, the CA" in old.run("db", "restore", "--force", str(made.file))
