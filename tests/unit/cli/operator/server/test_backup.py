"""``nanny-ops db backup`` and ``db restore`` on the embedded database."""

import errno
import json
import socket
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.accounts.user import app as people
from nanny_ops.cli.operator.server.db import app
from nanny_ops.cli.operator.server.recovery import kept_file
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import backup
from nanny_ops.control.app import open_database
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.settings import Settings
from nanny_ops.errors import SettingsError
from nanny_ops.installer.control_plane import NO_DATA
from nanny_ops.protocol.text.clock import now
from tests.unit.control.sqlite_store import with_store

RUN = CliRunner()


def environ(home: Path) -> dict[str, str]:
    return {"NANNY_DATA_DIR": str(home / "data"), "NANNY_BACKUP_DIR": str(home / "kept"), "NANNY_PORT": "0"}


def db(home: Path, *words: str, **more: str) -> Any:
    return RUN.invoke(app, list(words), env={**environ(home), **more})


def people_of(home: Path) -> list[str]:
    return [line.split()[0] for line in RUN.invoke(people, ["list"], env=environ(home)).output.splitlines()[1:]]


def add(home: Path, email: str) -> None:
    words = ["add", "--email", email, "--role", "viewer", "--password-stdin"]
    assert RUN.invoke(people, words, input="a long pass phrase\n", env=environ(home)).exit_code == 0


@pytest.fixture
def kept(tmp_path: Path) -> Path:
    with_store(tmp_path / "data")
    add(tmp_path, "first@example.com")
    assert db(tmp_path, "backup").exit_code == 0
    (made,) = (tmp_path / "kept").iterdir()
    return made


def test_restore_brings_back_the_database_and_keys_of_the_backup(tmp_path: Path, kept: Path) -> None:
    key = (tmp_path / "data/secret.key").read_text()
    add(tmp_path, "second@example.com")
    (tmp_path / "data/secret.key").write_text("0" * 64)
    assert isinstance(db(tmp_path, "restore", str(kept)).exception, SettingsError)
    assert "Restored the backup" in db(tmp_path, "restore", "--force", str(kept)).output
    assert people_of(tmp_path) == ["first@example.com"]
    assert (tmp_path / "data/secret.key").read_text() == key
    assert (tmp_path / "data/nanny-ops.db.before-restore").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("damage", [lambda whole: b"x" * 8192 + whole[8192:], lambda whole: whole[:10_000]])
def test_a_damaged_database_is_replaced_and_kept_as_it_is(tmp_path: Path, kept: Path, damage: Any) -> None:
    present = tmp_path / "data/nanny-ops.db"
    damaged = damage(present.read_bytes())
    present.write_bytes(damaged)
    assert db(tmp_path, "restore", "--force", str(kept)).exit_code == 0
    assert people_of(tmp_path) == ["first@example.com"]
    assert (tmp_path / "data/nanny-ops.db.before-restore").read_bytes() == damaged


@pytest.mark.parametrize("lose", [Path.unlink, lambda file: file.write_bytes(b"")])
def test_the_log_of_a_lost_database_is_kept(tmp_path: Path, kept: Path, lose: Any) -> None:
    lose(tmp_path / "data/nanny-ops.db")
    (tmp_path / "data/nanny-ops.db-wal").write_text("the newest data")
    assert "nanny-ops.db-wal.before-restore" in db(tmp_path, "restore", "--force", str(kept)).stderr
    assert (tmp_path / "data/nanny-ops.db-wal.before-restore").read_text() == "the newest data"


def test_the_kept_database_undoes_a_restore(tmp_path: Path, kept: Path) -> None:
    add(tmp_path, "second@example.com")
    assert db(tmp_path, "restore", "--force", str(kept)).exit_code == 0
    (tmp_path / "data/nanny-ops.db.before-restore").replace(tmp_path / "data/nanny-ops.db")
    assert sorted(people_of(tmp_path)) == ["first@example.com", "second@example.com"]


