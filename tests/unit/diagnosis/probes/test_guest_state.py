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
    assert replay(MACHINE, outputs, question="All well?").causes == ["guest-start-failed"]
    played = replay(MACHINE, outputs, question="db105 does not start")
    assert played.causes == ["mount-point-missing", "guest-start-failed"]
