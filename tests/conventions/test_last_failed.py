"""Calls of pytest that overlap keep each other's failures for ``--lf``."""

import json
import sys
from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT

#: While it runs, another call mends one test and fails a new one.
MODULE = """
def test_mended(cache):
    cache.set("cache/lastfailed", {"test_x.py::test_mended": True, "other.py::test_new": True})

def test_broken():
    assert False
"""


@pytest.mark.process
def test_each_call_changes_only_its_own_entries(tmp_path: Path) -> None:
    (tmp_path / "test_x.py").write_text(MODULE)
    saved = tmp_path / ".pytest_cache/v/cache/lastfailed"
    saved.parent.mkdir(parents=True)
    saved.write_text(json.dumps({"test_x.py::test_mended": True, "other.py::test_old": True}))
    env = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = run(
        [sys.executable, "-m", "pytest", "-p", "tests.support.last_failed"],
        timeout=TIME_LIMIT,
        env=env,
        cwd=str(tmp_path),
    )
    assert set(json.loads(saved.read_text())) == {"test_x.py::test_broken", "other.py::test_new"}, done.stdout
