"""Whole rehearsals on the lab's Proxmox VE in memory: what passes, what breaks, and what is refused."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxForbidden
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult
from nanny_ops.machine.launch import pending_clone
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.protocol.logic.progress import REHEARSAL_STEPS
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.pve.pve_access import CLONE_POOL
from nanny_ops.protocol.rehearsal import Rehearsal, is_clone
from tests.fakes.rehearsal_node import GIB, TOKEN, VMID, RehearsalNode
from tests.fakes.simulated_pve import Direct


def rehearsal_of(result: JobResult) -> Rehearsal:
    assert result.report is not None
    assert result.report.rehearsal is not None
    return result.report.rehearsal


def assert_refused(node: RehearsalNode, result: JobResult, reason: str) -> None:
    assert result.outcome == "not_rehearsed", result.reason
    assert reason in result.reason, result.reason
    assert (node.disks.app[VMID], node.leftovers(), node.disks.starts[1:]) == ("1", [], [])


@pytest.mark.parametrize(
    ("storage", "how"), [("thin", "linked clone"), ("pool", "linked clone"), ("zfs", "full clone")]
)
def test_a_good_patch_reaches_the_original_with_the_versions_of_the_clone(
    tmp_path: Path, storage: str, how: str
) -> None:
    node = RehearsalNode(tmp_path, storage=storage)
    before = dict(node.original.conf)
    result = node.run(argv=["--restart-services", "--versions=app=2", "--if-gone=install"])
    found = rehearsal_of(result)
    assert (result.outcome, found.result, found.versions, node.disks.app[VMID]) == ("ok", "passed", ["app=2"], "2")
    limit = ["--versions=app=2", "--untested=", "--if-gone=halt", "--if-untested=skip"]
    assert node.scripts == [
        (VMID, ["--versions=app=2", "--if-gone=install", "--download-only"]),
        (found.vmid, [*limit, "--no-refresh"]),
        (VMID, ["--restart-services", *limit]),
    ]
    assert result.report is not None
    assert [step.name for step in result.report.steps][2:11] == [*REHEARSAL_STEPS, "protect"]
    assert how in next(task for task in node.tasks.of("pve1") if task.kind == "vzclone").lines[0]
    assert (node.leftovers(), {**node.original.conf, "parent": ""}) == ([], before | {"parent": ""})


def test_the_clone_boots_twice_without_a_link_and_is_known_as_a_clone(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, address="192.0.2.50", net1="name=eth1,bridge=vmbr1,ip=dhcp,ip6=auto")
    node.run()
    (_, first), (_, second) = node.disks.starts[1:]
    assert first == second
    assert "ip=192.0.2.50/24" in first["net0"]
    assert "gw=" not in first["net0"]
    assert "ip=manual,ip6=manual" in first["net1"]
    assert all(first[key].endswith(",link_down=1") for key in ("net0", "net1"))
    assert (first["hostname"], first.keys() & {"onboot", "protection"}) == ("g101", set())
    assert is_clone(name=first["hostname"], tags=first["tags"], pool=CLONE_POOL)


def test_a_clone_with_a_registered_tag_gets_the_host_name_of_its_original(tmp_path: Path) -> None:
    node, refusals = RehearsalNode(tmp_path, tags=("prod",)), list[str]()
    node.state.registered_tags = {"prod", CLONE_POOL}

    def change_tags(moment: str) -> None:
        if moment == "step clone-boot":
            with pytest.raises(ProxmoxForbidden) as refused:
                Direct(node, "pve1", TOKEN).put(f"nodes/pve1/lxc/{node.others()[0].vmid}/config", tags="other")
            refusals.append(refused.value.message)

    node.at_moment = change_tags
    assert node.run().outcome == "ok"
    assert {(conf["hostname"], conf["tags"]) for _vmid, conf in node.disks.starts[1:]} == {("g101", CLONE_POOL)}
    (message,) = refusals
    assert "for modifying tag" in message
    assert "pveum" not in message


def test_a_replication_that_has_never_succeeded_is_named_before_a_snapshot_is_made(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, storage="zfs")
    node.state.replications["101-0"] = Replication(VMID, 0, "pve2", enabled=False)
    assert_refused(node, node.run(), "Its replication 101-0 has never succeeded")
    node.state.replications["101-0"] = Replication(VMID, 0, "pve2", last_sync=1)
    assert node.run(name="op-2").outcome == "ok"


def test_the_result_names_what_needs_the_network_and_asks_no_other_address(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, offered="broken")
    remote = Probe(kind="tcp", host="db.internal", port=5432)
    found = rehearsal_of(node.run(plan=Plan(rehearse=True, probes=[remote])))
    assert found.unproven == ["sync.service", "probe tcp db.internal:5432"]
    passed = RehearsalNode(tmp_path / "other").run()
    assert "The patch was rehearsed on a clone, but sync.service could not be tested there." in passed.reason


def test_a_patch_that_breaks_the_clone_leaves_the_original_as_it_was(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, offered="broken")
    before = dict(node.original.conf)
    result = node.run()
    found = rehearsal_of(result)
    assert result.outcome == "rehearsal_failed"
    assert found.result == "broken"
    assert "app.service" in found.reason
    assert (node.disks.app[VMID], result.packages, found.versions) == ("1", [], ["app=broken"])
    assert (node.original.conf, node.original.snapshots, node.leftovers()) == (before, {}, [])


def test_a_rolled_back_guest_names_its_loss_as_its_clone_does(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, offered="broken")
    result = node.run(plan=Plan(protect="require-snapshot", probes=[Probe(kind="services")]))
    assert result.report is not None
    assert (result.outcome, result.report.service_changes) == ("rolled_back", [])
    assert [change.name for change in result.report.losses()] == ["app.service"]


def test_an_installation_that_fails_on_the_clone_keeps_its_output(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.code_on_clone = 100
    result = node.run()
    assert result.report is not None
    assert (result.outcome, node.disks.app[VMID], node.leftovers()) == ("rehearsal_failed", "1", [])
    assert result.report.evidence[0].line == "dpkg: error processing package app"


def test_without_updates_no_clone_is_made_and_a_later_update_is_not_installed(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, offered="1")

    def publish(moment: str) -> None:
        if moment == "step protect":
            node.offered = "2"

    node.at_moment = publish
    result = node.run()
    assert (result.outcome, node.disks.app, node.done("vzclone")) == ("nothing_to_do", {VMID: "1"}, [])


def test_a_stopped_container_is_rehearsed_and_stopped_again(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.stop(VMID)
    result = node.run(plan=Plan(rehearse=True, start_stopped=True))
    assert (result.outcome, rehearsal_of(result).result, node.running(), node.leftovers()) == ("ok", "passed", {}, [])


def test_a_cancelled_rehearsal_removes_its_clone(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.at_moment = lambda name: (node.jobs / "op-1/cancel").touch() if name == "step clone-boot" else None
    assert (node.run().outcome, node.disks.app[VMID], node.leftovers()) == ("cancelled", "1", [])


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"unprivileged": 0}, "The container is privileged"),
        ({"dev0": "/dev/ttyUSB0"}, "a device of the node (dev0)"),
        ({"hookscript": "local:snippets/hook.sh"}, "a hook script"),
        ({"lxc": [["lxc.mount.entry", "/srv srv none bind"]]}, "raw LXC settings (lxc.mount.entry)"),
        ({"mp0": "/srv/share,mp=/data"}, "a directory or device of the node (mp0)"),
        ({"mp1": "/dev/disk/by-path/pci-0000:00:1f.2,mp=/data"}, "a directory or device of the node (mp1)"),
        ({"gpu0": "0000:01:00"}, "the setting 'gpu0', whose effect on a clone is not known"),
        ({"storage": "local"}, "Storage local has the type dir"),
        ({"mp0": "thin:vm-101-disk-1,mp=/data,size=90G"}, "the clone and a reserve need"),
        ({"mp0": "zfs:subvol-101-disk-1,mp=/data,size=0T"}, "has no size"),
        ({"memory": 1 << 20}, "the clone may use 1048576 MiB"),
    ],
)
def test_a_container_whose_clone_is_not_certain_is_refused_before_the_download(
    tmp_path: Path, settings: dict[str, Any], reason: str
) -> None:
    node = RehearsalNode(tmp_path, **settings)
    assert_refused(node, node.run(), reason)
    assert node.scripts == []


@pytest.mark.parametrize(
    ("order", "reason"),
    [
        ({"vmid": None}, "A host has no clone"),
        ({"script": b"#!/bin/sh\n"}, "cannot install without a network"),
        ({"argv": ["--repair"]}, "Run the repair first"),
    ],
)
def test_an_order_that_cannot_be_rehearsed_is_refused(tmp_path: Path, order: dict[str, Any], reason: str) -> None:
    node = RehearsalNode(tmp_path)
    assert_refused(node, node.run(**order), reason)


@pytest.mark.parametrize(("role", "privilege"), [("Job", "VM.Clone"), ("Clone", "VM.Allocate"), ("Job", "SDN.Use")])
def test_a_missing_privilege_is_named(tmp_path: Path, role: str, privilege: str) -> None:
    node = RehearsalNode(tmp_path)
    node.api.access.custom[role] -= {privilege}
    assert_refused(node, node.run(), f"lacks {privilege} on /")
    assert node.original.onboot


def test_a_missing_pool_is_named(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.state.pools.clear()
    assert "nanny-agent allow rehearsals" in node.run().reason


def test_a_guest_of_ha_is_refused_only_where_the_copy_would_lock_it_for_long(tmp_path: Path) -> None:
    copied, linked = RehearsalNode(tmp_path / "a", storage="zfs"), RehearsalNode(tmp_path / "b", storage="pool")
    for node in (copied, linked):
        node.state.ha["ct:101"] = HaResource("ct:101")
        node.rounds(2)
    assert_refused(copied, copied.run(), "HA could not recover the guest")
    assert linked.run().outcome == "ok"


@pytest.mark.parametrize(("settings", "reason"), [({"dev0": "/dev/kvm"}, "(dev0)"), ({"onboot": 1}, "has onboot")])
def test_a_setting_that_arrives_just_before_the_snapshot_is_seen(
    tmp_path: Path, settings: dict[str, Any], reason: str
) -> None:
    node = RehearsalNode(tmp_path)
    node.at_moment = lambda name: node.state.update(VMID, **settings) if name.endswith("101/snapshot") else None
    assert_refused(node, node.run(), reason)
    assert node.done("vzclone") == []


def test_a_clone_that_somebody_connects_before_its_start_is_not_started(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)

    def connect(name: str) -> None:
        if name == "answered" and (clones := node.others()) and clones[0].conf.get("hostname") == "g101":
            clones[0].conf["net1"] = "name=eth1,bridge=vmbr0"

    node.at_moment = connect
    assert_refused(node, node.run(), "Its interface net1 is connected")


def test_room_is_checked_again_after_the_download(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    full = replace(Storage("thin", "lvmthin"), usage={"pve1": (100 * GIB, 97 * GIB)})
    node.at_moment = lambda name: node.state.storages.update(thin=full) if name == "step clone" else None
    assert_refused(node, node.run(), "Storage thin has 3072 MiB left")


def test_a_node_has_one_clone_at_a_time(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    with Node(pending_clone.folder_of(node.jobs), node.root, node.root).alone("turn", lambda: None):
        assert_refused(node, node.run(), "Other rehearsals on this node have taken 4 hours")


def test_clone_gets_an_enforced_id_even_if_another_node_takes_the_first(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.state.next_id = {"lower": 500, "upper": 600, "unique": 1, "enforce": 1}
    node.state.used_vmids.add(500)

    def take_it(moment: str) -> None:
        if moment.endswith("/clone") and 501 not in node.state.guests:
            node.state.create(draft(501, "lxc", "pve2", "other"))

    node.at_moment = take_it
    assert rehearsal_of(node.run()).result == "passed"
    assert {vmid for vmid, _conf in node.disks.starts} == {VMID, 502}
    assert node.leftovers() == [node.state.guests[501]]
