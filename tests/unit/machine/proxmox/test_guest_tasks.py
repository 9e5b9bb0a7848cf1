"""What the agent reports so that a guest can be recognised."""

from nanny_ops.machine.proxmox import facts
from nanny_ops.machine.proxmox.guest_tasks import LastTasks


def test_only_the_last_successful_task_of_each_kind_counts():
    done = {"id": "104", "endtime": 99, "status": "OK"}
    tasks = LastTasks()
    tasks.store(
        [
            {"id": "104", "type": "vzrollback", "starttime": 50},
            done | {"type": "vzcreate", "starttime": 40, "status": "CT 104 already exists"},
            done | {"type": "vzclone", "starttime": 35},
            done | {"type": "vzrestore", "starttime": 30, "status": "WARNINGS: 1"},
            done | {"type": "vzrestore", "starttime": 20},
        ]
    )
    assert tasks.fields_of(104) == {"last_tasks": {"restored_at": 30}}
    assert tasks.fields_of(105) == {}


def test_vm_is_reported_with_its_uuid_and_creation_but_not_its_serial_number():
    uuid = "9e21e989-d3f9-400c-b3d8-24b302f41465"
    config = {"smbios1": f"serial=c2VjcmV0,uuid={uuid},base64=1", "meta": "creation-qemu=10.0.13,ctime=1798700396"}
    body = facts.qemu_body({"vmid": 200, "node": "pve1"}, facts.relevant("qemu", config))
    assert (body["uuid"], body["ctime"]) == (uuid, 1798700396)
    assert "c2VjcmV0" not in str(body)


def test_uid_of_containers_and_vms_is_reported() -> None:
    config, resource = {"meta": "rtime=1798700396000,uid=abcdefghijklmnopq234"}, {"vmid": 101, "node": "pve1"}
    for kind, body in ("lxc", facts.lxc_body), ("qemu", facts.qemu_body):
        assert body(resource, facts.relevant(kind, config))["uid"] == "abcdefghijklmnopq234"
