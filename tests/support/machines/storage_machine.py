"""Run a Python module in a virtual machine that has ZFS, LVM and Btrfs, and no network.

The machine sees this host's files without being able to change them, below those of :mod:`storage_kernel`.
"""

import gzip
import lzma
import shlex
import shutil
import sys
from pathlib import Path

from nanny_ops.lab.images.image import must
from nanny_ops.machine.run import run
from tests.support.tree import ROOT

#: The empty disk, and the folder that the host reads afterwards, as the machine sees them.
DISK, OUTPUT = "/dev/vda", Path("/run/output")
#: Seconds for the whole run, in software emulation.
DEADLINE = 1200.0
_EARLY_MODULES = ("virtio_pci", "virtio_blk", "9pnet_virtio", "9p", "overlay")
_INIT = """#!/bin/busybox sh
b=/bin/busybox
for module in /modules/*; do $b insmod "$module"; done
$b mkdir -p /host /tools /upper /root
share() {{ $b mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000$3 $1 $2; }}
share host /host ,ro,cache=loose
share tools /tools ,ro,cache=loose
$b mount -t tmpfs tmpfs /upper && $b mkdir /upper/files /upper/work
$b mount -t overlay -o lowerdir=/tools:/host,upperdir=/upper/files,workdir=/upper/work overlay /root
$b mount -t proc proc /root/proc
$b mount -t sysfs sys /root/sys
$b mount -t cgroup2 cgroup /root/sys/fs/cgroup
$b mount -t devtmpfs dev /root/dev
$b mkdir /root/dev/pts && $b mount -t devpts devpts /root/dev/pts
$b mount -t tmpfs tmpfs /root/run && $b mkdir /root{output} /root/run/lock
share output /root{output}
exec $b switch_root /root /bin/sh -c {command}
"""
_COMMAND = """export PATH=/usr/sbin:/usr/bin
modprobe -a zfs dm_thin_pool btrfs ext4 crc32c_generic loop veth && cd {root} && {python} -m {module}
busybox poweroff -f"""


def run_module(tools: Path, folder: Path, module: str, *arguments: str) -> str:
    """Boot, run a module that writes to ``folder/output``, and return the console's text. Raises MachineError."""
    (folder / "output").mkdir()
    with (folder / "disk").open("xb") as disk:
        disk.truncate(8 << 30)
    python = shlex.quote(sys.executable)
    command = _COMMAND.format(root=shlex.quote(str(ROOT)), python=python, module=shlex.join([module, *arguments]))
    _write_initramfs(tools, folder, _INIT.format(output=OUTPUT, command=shlex.quote(command)))
    shares = {"host": "/,readonly=on", "tools": f"{tools},readonly=on", "output": folder / "output"}
    argv = [
        *("qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-m", "2048", "-no-reboot"),
        *("-nodefaults", "-no-user-config", "-display", "none", "-serial", f"file:{folder / 'console'}"),
        *("-kernel", str(next((tools / "boot").glob("vmlinuz-*"))), "-initrd", str(folder / "initramfs")),
        *("-append", "console=ttyS0 panic=-1 quiet mitigations=off"),
        *("-drive", f"file={folder / 'disk'},format=raw,if=virtio,cache=unsafe"),
    ]
    for tag, path in shares.items():
        argv += ["-virtfs", f"local,mount_tag={tag},security_model=none,multidevs=remap,path={path}"]
    try:
        must(argv, DEADLINE)
    finally:
        (folder / "disk").unlink()
    return (folder / "console").read_text(errors="replace")


def _write_initramfs(tools: Path, folder: Path, init: str) -> None:
    early, modules = folder / "early", next((tools / "usr/lib/modules").iterdir())
    for name in ("bin", "modules"):
        (early / name).mkdir(parents=True)
    shutil.copy(shutil.which("busybox") or "/bin/busybox", early / "bin/busybox")
    (early / "init").write_text(init)
    (early / "init").chmod(0o755)
    lines = [line.replace(":", "").split() for line in (modules / "modules.dep").read_text().splitlines()]
    needs = {Path(files[0]).name.partition(".")[0]: files[::-1] for files in lines}
    for number, file in enumerate(dict.fromkeys(file for name in _EARLY_MODULES for file in needs.get(name, ()))):
        packed = (modules / file).read_bytes()
        (early / f"modules/{number:02}.ko").write_bytes(lzma.decompress(packed) if file.endswith(".xz") else packed)
    names = "".join(f"{path.relative_to(early)}\n" for path in sorted(early.rglob("*"))).encode()
    archive = run(["busybox", "cpio", "-o", "-H", "newc"], timeout=60, stdin=names, cwd=str(early), cap=64 << 20)
    (folder / "initramfs").write_bytes(gzip.compress(archive.stdout, 1))
