"""Arming, disarming and our pin, with a power cut after each write."""

import errno
import itertools
import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import conditions, loader, pin, state, trial, units
from nanny_ops.machine.kernel_trial.verdict import Verdict
from nanny_ops.protocol.agents.kernels import UNPIN
from nanny_ops.protocol.kernel_trial import KernelPin
from tests.fakes.boot_node import GUEST_ESP, LAYOUTS, NEW, NEWER, OLD, PROTECTED, BootNode

TRIAL = f"trial of {NEW}"
PIN = KernelPin(kernel=OLD, instead_of=NEW, cause="trial", since="2027-01-04T03:00:00+00:00", failed_trials=1)
every_layout = pytest.mark.parametrize(("layout", "count"), LAYOUTS)
Step = Callable[[BootNode], object]
Cuts = Callable[..., Iterator[BootNode]]


class PowerCut(BaseException):
    """No handler of errors runs after a power cut."""


@pytest.fixture(autouse=True)
def no_waiting_for_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "fsync", lambda _: None)


@pytest.fixture
def machine(tmp_path: Path, layout: str, count: int) -> BootNode:
    return BootNode(tmp_path / "node", layout, count)


@pytest.fixture
def cuts(tmp_path: Path, layout: str, count: int) -> Cuts:
    """Return a function that yields a new node for each write of an action, interrupted after that write."""

    def each(prepare: Step, action: Step, error: BaseException | None = None) -> Iterator[BootNode]:
        for writes in itertools.count(1):
            machine = BootNode(tmp_path / str(writes), layout, count)
            prepare(machine)
            if not interrupt(machine, action, writes, error or PowerCut()):
                assert writes > 2
                return
            yield machine

    return each


def interrupt(machine: BootNode, action: Step, writes: int, error: BaseException) -> bool:
    """Raise an error at the given sync of a file or a directory, or at the given write of a program."""
    counter = itertools.count(1)

    def after_write(*_: object) -> None:
        if next(counter) == writes:
            raise error

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", after_write)
        patch.setattr(machine, "after_write", after_write)
        try:
            action(machine)
        except (PowerCut, MachineError):
            return True
    assert next(counter) <= writes
    return False


def arm(machine: BootNode) -> None:
    loader.arm(machine.node, OLD, NEW)


def disarm(machine: BootNode) -> None:
    loader.disarm(machine.node)


def boots(machine: BootNode) -> set[str]:
    return {machine.boots(uuid) for uuid in machine.uuids}


@every_layout
def test_the_new_kernel_is_started_once_through_any_esp(machine: BootNode) -> None:
    before = machine.files()
    arm(machine)
    assert boots(machine) == {TRIAL}
    assert before.items() <= machine.files().items()
    assert not loader.was_started(machine.node)
    assert not loader.is_trial_boot(machine.node)
    machine.boots(machine.uuids[-1], consume=True)
    assert boots(machine) == {OLD}
    assert loader.was_started(machine.node)
    assert loader.is_trial_boot(machine.node)
    disarm(machine)
    assert machine.files() == before
    assert not any(GUEST_ESP in word for argv in machine.commands for word in argv)
    assert not list(machine.root.glob("run/*"))


@every_layout
def test_a_power_cut_while_arming_leaves_a_node_that_boots(machine: BootNode, cuts: Cuts) -> None:
    before, seen = machine.files(), []
    for cut in cuts(lambda _: None, arm):
        seen.append(boots(cut))
        assert before.items() <= cut.files().items()
        assert not loader.was_started(cut.node)
        if TRIAL in boots(cut):
            cut.boots(cut.uuids[0], consume=True)
            assert boots(cut) == {OLD}
        disarm(cut)
        assert cut.files() == before
    # Until the old kernel is the default, the node starts what it would have started without a trial.
    stages = [stage for stage, _ in itertools.groupby(seen) if stage != {NEW, OLD}]
    assert stages == [{NEW}, {OLD}, {TRIAL}]


@every_layout
def test_arming_can_be_repeated_after_a_power_cut(cuts: Cuts) -> None:
    for cut in cuts(lambda _: None, arm):
        arm(cut)
        assert boots(cut) == {TRIAL}


@every_layout
@pytest.mark.parametrize("was_tried", [False, True])
def test_a_power_cut_while_disarming_leaves_a_node_that_boots(machine: BootNode, cuts: Cuts, was_tried: bool) -> None:
    def prepare(other: BootNode) -> None:
        arm(other)
        other.boots(other.uuids[0], consume=was_tried)

    before = machine.files()
    for cut in cuts(prepare, disarm):
        assert before.items() <= cut.files().items()
        assert was_tried or not loader.was_started(cut.node)
        if TRIAL in boots(cut):
            assert not was_tried
            cut.boots(cut.uuids[0], consume=True)
            assert boots(cut) == {OLD}
        disarm(cut)
        assert cut.files() == before


@every_layout
def test_a_full_esp_leaves_nothing_armed(machine: BootNode, cuts: Cuts) -> None:
    before = machine.files()
    for cut in cuts(lambda _: None, arm, OSError(errno.ENOSPC, "No space left on device")):
        assert cut.files() == before


