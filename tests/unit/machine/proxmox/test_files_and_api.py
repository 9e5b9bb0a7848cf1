"""Each fact that an agent can read from /etc/pve or from the API is the same both ways.

``pve-guest-files.ndjson`` has recorded replies with the file behind them. The files were rebuilt from the replies;
the digest in each reply proves that they are the real ones, byte for byte.
"""

import hashlib
import json
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.pve.conf import ConfTree
from nanny_ops.machine import remains
from nanny_ops.machine.proxmox import quorum
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.protocol.snapshot import maker_of
from tests.fakes.proxmox import Recorded, order

RECORDED = Path(__file__).parents[3] / "recorded"
#: The guests of the recorded installation whose place a case takes.
VMIDS, FOLDERS = {"lxc": 101, "qemu": 200}, {"lxc": "lxc", "qemu": "qemu-server"}


def recordings(file: str) -> dict[str, dict[str, Any]]:
    return {row["name"]: row for row in map(json.loads, (RECORDED / file).read_text().splitlines())}


GUESTS = recordings("pve-guest-files.ndjson")


def read_both_ways(root: Path, case: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the report of a guest as read from its file, and from the API."""
    kind, api = case["kind"], Recorded()
    vmid = VMIDS[kind]
    file = root / "nodes/pve1" / FOLDERS[kind] / f"{vmid}.conf"
    file.parent.mkdir(parents=True)
    file.write_text(case["file"])
    (root / "local").symlink_to("nodes/pve1")
    path = f"nodes/pve1/{kind}/{vmid}"
    api.answers |= {f"{path}/config?current=1": case.get("config", {}), f"{path}/snapshot": case.get("snapshot", [])}
    reports = []
    for folder in (str(root), ""):
        reports += [guest for guest in Reader(api, folder).read(order()).values[kind] if guest["vmid"] == vmid]
        assert (f"{path}/snapshot" in api.take_asked()) == (not folder)
    reports[0].pop("pending_changes", None)  # only the file has them
    return reports


@pytest.mark.safeguard
@pytest.mark.parametrize("name", GUESTS)
def test_a_recorded_guest_is_reported_alike_from_its_file_and_from_the_api(tmp_path: Path, name: str) -> None:
    case = GUESTS[name]
    digests = {reply["digest"] for reply in (case.get("config", {}), *case.get("snapshot", ())) if "digest" in reply}
    assert digests == {hashlib.sha1(case["file"].encode()).hexdigest()}
    from_file, from_api = read_both_ways(tmp_path, case)
    assert from_file["snapshots"] == from_api["snapshots"]
    if "config" in case:
        assert from_file == from_api
    own = {entry["name"] for entry in from_api["snapshots"] if maker_of(entry["description"])}
    guests = remains.read_guests(tmp_path / "nodes/pve1", [])
    assert {command.split()[3] for _, command in remains._snapshots(guests)} == own


@pytest.mark.parametrize(
    ("kind", "file", "config"),
    [
        ("lxc", "onboot: yes\nprotection: On\nunprivileged: no\n", {"onboot": 1, "protection": 1, "unprivileged": 0}),
        ("lxc", "#one\ndescription: two\n", {"description": "one\ntwo"}),
        ("lxc", "#one\u2028cores: 9\n", {"description": "one\u2028cores: 9\n"}),
        ("lxc", "cores: 2\n[not a name]\nswap: 1\n", {"cores": 2, "swap": 1}),
        ("lxc", "cores: 2\ncores:\n[pve:pending]\ncores: 4\n", {"cores": 2}),
        ("qemu", "#one\n# \n", {"description": "one"}),
        ("qemu", "cores: 2\n[not a name]\ncores: 4\n", {"cores": 2}),
        ("qemu", "name: a\n[PENDING]\ncores: 4\n[special:cloudinit]\nname: b\n", {"name": "a"}),
    ],
)
def test_an_edited_file_is_read_as_proxmox_reads_it(
    tmp_path: Path, kind: str, file: str, config: dict[str, Any]
) -> None:
    """These replies are not recorded; they follow parse_vm_config and parse_pct_config in the source of Proxmox VE."""
    from_file, from_api = read_both_ways(tmp_path, {"kind": kind, "file": file, "config": config})
    assert from_file == from_api


@pytest.mark.parametrize(
    ("name", "is_quorate"), [("get_cluster__status", True), ("noquorum_get_cluster_status", False)]
)
def test_node_name_and_quorum_are_alike_from_files_and_from_the_api(
    tmp_path: Path, name: str, is_quorate: bool
) -> None:
    """No ``.members`` is recorded, so the lab writes it."""
    api, root = Recorded(), tmp_path / "pve1"
    api.answers["cluster/status"] = recordings("pve-8.4.ndjson")[name]["body"]["data"]
    del api.answers["cluster/ha/status/current"]  # that reply is from a time with quorum
    tree = ConfTree(tmp_path)
    tree.write_members("rigcluster", ["pve1", "pve2"], quorate=is_quorate)
    tree.mount("pve1", root)
    assert quorum.of_files(root) is quorum.is_quorate(api, tmp_path / "absent") is is_quorate
    from_api = Reader(api).read(order()).node_name
    del api.answers["cluster/status"]
    assert Reader(api, str(root)).read(order()).node_name == from_api
