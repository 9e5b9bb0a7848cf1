"""Commands in docs, examples and packaging name today's version."""

import re
import subprocess

import nanny_ops
from tests.support.released import RELEASED
from tests.support.tree import ROOT

NAMED = re.compile(r"nanny-(?:ops|agent)[-_](\d+\.\d+\.\d+)")
HEADING = re.compile(r"^## \[(.+?)\]", re.MULTILINE)


def _number(version: str) -> list[int]:
    """Return the three numbers with which a version begins."""
    return [int(part) for part in re.findall(r"\d+", version)[:3]]


def test_files_are_named_after_the_present_version() -> None:
    listed = subprocess.run(
        ["git", "ls-files", "docs", "playbooks", "packaging", "README.md"],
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


def test_the_version_is_above_that_of_every_released_commit() -> None:
    """A commit cannot name its own hash, so a tree that lists a release differs from it."""
    assert _number(nanny_ops.__version__) > max(map(_number, RELEASED)), "Raise the version in nanny_ops/__init__.py."


def test_the_changelog_begins_with_this_version_and_has_each_release_once() -> None:
    versions = HEADING.findall((ROOT / "CHANGELOG.md").read_text())
    assert versions[0] == nanny_ops.__version__
    assert versions == sorted(set(versions), key=_number, reverse=True)
    assert {tuple(_number(version)) for version in RELEASED} == {tuple(_number(version)) for version in versions[1:]}
