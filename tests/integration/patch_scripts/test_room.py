"""Room is measured against what a plan needs, before anything is fetched."""

import json
from pathlib import Path

import pytest

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import disk_space
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.script_run import evaluate
from nanny_ops.patch_scripts.assembled import FOLDER
from nanny_ops.protocol.operation import Outcome
from tests.support.processes import TIME_LIMIT
from tests.support.shells import path_for

#: KiB or inodes that are free, by folder and option.
DF = """#!/bin/sh
echo 'Filesystem Blocks Used Available Capacity Mounted'
file="$FREE/$(echo "$3$2" | sed "s|^$NANNY_ROOT||" | tr / _)"
[ -e "$file" ] && cat "$file" || echo '/dev/a 9999999 9 9999990 1% /'
"""
PLAN = {
    "curl": "curl\t1.0\t1.1\t\t\t512000\n",
    "kernel": "linux-image-6.1.0-50-amd64\t\t6.1.162-1\t\t\t70000000\n",
    "udev": "udev\t252.38\t252.39\t\t\t1000000\n",
    "headers": "linux-headers-6.1.0-50-amd64\t\t6.1.162-1\t\t\t1500000\n",
    "firmware": "linux-firmware\t20240318-1\t20240318-2\t\t\t600000000\n",
    "loader": "grub-efi-amd64\t2.06-13\t2.06-14\t\t\t50000\n",
}


@pytest.fixture
def machine(tmp_path: Path) -> Path:
    for folder in ("bin", "free", "root/boot/efi", "root/proc/self", "root/run/systemd"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "bin/df").write_text(DF)
    (tmp_path / "bin/df").chmod(0o755)
    (tmp_path / "root/proc/self/mounts").write_text("/dev/a / ext4 rw 0 0\n")
    for name, mib in (("vmlinuz-6.1.0-49-amd64", 8), ("initrd.img-6.1.0-49-amd64", 40)):
        with (tmp_path / "root/boot" / name).open("wb") as file:
            file.truncate(mib * 1024 * 1024)
    return tmp_path


def check(
    machine: Path, *plan: str, shell: tuple[str, ...] = ("dash",), dry_run: bool = False, work: str = ""
) -> ProcessResult:
    (machine / "plan").write_text("".join(PLAN[one] for one in plan))
    text = '. "$0/common.sh"; . "$0/room.sh"; self=apt.sh dry_run=$2 work=$3; trap - EXIT; check_room "$1"; echo "[]"'
    words = [str(FOLDER), str(machine / "plan"), str(dry_run).lower(), work]
    environment = {
        "PATH": f"{machine}/bin:{path_for(shell)}",
        "NANNY_ROOT": f"{machine}/root",
        "FREE": f"{machine}/free",
    }
    return run([*shell, "-c", text, *words], timeout=TIME_LIMIT, env=environment)


def test_space_check_runs_under_bash_and_gawk(machine: Path) -> None:
    assert check(machine, "curl", "kernel", shell=("bash",)).exit_code == 0


def test_space_check_runs_under_busybox(machine: Path) -> None:
    (machine / "free/_var_cache-k").write_text("/dev/v 9 9 0 100% /var\n")  # which it does not ask
    assert check(machine, "curl", shell=("busybox", "ash")).exit_code == 0


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_full_boot_stops_a_kernel_and_nothing_else(machine: Path, shell: str) -> None:
    (machine / "free/_boot-k").write_text("/dev/b 481642 400000 61440 87% /boot\n")
    assert check(machine, "curl", shell=(shell,)).exit_code == 0
    done = check(machine, "curl", "kernel", shell=(shell,))
    assert (done.exit_code, json.loads(done.stdout.splitlines()[-1]), note.read(done.stdout).ended) == (
        7,
        [],
        "disk_full",
    )
    assert (
        b"/boot has 60 MiB left, but 88 MiB are required for a new kernel and its initramfs. Nothing was changed."
        in done.stderr
    )
    outcome, reason = evaluate(done, 60, False, lambda: None)
    assert outcome == Outcome.DISK_FULL
    assert "/boot has 60 MiB" in reason


def test_dry_run_warns_of_insufficient_space(machine: Path) -> None:
    (machine / "free/_boot-k").write_text("/dev/b 481642 400000 61440 87% /boot\n")
    done = check(machine, "kernel", dry_run=True)
    assert done.exit_code == 0
    assert "/boot has 60 MiB left" in note.read(done.stdout).notes[0]


