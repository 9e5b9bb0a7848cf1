"""The suspects of a guest that does not start or boot are the changed packages that take part in a start."""

from collections.abc import Sequence

import pytest

from nanny_ops.control.failures import boot_suspects, suspect_ranking
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import Suspect


def changed(names: str) -> list[PackageChange]:
    return [PackageChange(name=name, version="2") for name in names.split()]


def ranked(names: str, why: Sequence[str] = (), *, is_vm: bool) -> str:
    return " ".join(suspect.name for suspect in boot_suspects.rank(changed(names), why, is_vm=is_vm))


@pytest.mark.parametrize(
    ("names", "suspects"),
    [
        ("nginx libc6:amd64 systemd base-files linux-image-amd64 grub-pc", "base-files systemd libc6:amd64"),
        ("glibc.x86_64 epel-release rocky-release httpd", "rocky-release glibc.x86_64"),
        ("systemd-libs openSUSE-release", "openSUSE-release systemd-libs"),
        ("musl curl openrc alpine-release", "alpine-release openrc musl"),
        ("glibc pacman filesystem", "filesystem glibc"),
        ("nginx systemd-timesyncd libc6-dev", ""),
    ],
)
def test_a_container_is_started_by_its_release_files_its_init_and_its_libc(names: str, suspects: str) -> None:
    assert ranked(names, is_vm=False) == suspects


@pytest.mark.parametrize(
    ("names", "suspects"),
    [
        (
            "lvm2 systemd udev intel-microcode grub-pc initramfs-tools linux-image-6.12.48+deb13-amd64 base-files",
            "linux-image-6.12.48+deb13-amd64 initramfs-tools grub-pc intel-microcode udev systemd lvm2",
        ),
        ("linux-libc-dev linux-headers-generic linux-generic", "linux-generic"),
        ("kernel-tools kernel-headers grub2-pc dracut kernel-core.x86_64", "kernel-core.x86_64 dracut grub2-pc"),
        ("linux-pam syslinux mkinitfs linux-virt", "linux-virt mkinitfs syslinux"),
        ("linux-api-headers cryptsetup mkinitcpio linux", "linux mkinitcpio cryptsetup"),
        ("NetworkManager glibc", "glibc NetworkManager"),
    ],
)
def test_a_virtual_machine_is_booted_by_its_kernel_first(names: str, suspects: str) -> None:
    assert ranked(names, is_vm=True) == suspects


def test_a_package_that_asked_for_the_reboot_follows_the_known_ones() -> None:
    assert ranked("acme-driver nginx libc6", ["acme-driver", "libc6", "unchanged"], is_vm=True) == "libc6 acme-driver"


def test_a_kernel_is_no_suspect_in_a_container_although_it_asked_for_the_reboot() -> None:
    assert ranked("linux-image-amd64", ["linux-image-amd64"], is_vm=False) == ""


def test_a_removed_kernel_is_no_suspect() -> None:
    old = PackageChange(name="linux-image-6.1.0-9-amd64", version="1", action="remove")
    found = boot_suspects.rank([old, *changed("udev")], [], is_vm=True)
    assert found == [Suspect(name="udev", version="2", why="boot")]


def test_the_suspects_are_the_likeliest_versions_of_a_search() -> None:
    changes = changed("nginx base-files")
    named = boot_suspects.rank(changes, [], is_vm=False)
    assert suspect_ranking.rank(changes, named, ()).likeliest == [("base-files", "2")]
