"""No rollback loses an acknowledged write: a real container on real Btrfs, ZFS and LVM-thin, with a writing client.

The kernel, the storages, LXC, the product's jobs and the printed commands are real. The API of Proxmox VE is the lab's,
and ``real_volumes`` stands in for its storage plugins.
"""

import json
import os
from typing import Any

import pytest

from nanny_ops.lab import emulated_machine
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.images.image import cache_dir
from tests.machines.kept_state_story import BALLAST_MIB
from tests.support.machines import storage_kernel, storage_machine
from tests.support.machines.real_volumes import PLUGINS, RECORDS

pytestmark = [pytest.mark.machine, pytest.mark.timeout(storage_kernel.BUILD_DEADLINE + storage_machine.DEADLINE)]
Seen = dict[str, Any]


@pytest.fixture(scope="module", params=PLUGINS)
def seen(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Seen:
    if missing := [*emulated_machine.missing(), *lxc.missing()]:
        reason = " ".join(missing)
        pytest.skip(reason)
    folder, tools = tmp_path_factory.mktemp("machine"), storage_kernel.tree(cache_dir(dict(os.environ)))
    console = storage_machine.run_module(tools, folder, "tests.machines.kept_state_story", request.param)
    assert (folder / "output/seen.json").exists(), console[-4000:]
    return {"storage": request.param, **json.loads((folder / "output/seen.json").read_text())}


def test_each_acknowledged_write_is_in_the_guest_or_in_a_kept_state(seen: Seen) -> None:
    assert [outcome for outcome, _ in seen["outcomes"]] == ["ok", "ok"], seen["outcomes"]
    _, first, second = seen["recovered"]
    for volume in RECORDS:
        discarded = {*seen["acknowledged"]} - {*seen["in_guest"][volume]}
        assert len(discarded) >= 60
        assert discarded <= {*first["records"][volume], *second["records"][volume]}


def test_the_state_before_a_downgrade_is_kept_while_the_guest_runs(seen: Seen) -> None:
    for records in seen["recovered"][0]["records"].values():
        assert {*seen["before_downgrade"]} <= {*records}


def test_the_commands_start_no_second_guest_and_leave_nothing_behind(seen: Seen) -> None:
    assert [(one["containers"], one["is_clean"]) for one in seen["recovered"]] == [(1, True)] * 3


def test_only_zfs_needs_streams_which_hold_only_the_changes(seen: Seen) -> None:
    is_zfs = seen["storage"] == "zfs"
    assert {one["method"] for one in seen["recovered"]} == {"stream" if is_zfs else "snapshot"}
    assert (0 < seen["stream_bytes"] < (BALLAST_MIB << 20) // 16) is is_zfs
    assert seen["early_removal"] == ["left" if is_zfs else "removed"], "a stream needs the snapshot of its patch"


def test_the_removal_leaves_the_storage_as_it_was(seen: Seen) -> None:
    assert (seen["removal"], sorted(seen["at_last"].split())) == ("ok", sorted(seen["at_first"].split()))