@every_layout
def test_a_kernel_that_is_installed_while_armed_changes_nothing(machine: BootNode) -> None:
    arm(machine)
    machine.install(NEWER)
    assert machine.boots(machine.uuids[0], consume=True) == TRIAL
    assert boots(machine) == {OLD}


@every_layout
def test_a_newer_kernel_is_tried_while_our_pin_stays(machine: BootNode) -> None:
    pin.set(machine.node, PIN)
    machine.install(NEWER)
    loader.arm(machine.node, OLD, NEWER)
    assert machine.boots(machine.uuids[0], consume=True) == f"trial of {NEWER}"
    assert boots(machine) == {OLD}
    assert pin.own(machine.node) == PIN
    pin.remove(machine.node)
    disarm(machine)
    assert boots(machine) == {NEWER}
    assert pin.own(machine.node) is None


@every_layout
def test_pinning_after_a_failed_trial_never_starts_the_new_kernel_again(cuts: Cuts) -> None:
    def fail(machine: BootNode) -> None:
        arm(machine)
        machine.boots(machine.uuids[0], consume=True)

    def go_back(machine: BootNode) -> None:
        pin.set(machine.node, PIN)
        disarm(machine)

    for cut in cuts(fail, go_back):
        assert boots(cut) == {OLD}
        go_back(cut)
        assert boots(cut) == {OLD}
        assert pin.own(cut.node) == PIN


@every_layout
def test_removing_our_pin_can_be_repeated_after_a_power_cut(machine: BootNode, cuts: Cuts) -> None:
    for cut in cuts(lambda other: pin.set(other.node, PIN), lambda other: pin.remove(other.node)):
        pin.remove(cut.node)
        assert cut.files() == machine.files()


@pytest.mark.parametrize(("layout", "count"), [("tool-systemd-boot", 1)])
def test_our_pin_stays_ours_while_it_moves_to_another_kernel(cuts: Cuts) -> None:
    moved = replace(PIN, kernel=NEW)
    for cut in cuts(lambda other: pin.set(other.node, PIN), lambda other: pin.set(other.node, moved)):
        assert pin.own(cut.node) is not None


@pytest.mark.parametrize(("kernel", "seconds_later"), [(NEW, 0), (OLD, 3600)])
def test_a_pin_that_the_admin_has_set_since_is_left_alone(tmp_path: Path, kernel: str, seconds_later: int) -> None:
    machine = BootNode(tmp_path, "grub-mounted")
    pin.set(machine.node, PIN)
    assert (tmp_path / pin.RECORD).stat().st_mode & 0o777 == 0o644
    machine.run(["proxmox-boot-tool", "kernel", "pin", kernel])
    os.utime(tmp_path / pin.PIN, (0, (tmp_path / pin.RECORD).stat().st_mtime + seconds_later))
    assert pin.own(machine.node) is None
    with pytest.raises(MachineError, match="The admin has pinned"):
        pin.set(machine.node, PIN)
    pin.remove(machine.node)
    assert boots(machine) == {kernel}
    assert (tmp_path / pin.PIN).exists()
    assert not (tmp_path / pin.RECORD).exists()


def test_removing_our_pin_keeps_the_admins_pin_for_the_next_boot(tmp_path: Path) -> None:
    machine = BootNode(tmp_path, "grub-mounted")
    pin.set(machine.node, PIN)
    machine.write(pin.NEXT_BOOT_PIN, NEW)
    with pytest.raises(MachineError, match="for the next boot"):
        pin.remove(machine.node)
    assert (tmp_path / pin.NEXT_BOOT_PIN).exists()


@pytest.mark.parametrize("record", ["", "{", "[]", "7", '"kernel"', "{}", f'{{"kernel": "{OLD}"}}'])
def test_a_damaged_record_makes_no_pin_ours(tmp_path: Path, record: str) -> None:
    machine = BootNode(tmp_path, "grub-mounted")
    machine.write(pin.PIN, OLD)
    machine.write(pin.RECORD, record)
    assert pin.own(machine.node) is None


@pytest.mark.parametrize("layout", ["tool-grub-uefi", "tool-systemd-boot"])
def test_a_pin_that_has_not_reached_an_esp_is_an_error(tmp_path: Path, layout: str) -> None:
    machine = BootNode(tmp_path, layout, 2)
    machine.failing = {f"refresh {machine.uuids[1]}"}
    with pytest.raises(MachineError, match=f"the default in the ESP {machine.uuids[1]} is the newest kernel"):
        pin.set(machine.node, PIN)


@pytest.mark.parametrize("layout", ["tool-grub-uefi", "tool-systemd-boot"])
def test_a_broken_esp_is_reported_after_the_other_one_is_disarmed(tmp_path: Path, layout: str) -> None:
    machine = BootNode(tmp_path, layout, 2)
    arm(machine)
    machine.failing = {machine.uuids[0]}
    with pytest.raises(MachineError, match="Input/output error"):
        loader.was_started(machine.node)
    with pytest.raises(MachineError, match="Input/output error"):
        disarm(machine)
    assert machine.boots(machine.uuids[1]) == NEW


