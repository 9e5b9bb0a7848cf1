"""Commands in docs, examples and packaging name today's version; docs/agents.md shows an update to a later one."""

import re
import subprocess

import nanny_ops
from tests.support.tree import ROOT

NAMED = re.compile(r"nanny-(?:ops|agent)[-_](\d+\.\d+\.\d+)")


def test_files_are_named_after_the_present_version() -> None:
    listed = subprocess.run(
        ["git", "ls-files", "docs", "playbooks", "packaging", "README.md", ":!docs/agents.md"],
        cwd=ROOT,
        capture_output=True,
        text=True,
    )
    files = [ROOT / name for name in listed.stdout.split() if not name.endswith(".webp")]
    found = {(file.name, version) for file in files for version in NAMED.findall(file.read_text("utf-8"))}
    assert found
    assert {version for _, version in found} == {nanny_ops.__version__}, found


def test_the_collection_has_the_same_version() -> None:
    text = (ROOT / "ansible/collections/ansible_collections/nanny/ops/galaxy.yml").read_text()
    assert f"\nversion: {nanny_ops.__version__}\n" in text
