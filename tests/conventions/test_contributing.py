"""The example "Add a kind of order" in CONTRIBUTING.md works as it is written."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import pytest

from tests.support.tree import ROOT

pytestmark = pytest.mark.process

PAGE = (ROOT / "CONTRIBUTING.md").read_text()
NEW_FILES = re.findall(r"Write `(\S+)`:\n\n   ```python\n(.*?)   ```", PAGE, re.DOTALL)
ADDITIONS = re.findall(r"In `(\S+)`, add `([^`]+)` to `(\w+)`", PAGE)


def test_a_kind_of_order_is_added_by_its_steps(tmp_path: Path) -> None:
    for folder in ("nanny_ops", "tests"):
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    for name, code in NEW_FILES:
        (tmp_path / name).write_text(dedent(code))
    for name, item, collection in ADDITIONS:
        text, count = re.subn(rf"(?m)^{collection}\b.* = \w*[\[({{]", rf"\g<0>{item}, ", (tmp_path / name).read_text())
        assert count == 1, f"{name} has no {collection}"
        imported = "from nanny_ops.agent.operations.echo import Echo\n" if item == "Echo" else ""
        (tmp_path / name).write_text(imported + text)
    argv = [sys.executable, "-m", "pytest", "-q", NEW_FILES[-1][0]]
    ran = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert "2 passed" in ran.stdout
