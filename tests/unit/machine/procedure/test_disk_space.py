"""What is found of a target's room before anything is touched: blocks, inodes, and what cannot be written."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import disk_space
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import Lxc
from nanny_ops.protocol.operation import Outcome
from tests.support.processes import TIME_LIMIT
from tests.unit.machine.procedure.stage import Play, ended

pytestmark = pytest.mark.safeguard

BLOCKS = "Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/a 8154588 2100000 5618776 28% /\n"
INODES = "Filesystem Inodes IUsed IFree IUse% Mounted on\n/dev/a 524288 100000 424288 20% /\n"
MOUNTS = "/dev/a / ext4 rw,relatime 0 0\n"


def look(folder: Path, blocks: str = "", inodes: str = "", mounts: str = "", remount: str = "") -> str:
    play = Play(folder)
    text = f"{BLOCKS}{blocks}== inodes\n{INODES}{inodes}== mounts\n{MOUNTS}{mounts}== remount\n{remount}"
    play.target.one = lambda argv: ended(0, text.encode())  # type: ignore[method-assign]
    return disk_space.check_space(play.context())


@pytest.mark.parametrize(
    ("found", "says"),
    [
        ({"inodes": "/dev/v 65536 65533 3 100% /var\n"}, "/var has 3 inodes left"),
        ({"blocks": "/dev/v 999999 9 102400 99% /var\n"}, "/var has 100 MiB left, but 200 MiB are required"),
        ({"blocks": "/dev/v 999999 9 -5120 100% /var\n"}, "/var has 0 MiB left"),
        (
            {"blocks": "/dev/b 481642 470000 2100 100% /boot\n"},
            "/boot has 2 MiB left, but 16 MiB are required; old kernels",
        ),
        ({"blocks": "/dev/e 101100 100000 1100 99% /boot/efi\n"}, "/boot/efi has 1 MiB left"),
        (
            {"blocks": "/dev/u 9999999 9 9999990 1% /usr\n", "mounts": "/dev/u /usr ext4 ro 0 0\n"},
            "/usr is mounted read-only",
        ),
        ({"mounts": "/dev/a / ext4 ro,relatime 0 0\n"}, "/ is mounted read-only"),
    ],
)
def test_low_space_or_inodes_fail_the_job_before_any_change(tmp_path: Path, found: dict[str, str], says: str) -> None:
    with pytest.raises(StepFailed) as caught:
        look(tmp_path, **found)
    assert caught.value.problem.outcome is Outcome.DISK_FULL
    assert says in caught.value.problem.reason
    assert "nothing was changed" in caught.value.problem.reason


@pytest.mark.parametrize(
    "found",
    [
        {"inodes": "/dev/b 0 0 0 - /var\n"},  # btrfs counts none
        {"blocks": "/dev/b 481642 400000 60000 87% /boot\n/dev/e 101100 31100 70000 31% /boot/efi\n"},
        {"inodes": "/dev/b 200 100 100 50% /boot\n/dev/e 0 0 0 - /boot/efi\n"},
        {"blocks": "/dev/b 481642 9 400000 1% /boot\n", "mounts": "/dev/b /boot ext4 ro 0 0\n"},  # matters to kernels
        {"mounts": "/dev/u / ext4 ro 0 0\n", "remount": "/etc/apt/apt.conf.d/90-remount\n"},
        {"mounts": "/dev/u / ext4 ro 0 0\n/dev/u / ext4 rw 0 0\n"},
    ],
    ids=["no inodes", "small boot", "few inodes for the boot", "read-only boot", "remounted by a hook", "mounted over"],
)
def test_space_check_passes_when_there_is_enough_space(tmp_path: Path, found: dict[str, str]) -> None:
    assert look(tmp_path, **found) == "5487 MiB are free on /."


def test_a_container_is_not_asked_for_the_boot_of_its_host(tmp_path: Path) -> None:
    asked: list[str] = []

    def pct(argv: Sequence[str], **_options: object) -> ProcessResult:
        asked.extend(argv)
        return ended(0, f"{BLOCKS}== inodes\n{INODES}".encode())

    context = Play(tmp_path).context()
    context.target = Lxc(101, {}, pct)
    assert "free on /" in disk_space.check_space(context)
    assert (asked[-3:], asked.count("exec")) == (["/", "/usr", "/var"], 1)


def test_space_check_uses_one_real_shell_call(tmp_path: Path) -> None:
    play = Play(tmp_path)
    calls: list[Sequence[str]] = []

    def here(argv: Sequence[str]) -> ProcessResult:
        calls.append(argv)
        return run(argv, timeout=TIME_LIMIT)

    play.target.one = here  # type: ignore[method-assign]
    with suppress(StepFailed):  # the machine of the test may have little room
        assert "MiB are free on" in disk_space.check_space(play.context())
    assert len(calls) == 1


def test_space_check_fails_on_a_frozen_target_and_skips_without_df(tmp_path: Path) -> None:
    play = Play(tmp_path)
    play.target.one = lambda argv: ended(None, timed_out=True)  # type: ignore[method-assign]
    with pytest.raises(StepFailed, match="no program responds") as caught:
        disk_space.check_space(play.context())
    assert caught.value.problem.outcome is Outcome.TARGET_STOPPED
    play.target.one = lambda argv: ended(127, b"")  # type: ignore[method-assign]
    with pytest.raises(Skip, match="is unknown"):
        disk_space.check_space(play.context())


@pytest.mark.parametrize(("unit", "least"), [("blocks", disk_space.MIN_MIB * 1024), ("inodes", disk_space.MIN_INODES)])
def test_the_least_room_is_enough_and_less_is_not(tmp_path: Path, unit: str, least: int) -> None:
    look(tmp_path / "enough", **{unit: f"/dev/v 999999 9 {least} 99% /var\n"}, mounts="cut off\n")
    with pytest.raises(StepFailed, match="/var has") as caught:
        look(tmp_path / "less", **{unit: f"/dev/v 999999 9 {least - 1} 99% /var\n"})
    assert "kernels" not in caught.value.problem.reason


def test_saved_packages_count_as_free_only_on_their_own_file_system(tmp_path: Path) -> None:
    var, usr = "/dev/v 999999 9 102400 99% /var\n", "/dev/u 999999 9 102400 99% /usr\n"
    saved = f"== saved\n150000\t{disk_space.SAVED_PACKAGES}\n{BLOCKS.splitlines()[0]}\n{var}"
    assert look(tmp_path, blocks=var, remount=saved) == "100 MiB are free on /var."
    (tmp_path / "other").mkdir()
    with pytest.raises(StepFailed, match="/usr has 100 MiB left"):
        look(tmp_path / "other", blocks=var + usr, remount=saved)


@pytest.mark.parametrize(("kib", "place"), [("many", "/"), ("1", "/saved")])
def test_saved_packages_of_unknown_size_or_on_their_own_full_disk_stop_no_patch(
    tmp_path: Path, kib: str, place: str
) -> None:
    saved = f"== saved\n{kib}\t{disk_space.SAVED_PACKAGES}\n{BLOCKS.splitlines()[0]}\n/dev/s 999 9 0 100% {place}\n"
    assert look(tmp_path, remount=saved) == "5487 MiB are free on /."
