"""A node that leaves keeps no indexes of its checks for updates, and its cluster no records of updates."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from nanny_ops.cli.node.join import access, leave


def test_the_cache_of_apt_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cache = tmp_path / "nanny-apt-cache"
    (cache / "lists").mkdir(parents=True)
    monkeypatch.setattr(leave, "APT_CACHE", cache)
    steps = leave._plan(SimpleNamespace(url=""), None, None)
    (removal,) = [step for step in steps if str(cache) in step.text]
    removal.make()
    assert not cache.exists()


@pytest.mark.parametrize(("nodes", "stays"), [(["pve1", "pve2"], True), (["pve1"], False), ([], False)])
def test_the_last_node_removes_the_records_of_updates(tmp_path: Path, nodes: list[str], stays: bool) -> None:
    (folder := tmp_path / "priv/nanny-ops-recent-updates").mkdir(parents=True)
    present = access.Present({}, {access.READER: {"tokens": {access.token_name(node): {} for node in nodes}}}, set())
    for step in leave._plan_in_cluster(tmp_path, present, "pve1"):
        if str(folder) in step.text:
            step.make()
    assert folder.exists() is stays
