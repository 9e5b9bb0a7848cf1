"""Failed tasks, with the ends of logs that Proxmox VE 9.2 wrote."""

import json

import pytest

from tests.diagnosis_faults.replay import MACHINE, Replay, replay

BACKUP = [
    "INFO: Starting Backup of VM 121 (lxc)",
    "INFO: create storage snapshot 'vzdump'",
    "umount: /mnt/vzsnap0/: not mounted.",
    "command 'umount -l -d /mnt/vzsnap0/' failed: exit code 32",
    "ERROR: Backup of VM 121 failed - cannot mount subvol snapshots for storage type 'btrfs'",
    "INFO: Failed at 2026-12-26 20:47:15",
    "TASK ERROR: job errors",
]
MIGRATION = [
    "2026-12-26 21:17:16 checking/canceling old backup job failed - VM 199 qmp command 'query-backup' failed",
    "2026-12-26 21:17:17 found local disk 'local:199/vm-199-disk-0.qcow2' (attached)",
    "2026-12-26 21:17:17 can't migrate local disk 'local:199/vm-199-disk-0.qcow2': can't live migrate attached local",
    "2026-12-26 21:17:17 ERROR: Problem found while scanning volumes - can't migrate VM - check log",
    "TASK ERROR: migration aborted",
]
START = [
    "run_buffer: 571 Script exited with status 2",
    'lxc_init: 845 Failed to run lxc.hook.pre-start for container "121"',
    '__lxc_start: 2039 Failed to initialize container "121"',
    "TASK ERROR: startup for container '121' failed",
]
#: Composed: a job whose archive does not fit.
FULL = [
    "INFO: Starting Backup of VM 120 (lxc)",
    "INFO: zstd: error 70 : Write error : cannot write block : No space left on device",
    f"ERROR: Backup of VM 120 failed - command 'set -o pipefail && tar cpf - {'-X a ' * 70}' failed: exit code 70",
]


def played(kind: str, log: list[str], question: str, guest: str = "121", **more: str) -> Replay:
    task = {"type": kind, "id": guest, "status": "job errors", "starttime": 1799999000, "endtime": 1799999100}
    outputs = {
        "^date": "1800000000 +0000",
        "/cluster/status": '[{"type": "node", "name": "a", "online": 1, "local": 1}]',
        "/cluster/resources": '[{"vmid": 121, "name": "wiki", "type": "lxc", "status": "stopped", "node": "a"}]',
        "tasks --source": json.dumps([task | {"upid": f"UPID:a:1:2:3:{kind}:{guest}:root@pam:"}]),
        "/log --limit": json.dumps([{"t": line} for line in log]),
        "s_client": "",
    }
    return replay(MACHINE, more | outputs, question=question)


@pytest.mark.parametrize(
    ("kind", "log", "question", "reason"),
    [
        ("vzdump", BACKUP, "Why did the backup fail?", "cannot mount subvol snapshots"),
        ("qmigrate", MIGRATION, "The migration fails", "can't migrate local disk"),
        ("vzstart", START, "What is wrong with wiki?", "lxc_init: 845 Failed to run lxc.hook.pre-start"),
    ],
)
def test_the_decisive_line_explains_only_a_question_about_the_task(
    kind: str, log: list[str], question: str, reason: str
) -> None:
    assert f": {reason}" in played(kind, log, question).diagnosis.causes[0].title
    unrelated = played(kind, log, "The application is slow").diagnosis
    assert unrelated.causes == []
    assert any(reason in lead.title for lead in unrelated.leads)


def test_each_failed_guest_of_a_job_is_named() -> None:
    first, second = played("vzdump", FULL + BACKUP, "Backups fail", guest="").rows("failed_task")
    assert first["error"].endswith("No space left on device (command 'tar ...' failed: exit code 70)")
    assert (first["guest"], second["guest"]) == ("120", "121")


def test_a_later_backup_by_a_job_makes_up_for_a_failure() -> None:
    for written, causes in (("1799999500", []), ("1799990000", ["backup-failed"])):
        log = {"^tail.*vzdump": "INFO: Finished Backup of VM 121 (00:00:09)", "^stat.*vzdump": written}
        assert played("vzdump", BACKUP, "Backups fail", **log).causes == causes
