"""A guest is stopped only if its storages and the HA manager would let it start again."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.procedure import start_check, start_needs
from nanny_ops.machine.proxmox.power import Guest

pytestmark = pytest.mark.safeguard
GUEST = Guest("pve1", "lxc", 101)
MASTER, OWN, OTHER = (
    {"type": kind, "node": node, "status": f"{node} (active, Mon Jan  5 02:00:00 2026)"}
    for kind, node in (("master", "pve2"), ("lrm", "pve1"), ("lrm", "pve2"))
)


@pytest.mark.parametrize(
    ("managers", "would_start"), [([MASTER, OWN], True), ([MASTER, OTHER], False), ([OWN, OTHER], False), ([], False)]
)
def test_an_ha_manager_that_is_not_listed_does_not_count_as_active(managers: list[dict], would_start: bool) -> None:
    api = Mock(get=lambda _: managers)
    obstacle = start_check.ha_obstacle(api, api, GUEST, {"ha": {"managed": 1, "state": "started"}})
    assert (obstacle == "") is would_start


@pytest.mark.parametrize("key", ["", "mp0", "scsi1", "virtio0", "sata0", "ide2", "efidisk0", "tpmstate0", "hookscript"])
def test_a_start_needs_the_storage_of_every_volume(key: str) -> None:
    api = Mock(get=lambda path: {"active": int("/offline/" not in path)})
    volumes = start_check.needed_volumes({"rootfs": "fast:vm-101-disk-0", key or "unused0": "offline:volume"})
    with pytest.raises(ProxmoxError, match="Storage offline") if key else nullcontext():
        start_check.check_storages(api, api, GUEST, volumes)


@pytest.mark.parametrize(
    ("of_token", "of_root", "missing"),
    [("ab", "", ""), ("a", "ab", ""), (None, "ab", ""), ("a", "ac", "b"), (None, "a", "b"), ("", "", "a")],
)
def test_any_file_is_missing_that_neither_the_token_nor_root_can_list(
    of_token: str | None, of_root: str, missing: str
) -> None:
    def listing(names: str | None) -> Mock:
        rows = [{"volid": f"local:iso/{name}"} for name in names or ""]
        return Mock(get=Mock(return_value=rows, side_effect=ProxmoxForbidden("Forbidden.") if names is None else None))

    volumes = ["fast:vm-101-disk-0", "local:iso/folder/unlisted", "local:iso/a", "local:iso/b"]
    found = start_check.missing_file(listing(of_token), listing(of_root), GUEST, volumes)
    assert found == (missing and f"local:iso/{missing}")


@pytest.mark.parametrize(
    ("reason", "is_active"), [(None, True), ("storage 'nas' is not online", False), ("got timeout", None)]
)
def test_a_storage_without_a_status_counts_as_active_only_if_it_lists_its_content(
    reason: str | None, is_active: bool | None
) -> None:
    api = Mock(get=Mock(side_effect=[ProxmoxError("No status."), ProxmoxError("No.", reason=reason) if reason else []]))
    with pytest.raises(ProxmoxError) if is_active is None else nullcontext():
        assert start_check.read_storage(api, api, GUEST, "nas") == start_check.StorageState(is_active)


@pytest.mark.parametrize("lacking", [None, "missing_file", "missing"])
def test_a_node_that_lacks_a_file_or_a_device_of_the_guest_fails_its_check(
    monkeypatch: pytest.MonkeyPatch, lacking: str | None
) -> None:
    monkeypatch.setattr(start_check, "check_quorum", Mock())
    for module, name in ((start_check, "missing_file"), (start_needs, "missing")):
        monkeypatch.setattr(module, name, Mock(return_value="something" if name == lacking else ""))
    with pytest.raises(ProxmoxError) if lacking else nullcontext():
        start_check.check_node(Mock(get=lambda _: {}), GUEST)
