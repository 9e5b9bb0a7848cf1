"""The files of a machine that decide on its next boot, below a folder that the scripts take for the root."""

import gzip
import os
import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import NEXT_BOOT_END, NEXT_BOOT_NODE, network_script, next_boot_script
from tests.support.processes import TIME_LIMIT
from tests.support.shells import path_for

OLD, NEW = "6.14.8-2-pve", "6.14.11-4-pve"
NETWORK = "kernel/drivers/net/ethernet/intel/igc/igc.ko"


def initramfs(*names: str) -> bytes:
    """Return a compressed cpio archive of these files."""
    archive = b""
    for name in (*names, "TRAILER!!!"):
        content = b"" if name == "TRAILER!!!" else random.Random(name).randbytes(4096)
        fields = (1, 0o100755, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name) + 1, 0)
        archive += b"070701" + b"".join(b"%08x" % value for value in fields) + name.encode() + b"\0"
        archive += b"\0" * (-len(archive) % 4) + content
    return gzip.compress(archive, mtime=0)


def grub_menu(*versions: str, default: str = "0", folder: str = "/boot") -> str:
    """Return a grub.cfg like that of update-grub: the first kernel, and a submenu of all."""

    def entry(version: str, identifier: str) -> str:
        files = f"\tlinux\t{folder}/vmlinuz-{version} ro\n\tinitrd\t{folder}/initrd.img-{version}\n"
        return f"menuentry 'Linux {version}' --class os $menuentry_id_option '{identifier}' {{\n{files}}}\n"

    head = f'if [ "${{next_entry}}" ] ; then\n set default="${{next_entry}}"\nelse\n set default="{default}"\nfi\n'
    head += "function load_video {\n  insmod all_video\n}\n"
    advanced = "".join(entry(version, f"gnulinux-{version}-advanced-1") for version in versions)
    submenu = f"submenu 'Advanced options' $menuentry_id_option 'gnulinux-advanced-1' {{\n{advanced}}}\n"
    return head + entry(versions[0], "gnulinux-simple-1") + submenu


@dataclass
class BootDisk:
    """A machine that is no container, and that runs the kernel ``running``."""

    folder: Path
    running: str = OLD

    def __post_init__(self) -> None:
        self.program("uname", f"echo {self.running}")
        self.program("cpio", 'exec busybox cpio "$@"')
        self.link("proc/self/ns/pid", "pid:[4026531836]")
        self.write("proc/mounts", "/dev/sda1 / ext4 rw 0 0\n")
        self.write("etc/os-release", "ID=debian\n")

    @property
    def root(self) -> Path:
        return self.folder / "root"

    def write(self, path: str, content: str | bytes = "x") -> Path:
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        return file

    def link(self, path: str, target: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).unlink(missing_ok=True)
        (self.root / path).symlink_to(target)

    def program(self, name: str, text: str) -> None:
        file = self.folder / "bin" / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)

    def modules(self, version: str, paths: Iterable[str] = (NETWORK,)) -> None:
        for path in ("modules.dep", *paths):
            self.write(f"lib/modules/{version}/{path}")

    def kernel(self, version: str) -> None:
        """Install a kernel with Debian's names."""
        self.modules(version)
        self.write(f"boot/vmlinuz-{version}")
        self.write(f"boot/initrd.img-{version}", initramfs("init", f"usr/lib/modules/{version}/{NETWORK}"))

    def load(self, name: str, *, users: str = "-", taint: str = "") -> None:
        with (self.root / "proc/modules").open("a") as file:
            file.write(f"{name} 16384 0 {users} Live 0x0000000000000000 {taint}\n")

    def dkms(self, package: str, version: str, module: str = "") -> None:
        """Leave what DKMS does when it has installed a module for a kernel."""
        file = f"{module or package}.ko"
        self.write(f"var/lib/dkms/{package}/1.0/source/dkms.conf", f'BUILT_MODULE_NAME[0]="{module or package}"\n')
        self.write(f"var/lib/dkms/{package}/1.0/{version}/x86_64/module/{file}")
        self.link(f"var/lib/dkms/{package}/kernel-{version}-x86_64", f"1.0/{version}/x86_64")
        self.modules(version, [f"updates/dkms/{file}"])

    def shell(self, text: str, shell: Sequence[str] = ("dash",)) -> str:
        environment = {"PATH": f"{self.folder}/bin:{path_for(shell)}", "NANNY_ROOT": os.fspath(self.root)}
        text = f"uname() {{ {self.folder}/bin/uname; }}\n{text}"  # Debian's BusyBox prefers its own to that in the PATH
        done = run([*shell, "-c", text], timeout=TIME_LIMIT, env=environment)
        assert done.stderr == b""
        return done.stdout.decode()

    def problems(self, shell: Sequence[str] = ("dash",)) -> dict[str, str]:
        """Return the sentences of the check before a reboot, by the name of the problem."""
        *lines, last = self.shell("set -u\n" + next_boot_script(), shell).splitlines()
        if lines[-1:] == [NEXT_BOOT_NODE]:
            *lines, last = *lines[:-1], *self.shell("set -u\n" + network_script(), shell).splitlines()
        assert last == NEXT_BOOT_END
        return dict(line.split("\t") for line in lines)