def test_a_damaged_or_empty_database_displaces_no_backup(tmp_path: Path, kept: Path) -> None:
    good, present = kept.rename(kept.with_name("nanny-ops-20200101T000000Z.tar.gz")), tmp_path / "data/nanny-ops.db"
    with closing(sqlite3.connect(present)) as opened:
        (page,) = opened.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'users'").fetchone()
    with present.open("r+b") as file:
        file.seek((page - 1) * 4096)
        file.write(b"x" * 4096)
    assert "No backup was made or deleted" in str(db(tmp_path, "backup", NANNY_BACKUP_KEEP="1").exception)
    assert list(good.parent.iterdir()) == [good]
    present.write_bytes(b"")
    assert db(tmp_path, "backup", NANNY_BACKUP_KEEP="1").exit_code == NO_DATA
    assert list(good.parent.iterdir()) == [good]


def test_a_database_that_was_never_used_has_no_backup(tmp_path: Path) -> None:
    assert db(tmp_path, "backup").exit_code == NO_DATA
    assert not list(tmp_path.iterdir())


def test_no_backup_is_made_without_the_key_until_a_new_one_is_accepted(tmp_path: Path, kept: Path) -> None:
    assert "nothing was changed" in db(tmp_path, "accept-key").stdout
    (tmp_path / "data/secret.key").unlink()
    assert "secret.key is missing" in str(db(tmp_path, "backup").exception)
    assert "is accepted" in db(tmp_path, "accept-key").stdout
    assert db(tmp_path, "backup").exit_code == 0


def test_backups_of_a_lost_data_directory_are_not_rotated(tmp_path: Path) -> None:
    folders, old = Folders(with_store(tmp_path / "data") / "playbooks"), []
    for year in (2020, 2021):
        folders.forget_home()
        assert folders.home
        made = Path(db(tmp_path, "backup").stdout.split()[0])
        old.append(made.rename(made.with_name(f"nanny-ops-{year}0101T000000Z.tar.gz")))
    assert str(old[0]) in db(tmp_path, "backup", NANNY_BACKUP_KEEP="1").stderr
    assert [file.exists() for file in old] == [True, False]


@pytest.mark.safeguard
@pytest.mark.parametrize(("revisions", "left"), [("1 2 2 now now", [2, 4]), ("1 1 2", [2]), ("now now", [1])])
def test_the_newest_backup_of_the_previous_data_format_is_not_rotated(
    tmp_path: Path, revisions: str, left: list[int]
) -> None:
    with_store(tmp_path / "data")
    made, files = Path(db(tmp_path, "backup").stdout.split()[0]), []
    for number, revision in enumerate(revisions.replace("now", backup.revision_of(made)).split()):
        manifest = backup.Manifest(version="0.1.0", revision=revision, kind="sqlite", made_at="")
        target = made.with_name(f"nanny-ops-202{number}0101T000000Z.tar.gz")
        files.append(backup.pack(target, manifest, tmp_path / "data/nanny-ops.db", tmp_path / "data"))
    made.unlink()
    assert db(tmp_path, "backup", NANNY_BACKUP_KEEP="2").exit_code == 0
    assert [number for number, file in enumerate(files) if file.exists()] == left


def test_a_restore_names_a_newer_hold(tmp_path: Path, kept: Path) -> None:
    hold = hold_store.HeldPackage("exception-1", team_store.DEFAULT, "group", "web", "nginx", "why", "somebody", now())
    with closing(open_database(Settings(data_dir=tmp_path / "data"))) as database:
        database.write_now(lambda tx: hold_store.add(tx, hold))
    assert "the hold of nginx for the tag web" in db(tmp_path, "restore", "--force", str(kept)).stderr
    assert "nginx" in (tmp_path / "data/restored.json").read_text()