def test_boot_space_is_not_checked_in_a_container(machine: Path) -> None:
    (machine / "free/_boot-k").write_text("/dev/b 481642 400000 100 99% /boot\n")
    (machine / "root/run/systemd/container").write_text("lxc\n")
    assert check(machine, "kernel").exit_code == 0


def test_initramfs_rebuild_needs_boot_space_without_a_new_kernel(machine: Path) -> None:
    (machine / "free/_boot-k").write_text("/dev/b 481642 400000 30720 92% /boot\n")
    done = check(machine, "udev")
    assert done.exit_code == 7, done.stderr
    assert b"/boot has 30 MiB left, but 40 MiB are required for a new initramfs" in done.stderr, done.stderr


@pytest.mark.parametrize(
    ("plan", "file", "free", "says"),
    [
        (
            "kernel",
            "_var_cache-k",
            "/dev/v 999999 9 61440 9% /var",
            "/var has 60 MiB left, but 67 MiB are required for the downloads",
        ),
        (
            "kernel",
            "_usr-k",
            "/dev/u 999999 9 204800 9% /usr",
            "/usr has 200 MiB left, but 268 MiB are required for the new files",
        ),
        ("headers", "_usr-i", "/dev/u 65536 50000 15536 9% /usr", "/usr has 15536 inodes left"),
        (
            "loader",
            "_boot_efi-k",
            "/dev/e 9999 9 2048 9% /boot/efi",
            "/boot/efi has 2 MiB left, but 10 MiB are required for a new boot loader",
        ),
    ],
)
def test_space_check_measures_the_filesystem_that_receives_the_files(
    machine: Path, plan: str, file: str, free: str, says: str
) -> None:
    (machine / "free" / file).write_text(f"{free}\n")
    done = check(machine, plan)
    assert done.exit_code == 7, done.stderr
    assert says in done.stderr.decode(), done.stderr
    assert check(machine, "curl").exit_code == 0


def test_a_storage_with_less_room_than_the_guest_sees_stops_a_large_plan_once(machine: Path) -> None:
    told = machine / "root" / disk_space.STORAGE_FREE.lstrip("/")
    told.parent.mkdir(exist_ok=True)
    told.write_text(f"{1100 * 1024}\n")
    assert check(machine, "curl").exit_code == 0
    told.write_text(f"{1100 * 1024}\n")
    done = check(machine, "firmware")
    assert done.exit_code == 7
    assert b"storage has 1100 MiB left" in done.stderr
    assert check(machine, "firmware").exit_code == 0


def test_firmware_grows_less_than_other_packages(machine: Path) -> None:
    (machine / "free/_usr-k").write_text("/dev/u 9999999 9 2000000 80% /\n")
    assert check(machine, "firmware").exit_code == 0
    (machine / "free/_usr-k").write_text("/dev/u 9999999 9 1000000 90% /\n")
    assert check(machine, "firmware").exit_code == 7


def test_space_check_prefers_the_indexed_size_to_an_estimate(machine: Path) -> None:
    (machine / "free/_usr-k").write_text("/dev/u 999999 9 204800 80% /usr\n")
    assert check(machine, "kernel").exit_code == 7
    (machine / "unpacked").write_text("linux-image-6.1.0-50-amd64\t110000\n")
    assert check(machine, "kernel", work=str(machine)).exit_code == 0


def test_a_read_only_boot_stops_a_kernel_unless_a_hook_mounts_it_anew(machine: Path) -> None:
    (machine / "free/_boot-k").write_text("/dev/b 481642 9 400000 9% /boot\n")
    (machine / "root/proc/self/mounts").write_text("/dev/a / ext4 rw 0 0\n/dev/b /boot ext4 ro,relatime 0 0\n")
    done = check(machine, "kernel")
    assert done.exit_code == 7
    assert b"/boot is mounted read-only" in done.stderr
    assert check(machine, "curl").exit_code == 0
    (machine / "root/etc/apt").mkdir(parents=True)
    (machine / "root/etc/apt/apt.conf").write_text('DPkg::Pre-Invoke { "mount -o remount,rw /boot"; };\n')
    assert check(machine, "kernel").exit_code == 0
