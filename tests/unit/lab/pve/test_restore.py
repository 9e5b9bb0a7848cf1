"""What tells guests apart after a restore, a clone or a rollback.

The values for containers were seen on Proxmox VE 9.2; those for virtual machines are read from qemu-server's source.
"""

import re

import pytest

from nanny_ops.lab.pve.state.identity import uid_in
from nanny_ops.lab.pve.state.storage import Storage
from tests.unit.lab.pve.pretended import Asking, asking

NODE = "/nodes/pve1"
CONTAINER, MACHINE = 103, 300


@pytest.fixture
def asked() -> Asking:
    made = asking("9.2")
    made.api.cluster.storages["thin"] = Storage("thin", "lvmthin")
    assert made.task(f"{NODE}/qemu?vmid={MACHINE}&name=erp&scsi0=thin:8&net0=virtio,bridge%3Dvmbr0") == "OK"
    return made


def restore_of(asked: Asking, vmid: int) -> str:
    """Back a guest up, and return the call that restores it, without a VMID."""
    assert asked.task(f"{NODE}/vzdump?vmid={vmid}") == "OK"
    (backup,) = asked.get(f"{NODE}/storage/local/content?content=backup")
    how = "qemu?archive" if vmid == MACHINE else "lxc?restore=1&ostemplate"
    return f"{NODE}/{how}={backup['volid']}"


def changed_by(asked: Asking, call: str, source: int, target: int) -> set[str]:
    before = dict(asked.api.cluster.guests[source].conf)
    assert asked.task(call) == "OK"
    after = asked.api.cluster.guests[target].conf
    return {key for key in before | after if before.get(key) != after.get(key)}


def last_task(asked: Asking) -> str:
    return "{type} {id}".format(**asked.get(f"{NODE}/tasks")[0])


def test_a_new_machine_has_a_uuid_a_generation_and_its_time_of_creation(asked: Asking) -> None:
    conf = asked.get(f"{NODE}/qemu/{MACHINE}/config")
    assert re.fullmatch(r"uuid=[0-9a-f-]{36} [0-9a-f-]{36}", f"{conf['smbios1']} {conf['vmgenid']}")
    assert conf["meta"] == "creation-qemu=10.0.13,ctime=2000000000"
    assert last_task(asked) == "qmcreate 300"


@pytest.mark.parametrize(
    ("source", "target", "option", "task", "changed"),
    [
        (CONTAINER, CONTAINER, "force=1", "vzrestore", {"rootfs"}),
        (CONTAINER, 400, "unique=0", "vzrestore", {"rootfs"}),
        (CONTAINER, 400, "unique=1", "vzrestore", {"rootfs", "net0"}),
        (CONTAINER, 400, "hostname=other", "vzrestore", {"rootfs", "hostname"}),
        (MACHINE, MACHINE, "force=1", "qmrestore", {"vmgenid"}),
        (MACHINE, 400, "unique=0", "qmrestore", {"scsi0", "vmgenid"}),
        (MACHINE, 400, "unique=1", "qmrestore", {"scsi0", "vmgenid", "net0", "smbios1"}),
    ],
)
def test_a_restore_changes_only_these_settings(
    asked: Asking, source: int, target: int, option: str, task: str, changed: set[str]
) -> None:
    assert changed_by(asked, f"{restore_of(asked, source)}&vmid={target}&{option}", source, target) == changed
    assert last_task(asked) == f"{task} {target}"


def test_a_clone_keeps_the_time_of_creation_and_its_task_names_the_source(asked: Asking) -> None:
    changed = changed_by(asked, f"{NODE}/qemu/{MACHINE}/clone?newid=400", MACHINE, 400)
    assert changed == {"name", "scsi0", "net0", "smbios1", "vmgenid"}
    assert last_task(asked) == "qmclone 300"


def test_a_rollback_renews_only_the_generation(asked: Asking) -> None:
    snapshots = f"{NODE}/qemu/{MACHINE}/snapshot"
    assert asked.task(f"{snapshots}?snapname=before") == "OK"
    assert changed_by(asked, f"{snapshots}/before/rollback", MACHINE, MACHINE) == {"vmgenid"}
    assert last_task(asked) == "qmrollback 300"


def test_a_restore_overwrites_only_a_stopped_guest_by_force_and_from_an_existing_backup(asked: Asking) -> None:
    call = restore_of(asked, CONTAINER)
    assert asked.refusal("POST", f"{call}&vmid=103") == (500, "CT 103 already exists on node 'pve1'")
    assert asked.refusal("POST", f"{call}&vmid=101&force=1") == (500, "can't overwrite running container")
    assert asked.task(f"{call}.zst&vmid=103&force=1").endswith("does not exist")
    assert CONTAINER in asked.api.cluster.guests


def test_restore_on_9_3_keeps_the_uid_unless_it_is_unique_or_the_original_exists() -> None:
    asked = asking("9.3")
    restore, guests = restore_of(asked, CONTAINER), asked.api.cluster.guests
    uid = uid_in(guests[CONTAINER].conf)
    assert re.fullmatch("[a-z2-7]{20}", uid)
    assert asked.task(f"{restore}&vmid={CONTAINER}&force=1") == asked.task(f"{restore}&vmid=400") == "OK"
    assert uid_in(guests[CONTAINER].conf) == uid
    assert "belongs to another guest" in asked.task(f"{restore}&vmid=400&force=1")
    asked.api.cluster.destroy(CONTAINER)
    assert asked.task(f"{restore}&vmid=401&unique=1") == asked.task(f"{restore}&vmid=402") == "OK"
    assert [vmid for vmid in guests if uid_in(guests[vmid].conf) == uid] == [402]
