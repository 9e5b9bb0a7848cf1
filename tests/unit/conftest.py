"""What every unit test gets."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.tasks import task
from nanny_ops.client import Client
from nanny_ops.control.db import database
from tests.support import compiled_sql
from tests.support.memory_disk import in_memory
from tests.support.operator_client import Command


@pytest.fixture(scope="module", autouse=True)
def _sql_compiled_once() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(database, "make_engine", compiled_sql.make_engine)
        yield


@pytest.fixture(scope="session")
def scratch() -> Iterator[str]:
    """Return a folder that is removed after the last test; in memory, if programs may be started there."""
    memory = in_memory()
    usable = memory and not os.statvfs(memory).f_flag & os.ST_NOEXEC
    folder = tempfile.mkdtemp(prefix="nanny-unit-", dir=memory if usable else None)
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def tmp_path(scratch: str) -> Iterator[Path]:
    """Return an empty folder; pytest's own lists those of all earlier tests to find a name, and is on disk."""
    folder = tempfile.mkdtemp(dir=scratch)
    yield Path(folder).resolve()
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def order_command(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> Command:
    """Return what runs ``nanny-ops task`` against the app and returns what it prints."""

    def answer(request: httpx.Request) -> httpx.Response:
        path, headers = (
            request.url.raw_path.decode(),
            {**request.headers, "Authorization": str(fleet.headers["Authorization"])},
        )
        found = fleet.request(request.method, path, content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    transport = httpx.MockTransport(answer)
    for module in (order, task):
        monkeypatch.setattr(module, "connect", lambda: Client("http://127.0.0.1", transport=transport))

    def run(*words: str) -> str:
        result = CliRunner().invoke(task.app, words)
        assert result.exit_code == 0, (result.output, result.exception)
        return result.output

    return run
