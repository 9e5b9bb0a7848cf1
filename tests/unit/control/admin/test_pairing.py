"""A database and its secret key are only used together, on SQLite and on PostgreSQL."""

from collections.abc import Callable
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest
from pydantic import SecretStr

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.keyring import Keyring
from nanny_ops.control.admin import pairing
from nanny_ops.control.app import make_state, open_database, open_prepared
from nanny_ops.control.db.database import Database
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.settings import Settings
from nanny_ops.errors import DatabaseEmpty, SettingsError
from tests.unit.control.sqlite_store import FILE, with_store

Loss = Callable[[Path], object]
LOSSES: dict[str, Loss] = {"missing": Path.unlink, "empty": lambda file: file.write_text("")}


def use(database: Database, now: datetime) -> None:
    with closing(database):
        database.write_now(lambda tx: audit.note(tx, "login", "somebody", now))


def files(settings: Settings) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in settings.data_dir.iterdir()}


@pytest.fixture
def used(tmp_path: Path, now: datetime) -> Settings:
    settings = Settings(data_dir=with_store(tmp_path))
    use(open_prepared(settings), now)
    return settings


@pytest.mark.parametrize("lose", LOSSES.values(), ids=LOSSES)
def test_a_lost_database_is_refused_and_its_log_stays(used: Settings, lose: Loss) -> None:
    lose(used.data_dir / FILE)
    (used.data_dir / f"{FILE}-wal").write_text("the newest data")
    before = files(used)
    with pytest.raises(DatabaseEmpty, match="db restore"):
        open_prepared(used)
    assert files(used) == before


@pytest.mark.parametrize("lost", [FILE, "secret.key"])
def test_the_advice_names_the_newest_backup_if_it_can(used: Settings, lost: str) -> None:
    settings = Settings(data_dir=used.data_dir, backup_dir=used.data_dir / "my backups")
    (used.data_dir / lost).unlink()
    with pytest.raises(SettingsError, match="--force FILE"):
        pairing.require_both(settings)
    settings.backup_dir.mkdir()
    for name in ("nanny-ops-20260102T000000Z.tar.gz", "nanny-ops-20260101T000000Z.tar.gz", "notes"):
        (settings.backup_dir / name).touch()
    with pytest.raises(SettingsError, match=r"--force '.*/my backups/nanny-ops-20260102T000000Z\.tar\.gz'"):
        pairing.require_both(settings)


def test_the_lost_database_of_an_earlier_release_is_refused(tmp_path: Path) -> None:
    assert Folders(tmp_path / "playbooks").home
    with pytest.raises(DatabaseEmpty):
        pairing.require_both(Settings(data_dir=tmp_path))


@pytest.mark.parametrize(("said", "lose"), [*LOSSES.items(), ("not the key", lambda file: file.write_bytes(b"\xff"))])
def test_a_lost_key_is_refused_until_it_is_accepted(used: Settings, now: datetime, said: str, lose: Loss) -> None:
    lose(used.data_dir / "secret.key")
    before = files(used)
    with pytest.raises(SettingsError, match=f"(?s)is {said}.*db restore.*db accept-key"):
        open_prepared(used)
    assert files(used) == before
    with closing(open_database(used)) as database:
        database.write_now(lambda tx: pairing.accept_key(tx, used, now))
    pairing.require_both(used)


def test_a_database_that_was_used_with_an_empty_key_is_refused(used: Settings, now: datetime) -> None:
    (used.data_dir / "secret.key").write_text("")
    use(open_database(used, Keyring(b"")), now)
    with pytest.raises(SettingsError, match="is empty"):
        pairing.require_both(used)


def test_the_key_may_move_into_the_settings_but_not_change(used: Settings) -> None:
    file = used.data_dir / "secret.key"
    with pytest.raises(SettingsError, match="The setting secret_key is not"):
        pairing.require_both(Settings(data_dir=used.data_dir, secret_key=SecretStr("k" * 32)))
    moved = Settings(data_dir=used.data_dir, secret_key=SecretStr(file.read_text()))
    file.unlink()
    pairing.require_both(moved)


def test_a_command_without_the_key_of_the_service_advises_that_key(tmp_path: Path, now: datetime) -> None:
    use(open_prepared(Settings(data_dir=with_store(tmp_path), secret_key=SecretStr("k" * 32))), now)
    with pytest.raises(SettingsError, match=r"^.*\nGive this command the service's key.*NANNY_SECRET_KEY"):
        pairing.require_both(Settings(data_dir=tmp_path))


def test_the_service_goes_on_after_an_old_command_without_its_key(tmp_path: Path, now: datetime) -> None:
    service = Settings(data_dir=with_store(tmp_path), secret_key=SecretStr("k" * 32))
    use(open_prepared(service), now)
    use(open_database(Settings(data_dir=tmp_path)), now)
    with pytest.raises(SettingsError, match=r"(?s)unchanged key.*db accept-key.*db restore"):
        pairing.require_both(service)
    with closing(open_database(service)) as database:
        database.write_now(lambda tx: pairing.accept_key(tx, service, now))
    pairing.require_both(service)


def test_a_first_start_may_be_interrupted_after_each_step(tmp_path: Path) -> None:
    settings = Settings(data_dir=tmp_path)
    (tmp_path / "secret.key").touch()
    pairing.require_both(settings)
    with closing(make_state(settings).database) as database:
        pairing.require_both(settings)
        database.engine.connect().close()
    pairing.require_both(settings)
    with_store(tmp_path)
    pairing.require_both(settings)
    assert len((tmp_path / "secret.key").read_text()) == 64


@pytest.mark.postgres
def test_postgres_may_be_empty_only_before_its_first_use(used: Settings, postgres_url: str) -> None:
    without_tables = f"{postgres_url}&options=-csearch_path%3Dnowhere"
    settings = Settings(data_dir=used.data_dir, database_url=SecretStr(without_tables))
    pairing.require_both(settings)
    pairing.mark_used(settings)
    with pytest.raises(DatabaseEmpty, match="database_url"):
        pairing.require_both(settings)
