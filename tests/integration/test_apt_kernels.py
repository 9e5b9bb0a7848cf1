"""New kernels with Debian's real apt and DKMS, and what a patch leaves behind. Kernels and the module are stand-ins."""

import shutil
import subprocess
from pathlib import Path

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.run import run
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root
from tests.support.processes import TIME_LIMIT

pytestmark = [pytest.mark.lxc, pytest.mark.parametrize("root", ["bookworm"], indirect=True)]

OLD, NEW = "6.1.0-41-amd64", "6.1.0-42-amd64"
DKMS_CONF = """PACKAGE_NAME=r8125
PACKAGE_VERSION=9
BUILT_MODULE_NAME[0]=r8125
DEST_MODULE_LOCATION[0]=/updates
STRIP[0]=no
MAKE[0]="cp /bin/true r8125.ko"
CLEAN=true
AUTOINSTALL=yes
"""
ARCHIVES = "var/cache/apt/archives"


def image(version: str) -> Deb:
    files = {f"boot/vmlinuz-{version}": "", f"usr/lib/modules/{version}/modules.dep": "x"}
    return Deb(f"linux-image-{version}", version.removesuffix("-amd64"), files=files)


def headers(version: str) -> Deb:
    files = {f"usr/lib/modules/{version}/build/{name}": "" for name in ("include/version.h", ".config")}
    return Deb(f"linux-headers-{version}", "1", files=files)


def meta(number: str, version: str) -> Deb:
    return Deb("linux-image-amd64", number, depends=f"linux-image-{version}")


def dkms(root: Root, words: str) -> None:
    """Run DKMS, whose bash needs /dev/fd."""
    spaces = ["unshare", "--mount", "--pid", "--fork", f"--mount-proc={root.path}/proc", "chroot", str(root.path)]
    root.run("[ -L /dev/fd ] || ln -s /proc/self/fd /dev/fd")
    done = run([*spaces, "dkms", *words.split()], timeout=TIME_LIMIT, env={"PATH": "/usr/sbin:/usr/bin"})
    assert done.exit_code == 0, done.stderr


def subjects(notes: Notes, code: str) -> list[str]:
    return [caution.subject for caution in notes.cautions if caution.code == code]


@pytest.fixture
def machine(root: Root) -> Root:
    """A machine that is no container, runs the old kernel, and is offered the new one."""
    root.shell = ["sh"]  # BusyBox would prefer its own uname and readlink
    root.write("/usr/sbin/uname", f'#!/bin/sh\n[ "$*" != -r ] || exec echo {OLD}\nexec /usr/bin/uname "$@"\n')
    root.write("/usr/sbin/readlink", '#!/bin/sh\n[ "$*" = /proc/self/ns/pid ] || exec /usr/bin/readlink "$@"\n')
    root.run("chmod 755 /usr/sbin/uname /usr/sbin/readlink; rm /etc/apt/sources.list.d/nanny-demo.list")
    install(root, image(OLD), meta("1", OLD))
    publish(root, "vendor", [image(NEW), meta("2", NEW)])
    root.run("sed -i s/file:/copy:/ /etc/apt/sources.list.d/vendor.list")  # apt installs from file: without a download
    return root


def test_a_kernel_without_its_dkms_module_is_named_until_that_is_built(machine: Root, tmp_path: Path) -> None:
    subprocess.run(["apt-get", "download", "dkms"], cwd=tmp_path, check=True, capture_output=True, timeout=TIME_LIMIT)
    shutil.copy(next(tmp_path.glob("dkms_*.deb")), machine.path / "root/dkms.deb")
    machine.run("dpkg-deb --fsys-tarfile /root/dkms.deb | tar -x --keep-directory-symlink -C /")
    machine.run("for name in depmod modinfo lsmod; do ln -sf /bin/true /usr/sbin/$name; done")
    machine.write("/usr/src/r8125-9/dkms.conf", DKMS_CONF)
    machine.write("/usr/src/r8125-9/Makefile", "")
    install(machine, headers(OLD))
    dkms(machine, f"install r8125/9 -k {OLD}")
    assert subjects(machine.patch("--dry-run")[2], "next_boot") == ["r8125"]
    notes = machine.patch()[2]
    assert subjects(notes, "next_boot") == ["r8125"]
    assert "linux-headers-amd64" in notes.cautions[0].text
    install(machine, headers(NEW))
    dkms(machine, f"autoinstall -k {NEW}")
    assert subjects(machine.patch("--dry-run")[2], "next_boot") == []


def test_a_patch_removes_its_downloads_and_only_needless_kernels(machine: Root) -> None:
    pinned = "6.1.0-38-amd64"
    spare = "6.1.0-40-amd64"  # apt itself keeps the last two
    install(machine, image(pinned), image("6.1.0-39-amd64"), image(spare))
    machine.run("apt-mark auto 'linux-image-6*'")
    machine.write("/etc/kernel/proxmox-boot-pin", f"{pinned}\n")
    machine.write(f"/{ARCHIVES}/own_1_all.deb", "the administrator's")
    machine.patch("--download-only")
    assert len(list((machine.path / ARCHIVES).glob("*.deb"))) == 3
    assert machine.patch("--autoremove")[0] == 0
    assert [file.name for file in (machine.path / ARCHIVES).glob("*.deb")] == ["own_1_all.deb"]
    left = sorted(file.name.removeprefix("vmlinuz-") for file in (machine.path / "boot").glob("vmlinuz-*"))
    assert left == [pinned, spare, OLD, NEW]
