"""The agent stays light: importing it loads no web framework, no database and no model library."""

import json
import subprocess
import sys

import pytest

from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT

pytestmark = pytest.mark.process
HEAVY = (
    *("fastapi", "starlette", "uvicorn", "sqlalchemy", "pydantic", "pydantic_settings", "structlog", "typer", "rich"),
    "cryptography",
)
#: Where click is installed, httpx loads it and rich for a command of its own. The agent is installed without click.
PROGRAM = "import json, sys; sys.modules['click'] = None; import {module}; print(json.dumps(sorted(sys.modules)))"


def _loaded(module: str) -> set[str]:
    code = PROGRAM.format(module=module)
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True, capture_output=True, timeout=TIME_LIMIT)
    return {name.partition(".")[0] for name in json.loads(done.stdout)}


@pytest.mark.parametrize(
    "module", ["nanny_ops.agent.app", "nanny_ops.cli.node.main", "nanny_ops.protocol.wire", "nanny_ops.helper.app"]
)
def test_agent_imports_no_heavy_modules(module: str) -> None:
    assert _loaded(module) & set(HEAVY) == set()


def test_the_helper_loads_nothing_that_talks_to_a_network_or_reads_metrics() -> None:
    unwanted = {"proxmoxer", "requests", "httpx", "urllib3", "ssl", "psutil", "asyncio", "email", "argparse"}
    assert _loaded("nanny_ops.helper.app") & unwanted == set()


@pytest.mark.parametrize("module", ["nanny_ops.cli.node.main", "nanny_ops.helper.app"])
def test_what_only_an_update_or_a_typing_error_needs_is_not_loaded(module: str) -> None:
    assert _loaded(module) & {"difflib", "tarfile"} == set()


def test_the_helper_loads_no_scheduler() -> None:
    assert _loaded("nanny_ops.helper.app") & {"apscheduler", "multiprocessing"} == set()


def test_the_lock_of_the_agent_has_the_scheduler_that_the_daemon_loads() -> None:
    """An agent that updates itself installs this lock, and nothing else."""
    lock = (ROOT / "requirements" / "agent.txt").read_text()
    loaded = _loaded("nanny_ops.agent.app")
    for library in ("apscheduler", "tzlocal"):
        assert library in loaded
        assert f"\n{library}==" in lock


def test_import_check_detects_a_heavy_module() -> None:
    assert "pydantic" in _loaded("tools.wire_schema")


def test_the_agent_is_installed_without_click() -> None:
    assert "\nclick==" not in (ROOT / "requirements" / "agent.txt").read_text()


def test_the_client_leaves_the_command_of_httpx_alone() -> None:
    code = "import nanny_ops.client, click, httpx; assert isinstance(httpx.main, click.Command)"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True, timeout=TIME_LIMIT)