def test_a_full_disk_is_not_blamed_on_the_backup(tmp_path: Path, kept: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shutil.copyfileobj", lambda source, _: Path("/dev/full").write_bytes(source.read()))
    assert f"{tmp_path}/data has no room" in str(db(tmp_path, "restore", "--force", str(kept)).exception)


def test_a_file_that_is_no_archive_is_refused_in_one_line(tmp_path: Path, kept: Path) -> None:
    kept.write_text("notes")
    (line,) = str(db(tmp_path, "restore", "--force", str(kept)).exception).splitlines()
    assert "it is no archive, or a damaged one. Name a whole file" in line


@pytest.mark.parametrize("name", ["secret.key", "signing.key"])
def test_each_restore_keeps_the_key_that_it_replaces(tmp_path: Path, name: str) -> None:
    with_store(tmp_path / "data")
    key = tmp_path / "data" / name
    key.write_text("0" * 64)
    file = db(tmp_path, "backup").stdout.split()[0]
    for digit in "120":
        key.write_text(digit * 64)
        done = db(tmp_path, "restore", "--force", file)
        assert (done.exit_code, str(key) in done.stderr) == (0, digit != "0")
    copies = {path.name.removeprefix(name): path.read_text() for path in key.parent.glob(f"{name}.*")}
    assert copies == {".before-restore.1": "1" * 64, ".before-restore": "2" * 64}


def test_an_empty_machine_takes_a_backup(tmp_path: Path, kept: Path) -> None:
    other = tmp_path / "other"
    assert db(other, "restore", str(kept)).exit_code == 0
    assert people_of(other) == ["first@example.com"]


def test_a_running_control_plane_is_left_alone(tmp_path: Path, kept: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as serving:
        said = db(tmp_path, "restore", "--force", str(kept), NANNY_PORT=str(serving.getsockname()[1]))
    assert "Cannot listen" in str(said.exception)


def test_a_backup_of_another_kind_of_database_is_refused(tmp_path: Path, kept: Path) -> None:
    said = db(tmp_path, "restore", str(kept), NANNY_DATABASE_URL="postgresql:///nowhere")
    assert "is of sqlite" in str(said.exception)


def test_backup_prints_its_path_as_json(tmp_path: Path) -> None:
    with_store(tmp_path / "data")
    shown = json.loads(db(tmp_path, "backup", "--json").stdout)
    (made,) = (tmp_path / "kept").iterdir()
    assert shown == {"path": str(made), "size_bytes": made.stat().st_size, "deleted_count": 0}


def test_a_restore_heeds_the_settings_from_the_environment(tmp_path: Path) -> None:
    with_store(tmp_path / "data")
    own, other = tmp_path / "own.toml", tmp_path / "other.toml"
    own.touch()
    other.touch()
    assert db(tmp_path, "backup", NANNY_CONFIG=str(own)).exit_code == 0
    (made,) = (tmp_path / "kept").iterdir()
    restore = ("restore", "--force", str(made))
    at_home = db(tmp_path, *restore, NANNY_CONFIG=str(own))
    assert (at_home.exit_code, own.read_text()) == (0, "")
    assert "The agents" not in at_home.output
    assert "as soon as http://127.0.0.1:0 leads" in db(tmp_path, *restore, NANNY_CONFIG=str(other)).output


def test_only_a_taken_port_makes_a_restore_advise_a_stop(
    tmp_path: Path, kept: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refusal(code: int) -> BaseException | None:
        monkeypatch.setattr(socket.socket, "bind", Mock(side_effect=OSError(code, "no")))
        return db(tmp_path, "restore", "--force", str(kept)).exception

    assert "Stop the control plane" in str(refusal(errno.EADDRINUSE))
    assert "restore as root" in str(refusal(errno.EACCES))
    assert refusal(errno.EADDRNOTAVAIL) is None


def test_without_room_for_a_copy_the_database_and_its_log_are_renamed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kept_file, "copy_sqlite", Mock(side_effect=SettingsError("database or disk is full")))
    for name in ("db", "db-wal"):
        (tmp_path / name).write_text(name)
    assert kept_file.keep_database(tmp_path / "db").read_text() == "db-wal"
    assert (tmp_path / "db.before-restore").read_text() == "db"
