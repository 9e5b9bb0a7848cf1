"""The recursive hash of a file system."""

import os
import time
from pathlib import Path

import pytest

from tests.support.machines import tree
from tests.support.machines.tree import tree_hash


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "var/log").mkdir(parents=True)
    (tmp_path / "var/log/a").write_text("one")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/conf").write_text("x")
    (tmp_path / "etc/link").symlink_to("conf")
    return tmp_path


def changed(before: dict[str, str], after: dict[str, str]) -> set[str]:
    return {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)}


def test_each_kind_of_change_is_named(root: Path) -> None:
    before = tree_hash(root)
    (root / "etc/conf").write_text("y")
    (root / "etc/link").unlink()
    (root / "etc/link").symlink_to("elsewhere")
    (root / "var/new").touch()
    (root / "var/log").chmod(0o700)
    assert changed(before, tree_hash(root)) == {"etc/conf", "etc/link", "var/new", "var/log"}


def test_volatile_paths_do_not_count(root: Path) -> None:
    volatile = ("var/log", "etc/conf")
    before = tree_hash(root, volatile)
    (root / "etc/conf").write_text("y")
    (root / "var/log/b").touch()
    assert tree_hash(root, volatile) == before


def test_a_touched_file_is_the_same(root: Path) -> None:
    before = tree_hash(root)
    (root / "etc/conf").touch()
    assert tree_hash(root) == before


def test_times_count_on_demand(root: Path) -> None:
    before = tree_hash(root, times=True)
    os.utime(root / "etc/conf", (0, 0))
    assert changed(before, tree_hash(root, times=True)) == {"etc/conf"}


def test_a_settled_file_is_read_again_after_a_write_that_keeps_size_and_mtime(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tree, "SETTLED", -1)
    conf, before = root / "etc/conf", tree_hash(root)
    old = conf.stat()
    while conf.stat().st_ctime_ns == old.st_ctime_ns:  # the clock of files is coarse
        time.sleep(0.001)
        conf.write_text("y")
    os.utime(conf, ns=(old.st_atime_ns, old.st_mtime_ns))
    assert changed(before, tree_hash(root)) == {"etc/conf"}
