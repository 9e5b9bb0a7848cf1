"""A node that boots kernels with chosen faults, for the decisions of a kernel trial.

Its boot loader is three variables in place of ``kernel_trial.loader``, which has tests of its own.
"""

import json
import shutil
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.kernel_trial import conditions, esp, loader, menus, pin, state, trial, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.kernel_trial.verdict import Verdict
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.kernel_trial import KernelTrial

OLD, NEW, NEWER, NEWEST = "6.8.12-9-pve", "6.14.8-2-pve", "6.14.11-1-pve", "6.17.2-1-pve"
ROUTES = "Iface Destination Gateway Flags RefCnt Use Metric Mask\nvmbr0 00000000 010200C0 3 0 0 0 00000000\n"


class TrialNode:
    """A member of a cluster with the container 100, which has ``onboot``, and the VM 101, which has not."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root, self.node = root, Node(root, self.run)
        #: The faults of each kernel: panic, renamed, gateway, storage, quorum, alone, guest, pvesh.
        self.faults: dict[str, set[str]] = {}
        self.configs: dict[int, dict[str, Any]] = {100: {"onboot": 1}, 101: {}}
        self.moved: set[int] = set()
        #: Programs or subcommands that fail, and the seconds of each boot for which pve-guests is still at work.
        self.broken: set[str] = set()
        self.guests_wait = 0.0
        self.default, self.once, self.used = "", "", False
        self.seconds, self.reboots, self.wants_reboot = 0.0, 0, False
        self.booted: list[str] = []
        self.starts: list[tuple[int, float]] = []
        self.pace = Pace(sleep=self._sleep, tick=lambda: self.seconds)
        monkeypatch.setattr(loader, "arm", self._arm)
        monkeypatch.setattr(loader, "disarm", self._disarm)
        monkeypatch.setattr(loader, "keep_old_kernel", lambda *_: setattr(self, "once", ""))
        monkeypatch.setattr(loader, "was_started", lambda _node: self.used)
        monkeypatch.setattr(conditions, "obstacle", pin.obstacle)
        monkeypatch.setattr(esp, "open_all", lambda _node: nullcontext([]))
        monkeypatch.setattr(menus, "find", lambda *_: [])
        (root / "etc").mkdir(parents=True)
        self.install(OLD)
        self.power_on()
        self.running = {100, 101}
        self.install(NEW)

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def install(self, kernel: str) -> None:
        self.write(f"boot/vmlinuz-{kernel}", "image")

    @property
    def kernel(self) -> str:
        return self.booted[-1]

    @property
    def result(self) -> KernelTrial:
        stored = state.read(self.node)
        assert stored is not None
        assert (stored.phase, bool(stored.result)) == ("done", True)
        return stored.result  # type: ignore[return-value]

    @property
    def is_clean(self) -> bool:
        return not (self.default or self.once or list((self.root / units.FOLDER).rglob("nanny-*")))

    def has(self, fault: str) -> bool:
        return fault in self.faults.get(self.kernel, ())

    def power_on(self) -> None:
        """Start the kernel that the boot loader chooses, up to the services; a panic starts the next."""
        is_trial, pinned = bool(self.once), self.node.read(pin.PIN).strip()
        self.booted.append(self.once or self.default or pinned or newest_of(self.root))
        self.once, self.used, self.wants_reboot, self.seconds = "", self.used or is_trial, False, 0.0
        if is_trial and self.has("panic"):
            self.power_on()
            return
        self.write("proc/sys/kernel/osrelease", f"{self.kernel}\n")
        self.write("proc/sys/kernel/random/boot_id", f"boot-{len(self.booted)}\n")
        self.write(trial.PANIC, "10\n" if is_trial else "3\n")
        self.write("proc/cmdline", f"ro {loader.MARKER if is_trial else ''}\n")
        self.write("proc/net/route", ROUTES)
        shutil.rmtree(self.root / "sys", ignore_errors=True)
        self.card("eno1np0" if self.has("renamed") else "eno1", "02:00:00:00:00:01", is_up=not self.has("renamed"))
        self.card("eno2", "02:00:00:00:00:02", is_up=False)
        self.running = {100} - self.moved

    def card(self, name: str, address: str, *, is_up: bool) -> None:
        folder = f"sys/class/net/{name}"
        self.write(f"{folder}/device/vendor", "0x8086\n")
        self.write(f"{folder}/address", f"{address}\n")
        self.write(f"{folder}/flags", "0x1003\n" if is_up else "0x1002\n")
        if is_up:  # otherwise the kernel refuses to read the carrier
            self.write(f"{folder}/carrier", "1\n")
            (self.root / folder / "master").symlink_to("../vmbr0")

    def run_unit(self) -> None:
        name = units.TRIAL if loader.is_trial_boot(self.node) else units.RETURN
        if (self.root / units.WANTS / name).exists():
            Verdict(self.node, self.pace).reach()

    def reboot(self) -> None:
        """Boot, and again for as long as the node asks for that."""
        for _ in range(5):
            self.power_on()
            self.run_unit()
            if not self.wants_reboot:
                return
        pytest.fail("The node reboots without end.")

    def try_kernel(self) -> KernelTrial:
        begun = trial.begin(self.node, "r-1")
        assert begun is not None
        assert begun.result is None
        self.reboot()
        return self.result

    def run(self, argv: Sequence[str], **_options: Any) -> ProcessResult:
        output = None if self.broken & {*argv[:2]} or self.has(argv[0]) else self._output(list(argv))
        code, stdout = (1, b"") if output is None else (0, output.encode())
        return ProcessResult(argv=tuple(argv), exit_code=code, stdout=stdout, stderr=b"it failed" if code else b"")

    def _output(self, argv: list[str]) -> str | None:
        match argv:
            case ["ping", *_, gateway]:
                return None if gateway != "192.0.2.1" or self.has("gateway") or self.has("renamed") else ""
            case ["pvesh", "get", path, *_]:
                return json.dumps(self._get(path.split("/")[1:]))
            case ["pvesh", "create", path, *_]:
                self.starts.append((vmid := int(path.split("/")[4]), self.seconds))
                if self.has("guest"):
                    return None
                self.running.add(vmid)
            case ["systemctl", "list-jobs", *_]:
                return "7 pve-guests.service start running\n" if self.seconds < self.guests_wait else ""
            case ["systemctl", "is-system-running" | "show" as verb, *_]:
                return "active\n" if verb == "show" else "running\n"
            case ["systemctl", "reboot", _]:
                self.reboots, self.wants_reboot = self.reboots + 1, True
            case ["proxmox-boot-tool", "kernel", "pin", kernel]:
                self.write(pin.PIN, f"{kernel}\n")
            case ["proxmox-boot-tool", "kernel", "unpin"]:
                (self.root / pin.PIN).unlink(missing_ok=True)
            case _:
                assert argv[0] == "sync" or argv == ["proxmox-boot-tool", "refresh"], argv
        return ""

    def _get(self, path: list[str]) -> Any:
        match path:
            case ["cluster", "status"]:
                return [
                    {"type": "cluster", "name": "lab", "quorate": int(not self.has("quorum"))},
                    {"type": "node", "name": "pve1", "local": 1, "online": 1},
                    {"type": "node", "name": "pve2", "local": 0, "online": int(not self.has("alone"))},
                ]
            case ["cluster", "resources"]:
                return [{"vmid": vmid} for vmid in self.configs]
            case [_, _, "storage"]:
                return [{"storage": "nas", "active": int(not self.has("storage"))}, {"storage": "usb", "active": 0}]
            case [_, _, "config"]:
                return {}
            case [_, _, kind]:
                vmids = {100 if kind == "lxc" else 101} - self.moved
                return [{"vmid": vmid, "status": "running" if vmid in self.running else "stopped"} for vmid in vmids]
        return self.configs[int(path[3])]

    def _sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def _arm(self, _node: Node, old: str, new: str, _reset_seconds: int) -> None:
        self.node.output("sync", "arm")
        self.default, self.once, self.used = old, new, False

    def _disarm(self, _node: Node) -> None:
        self.node.output("sync", "disarm")
        self.default, self.once, self.used = "", "", False


def newest_of(root: Path) -> str:
    """Return the boot loader's default without a pin."""
    return [kernel for kernel in (OLD, NEW, NEWER, NEWEST) if (root / f"boot/vmlinuz-{kernel}").exists()][-1]
