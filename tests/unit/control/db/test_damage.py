"""A damaged page of SQLite makes the control plane unhealthy, and the restore is named."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from tests.unit.control.sqlite_store import FILE


@pytest.mark.parametrize(("method", "body"), [("GET", None), ("POST", {"package": "vim", "reason": "why"})])
def test_a_damaged_table_fails_the_health_check(fleet: TestClient, tmp_path: Path, method: str, body: object) -> None:
    assert fleet.get("/health").status_code == 200
    with closing(sqlite3.connect(tmp_path / FILE)) as opened, (tmp_path / FILE).open("r+b", buffering=0) as file:
        opened.execute("PRAGMA user_version=1")  # other connections then drop their cached pages
        opened.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        for (page,) in opened.execute("SELECT rootpage FROM sqlite_schema WHERE tbl_name = 'package_exceptions'"):
            file.seek((page - 1) * 4096)
            file.write(b"x" * 4096)
    for answer in (fleet.request(method, "/api/package-exceptions", json=body), fleet.get("/health")):
        assert answer.status_code == 503
        assert "db restore" in answer.text
