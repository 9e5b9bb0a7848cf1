"""Backups on PostgreSQL: the way back from an upgrade, and root's connection as the service."""

import os
import pwd
import tempfile
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pytest
from sqlalchemy import create_engine, inspect, text

from nanny_ops.cli.operator.server.backup import make, restore
from nanny_ops.cli.operator.server.recovery.installation import Account, Installation
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import load
from tests.unit.control.conftest import emptied

NEWER = """
CREATE TABLE newer (id int PRIMARY KEY, team_id varchar(64) REFERENCES teams (id));
CREATE FUNCTION newer_said() RETURNS int LANGUAGE sql AS 'SELECT 1';
INSERT INTO teams (id, name, created_at) VALUES ('team-late', 'late', 0);
"""


def test_backup_restores_over_the_schema_of_a_newer_release(postgres_url: str, tmp_path: Path) -> None:
    address = emptied(postgres_url)
    environ = {**os.environ, "NANNY_DATA_DIR": str(tmp_path / "data"), "NANNY_BACKUP_DIR": str(tmp_path / "kept")}
    settings = load({**environ, "NANNY_PORT": "0", "NANNY_DATABASE_URL": address}, {})
    database = open_database(settings)
    prepare(database)
    database.close()
    made = make(Installation(settings), datetime.now(UTC)).file
    engine = create_engine(address)
    with engine.begin() as connection:
        connection.execute(text(NEWER))
    restore(Installation(settings), made, force=True)
    with engine.connect() as connection:
        assert "newer" not in inspect(connection).get_table_names()
        assert "newer_said" not in connection.execute(text("SELECT proname FROM pg_proc")).scalars()
        assert connection.execute(text("SELECT count(*) FROM teams WHERE id = 'team-late'")).scalar_one() == 0
    engine.dispose()
    again = open_database(settings)
    prepare(again)
    again.close()


@pytest.mark.skipif(os.geteuid() != 0, reason="Only root can change to the user of the service.")
def test_root_as_the_service_does_not_look_for_postgres_files_in_its_own_home(
    postgres_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The tests' server has no TLS, so a service file stands for the certificates; libpq finds both by the home."""
    user = pwd.getpwnam("postgres")
    installation = Installation(Settings(), service=Account(user.pw_uid, user.pw_gid))
    address = postgres_url.replace("+psycopg", "") + "&service=of-root"
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        Path(home).chmod(0o755)
        Path(home, ".pg_service.conf").write_text("[of-root]\n")
        monkeypatch.setenv("HOME", home)
        with pytest.raises(psycopg.OperationalError, match='"of-root" not found'), installation.as_service():
            psycopg.connect(address).close()
        psycopg.connect(address).close()
