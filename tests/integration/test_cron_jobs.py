"""The jobs of cron and at that a reboot waits for, with real processes."""

import shutil
import subprocess
import time
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import shell

SCRIPT = (shell.FOLDER / "cron_jobs.sh").read_text()


def jobs_under(tmp_path: Path, scheduler: str, before: str = ":") -> list[str]:
    """Run a job below a process with that name, in namespaces of their own, and return what the script finds."""
    shutil.copy("/bin/sh", tmp_path / scheduler)
    shutil.copy("/bin/sleep", tmp_path / "dump-shop")
    job = f"{tmp_path}/{scheduler} -c '/bin/sh -c \"{tmp_path}/dump-shop 30 0.123; :\"; :' >/dev/null &"
    wait = "until grep -qs '(dump-shop)' /proc/[0-9]*/stat; do sleep 0.05; done"
    line = f'mount -t tmpfs none /run; {before}; {job} {wait}; {SCRIPT}\ncron_jobs "$(date +%s)"'
    argv = ["unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "sh", "-c", line]
    return subprocess.run(argv, capture_output=True, text=True, check=True, timeout=60).stdout.splitlines()


@pytest.mark.parametrize("scheduler", ["cron", "crond", "anacron", "atd"])
def test_a_job_is_named_without_its_arguments(tmp_path: Path, scheduler: str) -> None:
    assert jobs_under(tmp_path, scheduler) == ["cron_job\tdump-shop"]


def test_the_child_of_another_program_is_no_job(tmp_path: Path) -> None:
    assert jobs_under(tmp_path, "sshd") == []


def test_only_a_program_that_began_with_the_boot_is_a_daemon(tmp_path: Path) -> None:
    assert jobs_under(tmp_path, "cron", "touch /run/crond.reboot") == []
    assert jobs_under(tmp_path, "cron", f"touch -d @{int(time.time()) - 30} /run/crond.reboot") == [
        "cron_job\tdump-shop"
    ]