@every_layout
def test_apt_keeps_the_pinned_kernel(machine: BootNode) -> None:
    machine.install(NEWER)
    assert OLD not in machine.node.read(PROTECTED)
    pin.set(machine.node, PIN)
    assert OLD in machine.node.read(PROTECTED)


@every_layout
def test_the_advice_removes_the_pin_from_the_boot_loader(machine: BootNode) -> None:
    pin.set(machine.node, PIN)
    for command in UNPIN.split(" && "):
        machine.run(command.split())
    assert (boots(machine), conditions.obstacle(machine.node)) == ({NEW}, "")


@pytest.mark.parametrize("layout", ["tool-grub-bios", "tool-systemd-boot"])
def test_a_pin_that_was_removed_without_a_refresh_is_named(tmp_path: Path, layout: str) -> None:
    machine = BootNode(tmp_path, layout)
    pin.set(machine.node, PIN)
    machine.run(["proxmox-boot-tool", "kernel", "unpin"])
    assert boots(machine) == {OLD}
    assert conditions.obstacle(machine.node).endswith("removed kernel pin. Run 'proxmox-boot-tool refresh'.")


def finish_failed_trial(machine: BootNode) -> state.TrialRecord:
    """Run the unit of the boot after a trial that has failed, in which the disks have other names."""
    arm(machine)
    units.install(machine.node, 60)
    machine.boots(machine.uuids[0], consume=True)
    machine.boots(machine.uuids[0], consume=True)
    machine.root_id = "/dev/sdb3_/dev/sdc3"
    machine.write("proc/sys/kernel/osrelease", OLD)
    machine.write("proc/sys/kernel/random/boot_id", "boot-3")
    record = state.TrialRecord(job_id="r", phase="decided", old_kernel=OLD, new_kernel=NEW, armed_in="boot-1")
    state.write(machine.node, record, result=record.ended("failed"))
    Verdict(machine.node).reach()
    return state.read(machine.node)


@every_layout
def test_the_old_kernel_is_pinned_after_the_disks_have_changed_their_names(machine: BootNode) -> None:
    assert finish_failed_trial(machine).result.pinned
    assert (boots(machine), units.exist(machine.node)) == ({OLD}, False)


@pytest.mark.parametrize(
    ("layout", "count", "failing"),
    [
        *((*one, "pin") for one in LAYOUTS),
        ("tool-grub-uefi", 2, "update-grub"),
        ("tool-systemd-boot", 2, "refresh AB12-0001"),
    ],
)
def test_the_old_kernel_stays_the_default_if_it_cannot_be_pinned(machine: BootNode, failing: str) -> None:
    machine.failing = {failing}
    assert not finish_failed_trial(machine).result.pinned
    assert boots(machine) == {OLD}
    machine.failing = set()
    trial.abandon(machine.node)
    assert (boots(machine), pin.own(machine.node).kernel) == ({OLD}, OLD)
    assert not [name for name in machine.files() if "custom.cfg" in name or "LoaderEntry" in name]


def test_grub_is_disarmed_even_if_the_esp_cannot_be_found(tmp_path: Path) -> None:
    machine = BootNode(tmp_path, "grub-unmounted")
    arm(machine)
    machine.missing = {"lsblk"}
    with pytest.raises(MachineError, match="lsblk"):
        disarm(machine)
    assert boots(machine) == {NEW}


def test_disarming_keeps_what_the_admin_has_added_since(tmp_path: Path) -> None:
    grub, other = BootNode(tmp_path / "grub", "grub-mounted"), BootNode(tmp_path / "other", "tool-systemd-boot")
    arm(grub)
    arm(other)
    grub.write("boot/grub/custom.cfg", grub.node.read("boot/grub/custom.cfg") + "set timeout=9\n")
    other.set_variable("LoaderEntryDefault", f"proxmox-{OLD}.conf")
    for machine in (grub, other, grub, other):
        disarm(machine)
    assert grub.node.read("boot/grub/custom.cfg") == "set timeout=9\n"
    assert other.variable("LoaderEntryDefault") == f"proxmox-{OLD}.conf"


def test_firmware_that_drops_a_variable_allows_no_trial(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = BootNode(tmp_path, "tool-systemd-boot")
    before = machine.files()
    monkeypatch.setattr(machine, "set_variable", lambda *_: None)
    with pytest.raises(MachineError, match="The firmware did not store"):
        arm(machine)
    assert machine.files() == before


@every_layout
def test_an_armed_trial_is_no_obstacle_and_the_check_only_reads(machine: BootNode) -> None:
    arm(machine)
    before, machine.commands = machine.files(), []
    assert conditions.obstacle(machine.node, (OLD, NEW)) == ""
    assert machine.files() == before
    assert all("ro" in argv for argv in machine.commands if argv[0] == "mount")
