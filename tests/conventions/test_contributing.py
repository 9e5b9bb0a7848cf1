"""A kind of order and an option of a patch can be added as the developers' pages say."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

import pytest

from nanny_ops.control.rollouts.plan import Plan
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutRequest
from tests.support.tree import ROOT

pytestmark = pytest.mark.process

PAGE = (ROOT / "docs/development/order-kinds.md").read_text()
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


COLLECTION = "ansible/collections/ansible_collections/nanny/ops/plugins"
#: File -> a text in it, and what a new flag adds before that.
NEW_FLAG = {
    "nanny_ops/protocol/patch_order.py": (
        "    dist_upgrade: ",
        """    trim: Annotated[bool, Option(
        words=("updates", "disks are trimmed"), help="Trim."
    )] = False\n""",
    ),
    "nanny_ops/machine/interface/plan.py": ("    protect: ", "    trim: bool = False\n"),
    f"{COLLECTION}/module_utils/terms.py": ('    "dist_upgrade": ', '    "trim": {"type": "bool"},\n'),
    f"{COLLECTION}/doc_fragments/patch.py": ("  dist_upgrade:", "  trim:\n    description: Trim.\n    type: bool\n"),
}
USE_OF_FLAG = """
import sys
sys.path.insert(0, "ansible/collections")
from ansible_collections.nanny.ops.plugins.module_utils.calls import CALLS
from nanny_ops.cli.operator.patching.run_options import to_terms
from nanny_ops.control.rollouts.plan import Plan
from nanny_ops.machine.interface.plan import FROM_ORDER
from nanny_ops.protocol.logic import schedule_words
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.schedule import ScheduleRequest

policy = PatchTerms(mode="apply", **to_terms({"trim": True})["policy"])
assert "disks are trimmed" in schedule_words.settings(ScheduleRequest(name="", window="", policy=policy))["updates"]
assert "trim" in FROM_ORDER
assert "trim" in CALLS["place patch"].sends
print(Plan(RolloutRequest(policy=PatchTerms(mode="apply")), [], [], []).digest())
"""


def test_a_flag_is_added_in_four_files_and_changes_no_hash(tmp_path: Path) -> None:
    for folder in ("nanny_ops", COLLECTION):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for name, (before, added) in NEW_FLAG.items():
        text = (tmp_path / name).read_text()
        assert before in text, name
        (tmp_path / name).write_text(text.replace(before, added + before, 1))
    argv = [sys.executable, "-c", USE_OF_FLAG]
    ran = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False)
    assert ran.returncode == 0, ran.stderr
    assert ran.stdout.strip() == Plan(RolloutRequest(policy=PatchTerms(mode="apply")), [], [], []).digest()
