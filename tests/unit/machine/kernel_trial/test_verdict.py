"""A node confirms a kernel under which everything works again, and otherwise returns to the old kernel, once."""

import itertools
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import loader, network, pin, state, trial, uninstall, units
from nanny_ops.machine.kernel_trial.__main__ import main
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.kernel_trial import CONFIRM_SECONDS, KernelPin, KernelTrial
from tests.fakes.trial_node import NEW, NEWER, NEWEST, OLD, TrialNode


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> TrialNode:
    return TrialNode(tmp_path, monkeypatch)


def obstacle(machine: TrialNode, refusal: str = "") -> str:
    begun = trial.begin(machine.node, "r-1", refusal=refusal)
    assert begun is not None
    assert begun.result is not None
    assert (begun.result.state, machine.is_clean, state.read(machine.node)) == ("not_possible", True, None)
    return begun.result.note


def test_a_good_kernel_is_confirmed_and_stays(machine: TrialNode) -> None:
    assert machine.try_kernel() == KernelTrial(state="confirmed", old_kernel=OLD, new_kernel=NEW)
    assert (machine.is_clean, machine.reboots, machine.running) == (True, 0, {100, 101})
    assert machine.node.read(trial.PANIC) == "3\n"
    machine.reboot()
    assert machine.kernel == NEW


@pytest.mark.parametrize(
    ("fault", "missing"),
    [
        ("renamed", ["link on eno1 (the interface is now named eno1np0)", "gateway 192.0.2.1"]),
        ("gateway", ["gateway 192.0.2.1"]),
        ("storage", ["storage nas"]),
        ("quorum", ["membership in the cluster"]),
        ("alone", ["membership in the cluster"]),
        ("guest", ["guest 101"]),
        ("panic", []),
    ],
)
def test_a_bad_kernel_ends_on_the_pinned_old_kernel(machine: TrialNode, fault: str, missing: list[str]) -> None:
    machine.faults[NEW] = {fault}
    result = machine.try_kernel()
    assert result == KernelTrial(state="failed", old_kernel=OLD, new_kernel=NEW, missing=missing, pinned=True)
    assert (machine.is_clean, machine.running) == (True, {100, 101})
    machine.reboot()
    assert machine.booted == [OLD, NEW, OLD, OLD]


def test_what_cannot_be_read_is_missing(machine: TrialNode) -> None:
    machine.faults[NEW] = {"pvesh"}
    result = machine.try_kernel()
    assert (result.state, len(result.missing)) == ("failed", 4)
    assert all("not readable" in item for item in result.missing)


