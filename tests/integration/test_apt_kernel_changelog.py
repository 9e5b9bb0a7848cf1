"""The changelogs of Proxmox's kernels with Debian's real apt. The packages are stand-ins with the real layout."""

import gzip

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.protocol.installed import KernelChangelog
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root
from tests.support.kernel_changelogs import changelog

pytestmark = [pytest.mark.lxc, pytest.mark.parametrize("root", ["bookworm"], indirect=True)]

A, B, C, D = (f"CVE-2030-{number}" for number in range(1001, 1005))
HISTORY = [
    [f"fix these:\n    - {A}\n    - {B}"],
    ["update the sources", f'backport "frob: check the length"\n    for {C}'],
    [f"revert the fix for {A}", 'Revert "frob: check the length"'],
    [f"fix {D}"],
]


def image(number: int, series: str = "6.8") -> Deb:
    """A signed image, whose changelog is that of a native package."""
    version = f"{series}.12-{number}"
    name = f"proxmox-kernel-{version}-pve-signed"
    text = changelog(*HISTORY[:number], series=series).replace(version, version.replace("-", "+"))
    log = {f"usr/share/doc/{name}/changelog.gz": gzip.compress(text.encode())}
    return Deb(name, version, files={f"boot/vmlinuz-{version}-pve": "x", **log})


def meta(number: int, series: str = "6.8") -> Deb:
    name, version = f"proxmox-kernel-{series}", f"{series}.12-{number}"
    text = changelog(*HISTORY[:number], series=series)
    log = {f"usr/share/doc/{name}/changelog.Debian.gz": gzip.compress(text.encode())}
    return Deb(name, version, files=log, depends=f"proxmox-kernel-{version}-pve-signed | proxmox-kernel-{version}-pve")


def default(version: str, series: str) -> Deb:
    return Deb("proxmox-default-kernel", version, depends=f"proxmox-kernel-{series}")


def kernels(root: Root, *words: str) -> dict[str, KernelChangelog]:
    code, _, notes = root.patch(*words, "--inventory=none")
    assert code == 0, root.said
    assert notes.installed is not None
    return {kernel.version: kernel for kernel in notes.installed.kernels}


def states(found: dict[str, KernelChangelog]) -> dict[str, tuple[str, set[str]]]:
    flags = ("is_running", "is_installed", "boots_next", "unread")
    return {
        version: (" ".join(flag for flag in flags if getattr(kernel, flag)), set(kernel.fixes))
        for version, kernel in found.items()
    }


def test_a_node_reports_its_running_installed_and_offered_kernels(root: Root) -> None:
    root.shell = ["sh"]  # BusyBox would prefer its own uname and readlink
    answers = '-r) echo 6.8.12-1-pve ;; -v) echo "#1 SMP PREEMPT_DYNAMIC PMX 6.8.12-1 (2026-01-01T00:00Z)" ;;'
    root.write("/usr/sbin/uname", f'#!/bin/sh\ncase $* in {answers} *) exec /usr/bin/uname "$@" ;; esac\n')
    root.run("chmod 755 /usr/sbin/uname; rm /etc/apt/sources.list.d/nanny-demo.list /etc/dpkg/dpkg.cfg.d/*")
    install(root, image(1), image(2), meta(2), default("1", "6.8"))
    publish(root, "vendor", [image(3), meta(3), image(4, "6.14"), meta(4, "6.14"), default("2", "6.14")])
    assert kernels(root, "--dry-run") == {}  # a container

    root.write("/usr/sbin/readlink", '#!/bin/sh\n[ "$*" = /proc/self/ns/pid ] || exec /usr/bin/readlink "$@"\n')
    root.write("/etc/kernel/proxmox-boot-pin", "6.8.12-1-pve\n")
    root.run("chmod 755 /usr/sbin/readlink; apt-mark hold proxmox-kernel-6.8 proxmox-default-kernel")
    root.run(
        "sed -i s/file:/copy:/ /etc/apt/sources.list.d/vendor.list; mkdir /away; mv /srv/vendor/pool/*-pve-* /away"
    )
    before = root.digest()
    found = kernels(root, "--dry-run")
    assert root.digest() == before
    assert states(found) == {
        "6.8.12-1": ("is_running is_installed boots_next", {A, B}),
        "6.8.12-2": ("is_installed", {A, B, C}),
        "6.8.12-3": ("", {B}),
        "6.14.12-4": ("", {B, D}),
    }
    assert (found["6.14.12-4"].package, found["6.14.12-4"].release) == ("proxmox-kernel-6.14", "6.14.12-4-pve")

    root.run("mv /away/* /srv/vendor/pool; truncate -s 100 /srv/vendor/pool/proxmox-kernel-6.14_*")
    root.run(f"apt-mark unhold proxmox-kernel-6.8; rm /etc/kernel/proxmox-boot-pin; dpkg -P {image(1).name}")
    found = kernels(root)
    assert states(found) == {
        "6.8.12-1": ("is_running", {A, B}),
        "6.8.12-3": ("is_installed boots_next", {B}),
        "6.14.12-4": ("unread", set()),
    }
    assert found["6.14.12-4"].unread.startswith("proxmox-kernel-6.14 could not be downloaded")
