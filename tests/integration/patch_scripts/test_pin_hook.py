"""The kernel pin outlasts an update of the boot loader, with the real dpkg and its triggers."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.kernel_trial import pin
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import STANDARD_PATH
from tests.fakes.boot_disk import NEW, OLD, BootDisk, grub_menu
from tests.integration.patch_scripts.test_next_boot import add_esp
from tests.integration.patch_scripts.test_own_pin import OURS
from tests.support.processes import TIME_LIMIT

TOOL = Path(__file__).parents[2] / "support/machines/trial_node/proxmox-boot-tool"
UUIDS = ("AAAA-0001", "BBBB-0002")
PINNED, NEWEST = {f"proxmox-{OLD}.conf"}, {"proxmox-*"}
SETTINGS = "etc/dpkg/dpkg.cfg.d"


class Machine:
    """A node with systemd-boot on two ESPs, and a package whose trigger is that of proxmox-kernel-helper."""

    def __init__(self, folder: Path) -> None:
        self.disk = disk = BootDisk(folder)
        self.node = Node(disk.root, self.run)
        disk.kernel(OLD)
        disk.kernel(NEW)
        for uuid in UUIDS:
            add_esp(disk, uuid, NEW, OLD, has_grub=False)
            with (disk.root / "proc/mounts").open("a") as mounts:  # the Python code reads these paths below the root
                mounts.write(f"/dev/disk/by-uuid/{uuid} /{uuid} vfat rw 0 0\n")
        disk.write("etc/kernel/proxmox-boot-uuids", "".join(f"{uuid}\n" for uuid in UUIDS))
        disk.write("etc/kernel/cmdline", "quiet\n")
        disk.write("sys/firmware/efi/systab")
        disk.write("var/lib/dpkg/status", "")
        disk.program("proxmox-boot-tool", f'echo "$*" >>{folder}/calls; exec sh {TOOL} "$@"')
        disk.program("sync", "")
        trigger = {"DEBIAN/triggers": "interest-noawait /usr/lib/shim\n"}
        assert self.install("helper", {**trigger, "DEBIAN/postinst": "#!/bin/sh\nproxmox-boot-tool reinit\n"}) == 0

    def run(self, argv: Sequence[str], **_: Any) -> ProcessResult:
        folder = self.disk.folder
        environ = {"PATH": f"{folder}/bin:{STANDARD_PATH}", "NANNY_ROOT": str(self.disk.root), "HOME": str(folder)}
        return run(argv, timeout=TIME_LIMIT, env=environ)

    def install(self, name: str, files: dict[str, str]) -> int:
        """Install a package. dpkg takes no settings from another root, so it gets them as those of the user."""
        root, tree = self.disk.root, self.disk.folder / name
        control = f"Package: {name}\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n"
        for path, text in {"DEBIAN/control": control, **files}.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_text(text)
            (tree / path).chmod(0o755)
        (tree / "DEBIAN").chmod(0o755)
        self.node.output("dpkg-deb", "--build", str(tree), f"{tree}.deb")
        (self.disk.folder / ".dpkg.cfg").write_text("".join(file.read_text() for file in root.glob(f"{SETTINGS}/*")))
        options = (f"--root={root}", f"--log={os.devnull}", "--force-not-root", "--force-script-chrootless")
        return self.run(["dpkg", *options, "--install", f"{tree}.deb"]).exit_code

    def update_boot_loader(self, postinst: str = "") -> int:
        return self.install("shim", {"usr/lib/shim/shim.efi": "new", "DEBIAN/postinst": f"#!/bin/sh\n{postinst}\n"})

    def defaults(self) -> set[str]:
        return {self.node.read(f"{uuid}/loader/loader.conf").split()[-1] for uuid in UUIDS}

    def calls(self) -> list[str]:
        """Return the calls of the tool since the last look."""
        file = self.disk.folder / "calls"
        lines = file.read_text().splitlines()
        file.write_text("")
        return lines


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    made = Machine(tmp_path)
    pin.set(made.node, OURS)
    made.calls()
    return made


@pytest.mark.parametrize("code", [0, 1], ids=["whole", "half-way"])
def test_the_pin_outlasts_an_update_of_the_boot_loader(machine: Machine, code: int) -> None:
    assert machine.update_boot_loader(f"exit {code}") == code
    assert (machine.defaults(), machine.calls()) == (PINNED, ["reinit", "refresh"])


def test_other_updates_write_to_no_esp(machine: Machine) -> None:
    assert (machine.install("other", {}), machine.calls()) == (0, [])


def test_a_refresh_that_fails_does_not_fail_dpkg_and_is_repeated(machine: Machine) -> None:
    machine.disk.program("cp", "exit 1")
    assert (machine.update_boot_loader(), machine.defaults()) == (0, NEWEST)
    assert "not the pinned" in machine.disk.problems()["loader"]
    (machine.disk.folder / "bin/cp").unlink()
    assert (machine.install("other", {}), machine.defaults()) == (0, PINNED)


def test_the_hook_ends_with_the_pin(machine: Machine) -> None:
    machine.node.output("proxmox-boot-tool", "kernel", "unpin")
    assert (machine.update_boot_loader(), machine.defaults()) == (0, NEWEST)
    pin.protect(machine.node)
    assert not list(machine.disk.root.glob(f"{SETTINGS}/*"))


def test_a_patch_repairs_and_protects_a_pin_without_a_hook(machine: Machine) -> None:
    shutil.rmtree(machine.disk.root / SETTINGS, ignore_errors=True)
    assert (machine.update_boot_loader(), machine.defaults()) == (0, NEWEST)
    pin.protect(machine.node)
    assert machine.defaults() == PINNED
    assert (machine.update_boot_loader(), machine.defaults()) == (0, PINNED)


def test_under_grub_the_menu_in_boot_is_written_before_the_refresh(machine: Machine) -> None:
    disk = machine.disk
    disk.write("proc/cmdline", f"BOOT_IMAGE=/vmlinuz-{OLD}\n")
    disk.write(f"{UUIDS[0]}/EFI/proxmox/grubx64.efi")
    disk.write(f"{UUIDS[0]}/grub/grub.cfg", grub_menu(NEW, OLD, default="gnulinux-advanced-/dev/sda3>x", folder=""))
    disk.program("update-grub", f"echo update-grub >>{disk.folder}/calls")
    assert (machine.install("other", {}), machine.calls()) == (0, ["update-grub", "refresh"])