def test_the_same_loss_under_the_old_kernel_is_reported_without_a_pin(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    machine.faults = {OLD: {"storage"}, NEW: {"storage"}}
    machine.reboot()
    assert machine.result == KernelTrial(state="unrelated", old_kernel=OLD, new_kernel=NEW, missing=["storage nas"])
    assert (machine.reboots, machine.is_clean, pin.own(machine.node)) == (1, True, None)


@pytest.mark.parametrize(("fault", "missing"), [("guest", ["guest 101"]), ("panic", [])])
def test_an_unrelated_loss_does_not_excuse_the_kernel(machine: TrialNode, fault: str, missing: list[str]) -> None:
    trial.begin(machine.node, "r-1")
    machine.faults = {OLD: {"storage"}, NEW: {"storage", fault}}
    machine.reboot()
    result = machine.result
    assert (result.state, result.missing, result.note) == ("failed", missing, "Missing now: storage nas.")


def test_an_entry_that_was_not_started_is_reported(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    machine.once = ""
    machine.reboot()
    assert machine.result == KernelTrial(state="not_started", old_kernel=OLD, new_kernel=NEW)
    assert (machine.reboots, machine.is_clean, machine.running) == (0, True, {100, 101})


def test_a_boot_loader_that_repeats_the_trial_causes_no_second_reboot(machine: TrialNode) -> None:
    machine.faults[NEW] = {"storage"}
    trial.begin(machine.node, "r-1")
    machine.power_on()
    machine.run_unit()
    machine.once = NEW
    machine.reboot()
    assert (machine.reboots, machine.result.state, machine.result.pinned) == (1, "failed", True)
    assert machine.result.note == f"The node now runs the kernel {NEW}."


def test_guests_are_started_after_the_boot_has_started_its_own(machine: TrialNode) -> None:
    machine.configs[100]["startup"] = "order=1,up=300"
    machine.guests_wait = CONFIRM_SECONDS + 200
    assert machine.try_kernel().state == "confirmed"
    assert machine.starts == [(101, machine.guests_wait)]


def test_a_guest_that_has_moved_or_was_stopped_is_neither_missed_nor_started(machine: TrialNode) -> None:
    machine.running = {100}
    trial.begin(machine.node, "r-1")
    machine.moved = {100}
    machine.reboot()
    assert (machine.result.state, machine.starts) == ("confirmed", [])


def test_what_did_not_work_before_is_not_missed(machine: TrialNode) -> None:
    machine.faults = {kernel: {"gateway", "storage", "quorum", "alone"} for kernel in (OLD, NEW)}
    assert machine.try_kernel().state == "confirmed"


def test_a_port_is_recognized_by_its_address_or_else_by_its_name() -> None:
    port = network.Port(name="eno1", address="a", master="vmbr0", has_link=True)
    assert network.port_problem(port, [replace(port, name="nic0")]) == ""
    assert network.port_problem(port, [replace(port, address="random")]) == ""
    assert network.port_problem(port, []) == "network interface eno1"
    swapped = [replace(port, address="b"), replace(port, name="eno2", master="vmbr1")]
    assert network.port_problem(port, swapped) == "eno1 as a port of vmbr0 (the interface is now named eno2)"


def test_a_link_local_gateway_names_its_interface(machine: TrialNode) -> None:
    zero, rest = "0" * 32, "00000400 00000001 00000000 00000003"
    routes = [f"{zero} 00 {zero} 00 fe80{'0' * 27}1 {rest} vmbr0", f"{zero} 00 {zero} 00 {zero} {rest} lo"]
    machine.write("proc/net/ipv6_route", "\n".join(routes))
    assert network.gateways(machine.node) == ["192.0.2.1", "fe80::1%vmbr0"]


def test_a_reboot_into_the_running_kernel_is_no_trial(machine: TrialNode) -> None:
    machine.write(pin.PIN, OLD)
    assert trial.begin(machine.node, "r-1") is None
    (machine.root / pin.PIN).unlink()
    (machine.root / f"boot/vmlinuz-{NEW}").rename(machine.root / f"boot/vmlinuz-{NEW}.dpkg-bak")
    assert trial.begin(machine.node, "r-1") is None


def test_each_obstacle_is_named_and_leaves_nothing(machine: TrialNode) -> None:
    assert obstacle(machine, "Forbidden.") == "Forbidden."
    machine.broken = {"pvesh"}
    assert "could not be read" in obstacle(machine)
    machine.broken, machine.configs[101]["startup"] = set(), "up=4000"
    assert "start delays" in obstacle(machine)
    machine.write(pin.PIN, NEW)
    assert "The admin has pinned" in obstacle(machine)


def test_a_failure_to_arm_is_undone(machine: TrialNode, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_arguments: Any) -> None:
        machine.default = OLD
        raise MachineError("The ESP is full.")

    monkeypatch.setattr(loader, "arm", refuse)
    assert obstacle(machine) == "The ESP is full."


def test_a_newer_kernel_gets_one_trial_and_its_confirmation_removes_the_pin(machine: TrialNode) -> None:
    machine.faults[NEW] = {"storage"}
    machine.try_kernel()
    assert trial.begin(machine.node, "r-2") is None
    machine.install(NEWER)
    assert machine.try_kernel() == KernelTrial(state="confirmed", old_kernel=OLD, new_kernel=NEWER)
    assert not list((machine.root / "etc/kernel").iterdir())


@pytest.mark.parametrize("faults", [{NEW: {"storage"}, NEWER: {"storage"}}, {NEW: {"panic"}}])
def test_after_two_failures_or_no_verdict_the_admin_must_unpin(machine: TrialNode, faults: dict[str, set[str]]) -> None:
    machine.faults = faults
    for kernel in faults:
        machine.install(kernel)
        assert machine.try_kernel().state == "failed"
    machine.install(NEWEST)
    assert trial.begin(machine.node, "r-2") is None
    assert "proxmox-boot-tool kernel unpin" in trial.outlook(machine.node).obstacle
    machine.node.output("proxmox-boot-tool", "kernel", "unpin")
    assert (machine.try_kernel().state, machine.kernel) == ("confirmed", NEWEST)


def test_a_downgrade_is_booted_without_a_trial(machine: TrialNode) -> None:
    machine.reboot()
    pin.set(machine.node, KernelPin(kernel=OLD, instead_of=NEW, cause="downgrade", since=""))
    machine.install(NEWER)
    assert f"starts the kernel {OLD}" in obstacle(machine)


def test_a_pin_that_is_the_admins_stays_and_is_reported(machine: TrialNode) -> None:
    machine.faults[NEW] = {"panic"}
    trial.begin(machine.node, "r-1")
    machine.write(pin.PIN, NEW)
    machine.reboot()
    assert (machine.result.state, machine.result.pinned, machine.node.read(pin.PIN)) == ("failed", False, NEW)
    assert (machine.result.note, machine.is_clean) == (f"The admin has pinned the kernel {NEW}.", True)


@pytest.fixture
def unpinned(machine: TrialNode) -> TrialNode:
    """A node whose new kernel has failed, and on which proxmox-boot-tool fails."""
    machine.faults[NEW], machine.broken = {"storage"}, {"proxmox-boot-tool"}
    assert (machine.try_kernel().state, machine.result.pinned) == ("failed", False)
    return machine


def test_without_a_pin_the_old_kernel_stays_the_default_until_a_boot_can_pin_it(unpinned: TrialNode) -> None:
    unpinned.reboot()
    assert unpinned.booted == [OLD, NEW, OLD, OLD]
    assert f"stays the default for now; run 'proxmox-boot-tool kernel pin {OLD} && " in unpinned.result.note
    unpinned.broken = set()
    unpinned.reboot()
    assert (unpinned.kernel, unpinned.is_clean, pin.own(unpinned.node).kernel) == (OLD, True, OLD)


def test_without_a_pin_a_maintenance_and_the_uninstaller_keep_the_old_kernel(
    unpinned: TrialNode,
) -> None:
    assert "could not be pinned" in trial.begin(unpinned.node, "r-2").result.note
    assert uninstall.main(unpinned.node) == uninstall.STILL_ARMED
    unpinned.reboot()
    assert unpinned.kernel == OLD
    unpinned.broken = set()
    assert (trial.begin(unpinned.node, "r-3"), unpinned.is_clean) == (None, True)
    unpinned.reboot()
    assert unpinned.kernel == OLD


def test_a_pin_of_the_admin_ends_the_wait_for_ours(unpinned: TrialNode) -> None:
    unpinned.write(pin.PIN, NEWER)
    unpinned.install(NEWER)
    os.utime(unpinned.root / pin.RECORD, (0, 0))
    assert (uninstall.main(unpinned.node), unpinned.is_clean, unpinned.node.read(pin.PIN)) == (0, True, NEWER)


def test_a_failed_disarming_is_reported_and_repeated_at_the_next_boot(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    machine.broken = {"sync"}
    machine.reboot()
    assert ("could not be removed" in machine.result.note, machine.is_clean) == (True, False)
    machine.broken = set()
    machine.reboot()
    assert machine.is_clean


def test_a_damaged_state_fails_the_unit_of_the_trial_and_the_old_kernel_is_pinned(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    machine.write(state.FILE, "{")
    machine.power_on()
    assert main(["confirm"], machine.node) == 1
    machine.reboot()
    assert (machine.kernel, machine.is_clean) == (OLD, True)
    assert pin.own(machine.node).no_verdict
    machine.reboot()
    assert machine.kernel == OLD


def test_abandoning_a_damaged_trial_pins_the_running_kernel(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    machine.write(state.FILE, "{")
    trial.abandon(machine.node)
    machine.reboot()
    assert (machine.kernel, machine.is_clean, pin.pinned_kernel(machine.node)) == (OLD, True, OLD)


def test_abandoning_leaves_nothing(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    assert [trial.abandon(machine.node), trial.abandon(machine.node)] == [True, False]
    assert (machine.is_clean, state.read(machine.node)) == (True, None)


def test_only_the_unit_of_the_trial_boot_can_reboot_and_it_precedes_all_guests(machine: TrialNode) -> None:
    trial.begin(machine.node, "r-1")
    first, other = (machine.node.read(f"{units.WANTS}/{name}").splitlines() for name in (units.TRIAL, units.RETURN))
    before = "Before=pve-guests.service pve-ha-lrm.service pvedaemon.service"
    assert {before, "FailureAction=reboot", f"ConditionKernelCommandLine={loader.MARKER}"} <= {*first}
    assert f"ConditionKernelCommandLine=!{loader.MARKER}" in other
    assert not [line for line in other if line.startswith(("FailureAction", "Before"))]


class PowerCut(BaseException):
    """Ends whatever runs."""


def cut_at(patch: pytest.MonkeyPatch, number: int) -> None:
    """Cut the power before or after one write of the state or the units, or one change of boot loader or pin."""
    points = itertools.count()

    def interrupted(write: Callable[..., None]) -> Callable[..., None]:
        def call(*arguments: Any) -> None:
            if next(points) == number:
                raise PowerCut
            write(*arguments)
            if next(points) == number:
                raise PowerCut

        return call

    for module, name in ((atomic_file, "replace"), (loader, "arm"), (loader, "disarm"), (pin, "set"), (pin, "remove")):
        patch.setattr(module, name, interrupted(getattr(module, name)))


@pytest.mark.parametrize("fault", ["", "storage", "panic"])
def test_a_power_cut_at_any_write_ends_with_a_result(tmp_path: Path, fault: str) -> None:
    for number in itertools.count():
        with pytest.MonkeyPatch.context() as patch:
            machine = TrialNode(tmp_path / str(number), patch)
            machine.faults[NEW] = {fault}
            cut_at(patch, number)
            try:
                machine.try_kernel()
            except PowerCut:
                was_armed = bool(machine.default) or len(machine.booted) > 1
                machine.reboot()
            else:
                break
            assert (machine.default, machine.once) == ("", ""), number
            assert machine.reboots <= 1, number
            if was_armed:
                assert machine.is_clean, number
                assert machine.result.state in (("failed",) if fault else ("confirmed", "failed")), number
                assert machine.result.pinned == (machine.result.state == "failed"), number
    assert number >= 16
