"""Locks and tasks that only seem to be a problem."""

import json

from tests.diagnosis_faults.replay import CONTAINER, MACHINE, replay


def test_a_lock_that_is_released_meanwhile_is_not_stale() -> None:
    assert replay(CONTAINER, {"/config": ['{"lock": "backup"}', "{}"]}).causes == []


def test_a_later_backup_with_warnings_makes_up_for_a_failure() -> None:
    tasks = [
        {"type": "vzdump", "id": "101", "starttime": start, "endtime": 9999999999, "status": status}
        for start, status in enumerate(("job errors", "WARNINGS: 1"))
    ]
    played = replay(CONTAINER, {"tasks --source": json.dumps(tasks)})
    assert played.causes == []
    assert "tasks" not in str(played.diagnosis.unchecked)


def test_the_node_shows_why_a_stopped_container_does_not_start() -> None:
    guests = [
        {"vmid": vmid, "name": f"db{vmid}", "type": "lxc", "status": "stopped", "node": "a"} for vmid in (105, 106)
    ]
    failure = {"type": "vzstart", "id": "106", "starttime": 1, "endtime": 9999999999, "status": "startup failed"}
    outputs = {
        "/cluster/status": '[{"type": "node", "name": "a", "online": 1, "local": 1}]',
        "/cluster/resources": json.dumps(guests),
        "tasks --source": json.dumps([failure | {"upid": "UPID:a:1:2:3:vzstart:106:root@pam:"}]),
        "105/config": '{"mp0": "/tank/media,mp=/media"}',
        "106/config": "{}",
        "^stat -c %F": "stat: No such file or directory",
    }
    assert replay(MACHINE, outputs, question="A container is down").causes == ["guest-start-failed"]
    played = replay(MACHINE, outputs, question="db105 does not start")
    assert played.causes == ["mount-point-missing", "guest-start-failed"]


def causes_on_the_node(lock: str, kind: str, subject: str, place: str = "tasks --source") -> list[str]:
    outputs = {
        "/cluster/status": '[{"type": "node", "name": "a", "online": 1, "local": 1}]',
        "/cluster/resources": json.dumps(
            [{"vmid": 120, "type": "qemu", "node": "a", "status": "stopped", "lock": lock}]
        ),
        place: json.dumps([{"type": kind, "id": subject, "starttime": 1, "status": "RUNNING"}]),
        "qemu/120/config": json.dumps({"lock": lock}),
        "^pvesh": "[]",
    }
    return replay(MACHINE, outputs, question="Why is 120 locked?").causes


def test_a_lock_is_stale_only_if_no_running_task_may_hold_it() -> None:
    assert causes_on_the_node("clone", "qmclone", "9000") == []
    assert causes_on_the_node("create", "vzclone", "9000", "/cluster/tasks") == []
    assert causes_on_the_node("disk", "move_volume", "119-mp0>120-mp1") == []
    assert causes_on_the_node("snapshot", "qmclone", "9000") == ["stale-lock"]
    assert causes_on_the_node("clone", "vzdump", "") == ["stale-lock"]


def test_a_lock_whose_task_cannot_be_seen_is_not_called_stale() -> None:
    for outputs in ({"/config": '{"lock": "create"}'}, {"/config": '{"lock": "disk"}', "tasks": {"status": "timeout"}}):
        diagnosis = replay(CONTAINER, outputs).diagnosis
        assert diagnosis.causes == []
        assert "lock-holder-unknown" in [lead.rule for lead in diagnosis.leads]


def test_a_mount_point_that_cannot_be_examined_is_not_said_to_exist() -> None:
    outputs = {
        "status/current": '{"status": "stopped"}',
        "/config": '{"mp0": "/mnt/nas,mp=/media"}',
        "^stat -c %F": {"exit_code": 1, "output": "stat: Stale file handle\n"},
    }
    assert "mount points: /mnt/nas: stat: Stale file handle" in replay(CONTAINER, outputs).diagnosis.unchecked
