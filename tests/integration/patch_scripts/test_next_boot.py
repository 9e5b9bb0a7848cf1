"""What the next boot lacks is named, and a sound machine raises no alarm."""

import os
import shutil
import struct
from pathlib import Path
from urllib.parse import quote_plus

import pytest

from nanny_ops.machine.packages import note
from nanny_ops.patch_scripts.assembled import FOLDER, network_script, next_boot_script
from nanny_ops.protocol.patch_report import Caution
from tests.fakes.boot_disk import NETWORK, NEW, OLD, BootDisk, grub_menu, initramfs
from tests.support.shells import SHELLS

GRUB = "boot/grub/grub.cfg"
NEWER = "6.17.2-1-pve"
each_shell = pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])


@pytest.fixture
def disk(tmp_path: Path) -> BootDisk:
    """A sound node with GRUB, whose new kernel is installed."""
    made = BootDisk(tmp_path)
    made.kernel(OLD)
    made.kernel(NEW)
    made.write(GRUB, grub_menu(NEW, OLD))
    made.write("proc/cmdline", f"BOOT_IMAGE=/boot/vmlinuz-{OLD} ro\n")
    made.load("igc")
    return made


def printed(disk: BootDisk, call: str, plan: str = "") -> str:
    """Return what a function prints in a dry run of apt.sh."""
    (disk.folder / "plan").write_text(plan)
    names = ("common", "room", "next_boot", "boot_loader", "boot_devices", "boot_network", "boot_report")
    parts = "".join(f". {FOLDER}/{name}.sh\n" for name in names)
    return disk.shell(f"{parts}trap - EXIT; self=apt.sh dry_run=true work={disk.folder}; {call} $work/plan")


def reported(disk: BootDisk, call: str, plan: str = "") -> list[Caution]:
    return note.read(printed(disk, call, plan).encode()).cautions


def test_the_script_fits_into_a_request_to_the_guest_agent() -> None:
    assert len(quote_plus(next_boot_script())) < 60_000
    assert len(quote_plus(network_script())) < 60_000


@pytest.mark.parametrize("shell", [("dash",), ("bash",)])
def test_dkms_module_is_needed_for_the_next_kernel(disk: BootDisk, shell: tuple[str, ...]) -> None:
    disk.dkms("r8125", OLD)
    disk.load("r8125", taint="(OE)")
    assert "proxmox-default-headers" in disk.problems(shell)["r8125"]
    disk.write(f"lib/modules/{NEW}/build/include/x")
    assert f"dkms autoinstall -k {NEW}" in disk.problems(shell)["r8125"]
    disk.dkms("r8125", NEW)
    assert disk.problems(shell) == {}


def test_dkms_module_that_a_failed_upgrade_has_removed(tmp_path: Path) -> None:
    disk = BootDisk(tmp_path)
    disk.kernel(OLD)
    disk.write("var/lib/dkms/gasket/1.1/source/dkms.conf", 'BUILT_MODULE_NAME[0]="apex"\n')
    assert disk.problems() == {}
    disk.load("apex", taint="(OE)")
    assert list(disk.problems()) == ["gasket"]


def test_the_kernels_own_module_replaces_a_new_one_but_not_an_override(disk: BootDisk) -> None:
    disk.dkms("wireguard", OLD)
    disk.dkms("i915-sriov-dkms", OLD, "i915")
    disk.modules(OLD, ["kernel/drivers/gpu/i915.ko"])
    disk.modules(NEW, ["kernel/drivers/gpu/i915.ko", "kernel/drivers/net/wireguard.ko"])
    assert list(disk.problems()) == ["i915-sriov-dkms"]


def test_renamed_built_in_and_compressed_modules_raise_no_alarm(disk: BootDisk) -> None:
    old = ["drivers/md/dm-thin-pool", "drivers/nvme/nvme", "drivers/net/r8168", "drivers/net/mdio", "crypto/crc32"]
    disk.modules(OLD, [f"kernel/{path}.ko" for path in old])
    for name in ("dm_thin_pool", "nvme", "r8168", "crc32"):
        disk.load(name)
    disk.load("mdio", users="igc,")
    disk.load("livepatch_1", taint="(OEK)")
    disk.load("loaded_by_its_program", taint="(OE)")
    disk.modules(NEW, ["kernel/drivers/md/dm-thin-pool.ko.zst"])
    disk.write(f"lib/modules/{NEW}/modules.builtin", "kernel/drivers/nvme/nvme.ko\n")
    disk.write(f"lib/modules/{OLD}/modules.alias", "alias pci:v000010ECd00008168sv* r8168\n")
    disk.write(f"lib/modules/{NEW}/modules.alias", "alias pci:v000010ECd00008168sv* r8169\n")
    assert disk.problems() == {}


def test_modules_in_use_that_the_next_kernel_lacks(disk: BootDisk) -> None:
    disk.modules(OLD, ["zfs/zfs.ko", "kernel/drivers/video/nvidia.ko"])
    disk.load("zfs", taint="(PO)")
    disk.load("nvidia", taint="(POE)")
    (disk.root / f"lib/modules/{NEW}/{NETWORK}").unlink()
    assert sorted(disk.problems()) == ["igc", "nvidia", "zfs"]
    disk.write("etc/nanny-ops/next-boot-ignore", "\ufeffNVIDIA\r\nigc # the card is unused\r\n")
    assert list(disk.problems()) == ["zfs"]


def test_a_network_card_needs_a_driver_under_any_name(disk: BootDisk) -> None:
    disk.write("sys/class/net/eno1/device/modalias", "pci:v000010ECd00008125sv1\n")
    disk.link("sys/class/net/eno1/device/driver/module", "../module/r8125")
    assert list(disk.problems()) == ["r8125"]
    disk.write(f"lib/modules/{NEW}/modules.alias", "alias pci:v000010ECd00008125sv* r8169\n")
    assert disk.problems() == {}


@pytest.mark.parametrize(
    "content",
    [None, b"", initramfs("init", "a", "b")[:-2000], initramfs("microcode"), initramfs("init", f"lib/modules/{OLD}/a")],
    ids=["missing", "empty", "truncated", "incomplete", "outdated"],
)
def test_a_bad_initramfs(disk: BootDisk, content: bytes | None) -> None:
    if content is None:
        (disk.root / f"boot/initrd.img-{NEW}").unlink()
    else:
        disk.write(f"boot/initrd.img-{NEW}", content)
    assert list(disk.problems()) == ["initramfs"]


def test_the_initramfs_needs_the_module_of_the_root_file_system(disk: BootDisk) -> None:
    disk.write("proc/mounts", "rpool/ROOT/pve-1 / zfs rw 0 0\n")
    disk.modules(NEW, ["zfs/zfs.ko"])
    assert list(disk.problems()) == ["initramfs"]
    disk.write(f"boot/initrd.img-{NEW}", initramfs("init", f"usr/lib/modules/{NEW}/zfs/zfs.ko"))
    assert disk.problems() == {}


@pytest.mark.parametrize(
    "menu", [grub_menu(OLD), "", grub_menu(NEW, OLD).replace(f"initrd\t/boot/initrd.img-{NEW}", "")]
)
def test_grub_needs_a_whole_entry(disk: BootDisk, menu: str) -> None:
    disk.write(GRUB, menu)
    assert list(disk.problems()) == ["loader"]


def test_the_kernel_that_grub_starts_is_the_one_that_counts(disk: BootDisk) -> None:
    disk.dkms("r8125", OLD)
    disk.write(GRUB, grub_menu(NEW, OLD, default="${saved_entry}"))
    disk.write("boot/grub/grubenv", "saved_entry=1>1\n")
    assert disk.problems() == {}
    disk.write("boot/grub/grubenv", "saved_entry=1>1\nnext_entry=0\n")
    assert list(disk.problems()) == ["r8125"]


def test_a_pin_must_have_reached_the_loader(disk: BootDisk) -> None:
    disk.write("etc/kernel/proxmox-boot-pin", f"{OLD}\n")
    assert list(disk.problems()) == ["loader"]
    disk.write(GRUB, grub_menu(NEW, OLD, default=f"gnulinux-advanced-1>gnulinux-{OLD}-advanced-1"))
    assert disk.problems() == {}
    disk.write("etc/kernel/next-boot-pin", "6.8.12-1-pve\n")
    assert "unpin" in disk.problems()["loader"]


def test_boot_must_be_mounted(disk: BootDisk) -> None:
    disk.write("etc/fstab", "UUID=1 /boot ext4 defaults 0 2\n")
    assert list(disk.problems()) == ["loader"]
    disk.write("proc/mounts", "/dev/sda2 /boot ext4 rw 0 0\n")
    assert disk.problems() == {}


def add_esp(disk: BootDisk, uuid: str, *versions: str, has_grub: bool) -> None:
    """Fill an ESP as proxmox-boot-tool does. It is mounted, since a test may mount nothing."""
    device = disk.write(f"dev/disk/by-uuid/{uuid}")
    with (disk.root / "proc/mounts").open("a") as mounts:
        mounts.write(f"{device} {disk.root}/{uuid} vfat rw 0 0\n")
    for version in versions:
        folder = "" if has_grub else f"/EFI/proxmox/{version}"
        for name in (f"vmlinuz-{version}", f"initrd.img-{version}"):
            disk.write(f"{uuid}{folder}/{name}", (disk.root / "boot" / name).read_bytes())
        if not has_grub:
            entry = f"linux {folder}/vmlinuz-{version}\ninitrd {folder}/initrd.img-{version}\n"
            disk.write(f"{uuid}/loader/entries/proxmox-{version}.conf", entry)
    if has_grub:
        disk.write(f"{uuid}/grub/grub.cfg", grub_menu(*versions, folder=""))
    else:
        disk.write(f"{uuid}/loader/loader.conf", "timeout 3\ndefault proxmox-*\n")


@pytest.mark.parametrize("has_grub", [False, True])
def test_each_esp_of_proxmox_boot_tool_must_be_in_step(disk: BootDisk, has_grub: bool) -> None:
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\nDEAD-0000\nBBBB-0002")
    assert disk.problems() == {}  # GRUB has read this kernel from /boot
    disk.write("proc/cmdline", f"BOOT_IMAGE=/vmlinuz-{OLD} ro\n")
    assert "No ESP" in disk.problems()["loader"]
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=has_grub)
    assert disk.problems() == {}
    add_esp(disk, "BBBB-0002", OLD, has_grub=has_grub)
    assert "BBBB-0002" in disk.problems()["loader"]
    add_esp(disk, "BBBB-0002", NEW, OLD, has_grub=has_grub)
    assert disk.problems() == {}
    next((disk.root / "BBBB-0002").rglob(f"initrd.img-{NEW}")).write_bytes(b"cut")
    assert "BBBB-0002" in disk.problems()["loader"]


@pytest.mark.parametrize("has_grub", [False, True])
def test_an_esp_whose_default_is_a_removed_pin_is_named(disk: BootDisk, has_grub: bool) -> None:
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=has_grub)
    if has_grub:
        default = f"gnulinux-advanced-1>gnulinux-{OLD}-advanced-1"
        disk.write("AAAA-0001/grub/grub.cfg", grub_menu(NEW, OLD, default=default, folder=""))
        assert disk.problems() == {}  # the admin's own GRUB_DEFAULT
        disk.write("etc/default/grub.d/proxmox-kernel-pin.cfg", f'GRUB_DEFAULT="{default}"\n')
    else:
        disk.write("AAAA-0001/loader/loader.conf", f"default proxmox-{OLD}.conf\n")
    assert f"{OLD}, whose pin was removed. Run '" in disk.problems()["loader"]
    disk.write("etc/kernel/proxmox-boot-pin", OLD)
    assert disk.problems() == {}


def test_a_pin_that_names_no_entry_of_grub_needs_update_grub(disk: BootDisk) -> None:
    default = f"gnulinux-advanced-/dev/sda3>gnulinux-{OLD}-advanced-/dev/sda3"
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    disk.write("etc/kernel/proxmox-boot-pin", OLD)
    disk.write("etc/default/grub.d/proxmox-kernel-pin.cfg", f'GRUB_DEFAULT="{default}"\n')
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=True)
    disk.write("AAAA-0001/grub/grub.cfg", grub_menu(NEW, OLD, default=default, folder=""))
    assert "Run 'update-grub && proxmox-boot-tool refresh'" in disk.problems()["loader"]


@each_shell
@pytest.mark.parametrize(("name", "verb"), [("Default", "set-default"), ("OneShot", "set-oneshot")])
def test_an_efi_variable_overrides_loader_conf(disk: BootDisk, its_shell: list[str], name: str, verb: str) -> None:
    def problem_with(value: str) -> str:
        variable = f"sys/firmware/efi/efivars/LoaderEntry{name}-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
        disk.write(variable, b"\7\0\0\0" + f"{value}\0".encode("utf-16-le"))
        return " ".join(disk.problems(its_shell).values())

    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=False)
    assert problem_with(f"proxmox-{OLD}.conf") == ""
    disk.write(f"AAAA-0001/EFI/proxmox/{OLD}/initrd.img-{OLD}", "cut")
    assert f"truncated copy of initrd.img-{OLD}" in problem_with(f"proxmox-{OLD}.conf")
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=False)
    disk.write("etc/kernel/proxmox-boot-pin", OLD)
    disk.write("AAAA-0001/loader/loader.conf", f"default proxmox-{OLD}.conf\n")
    assert f"not the pinned {OLD}. Run \"bootctl {verb} ''\"" in problem_with(f"proxmox-{NEW}.conf")
    assert problem_with("proxmox-5.15.1-1-pve.conf") == ""  # there is no such entry


def test_an_esp_that_cannot_be_mounted_is_no_pass(disk: BootDisk) -> None:
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    disk.write("dev/disk/by-uuid/AAAA-0001")
    disk.program("mktemp", f"mkdir {disk.folder}/place && echo {disk.folder}/place")
    disk.program("unshare", 'shift; exec "$@"')
    disk.program("mount", "echo 'mount: wrong fs type, bad option, bad superblock' >&2; exit 32")
    assert "bad superblock" in disk.problems()["loader"]


def test_an_esp_is_mounted_only_in_a_namespace_of_its_own(disk: BootDisk) -> None:
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    add_esp(disk, "AAAA-0001", OLD, has_grub=True)
    disk.write("proc/mounts", "/dev/sda1 / ext4 rw 0 0\n")
    place = disk.folder / "place"
    disk.program("mktemp", f"mkdir {place} && echo {place}")
    disk.program("unshare", f'exec {shutil.which("unshare")} --map-root-user "$@"')
    disk.program("mount", f'exec {shutil.which("mount")} -n --bind {disk.root}/AAAA-0001 "$4"')
    assert f"no entry for the kernel {NEW}" in disk.problems()["loader"]
    assert not place.exists()  # a mount point could not have been removed


def test_an_esp_for_the_other_mode_of_the_firmware_is_skipped(disk: BootDisk) -> None:
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\nBBBB-0002\n")
    add_esp(disk, "AAAA-0001", NEW, OLD, has_grub=False)
    add_esp(disk, "BBBB-0002", OLD, has_grub=True)
    assert "BBBB-0002" in disk.problems()["loader"]
    disk.write("sys/firmware/efi/systab")
    assert disk.problems() == {}


def test_the_daily_check_mounts_no_esp_while_nothing_is_new(tmp_path: Path) -> None:
    disk = BootDisk(tmp_path)
    disk.kernel(OLD)
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    disk.write("dev/disk/by-uuid/AAAA-0001")
    disk.program("mktemp", "echo 'mktemp: Read-only file system' >&2; exit 1")
    disk.write("proc/stat", "btime 9999999999\n")
    assert reported(disk, "report_next_boot") == []
    disk.write("proc/stat", "btime 1\n")
    assert [caution.subject for caution in reported(disk, "report_next_boot")] == ["loader"]


def test_the_menu_of_grub_does_not_count_after_a_change_to_systemd_boot(disk: BootDisk) -> None:
    disk.write(GRUB, grub_menu(OLD))
    disk.write("proc/cmdline", "root=/dev/sda1 ro\n")
    variable = "sys/firmware/efi/efivars/LoaderInfo-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
    disk.write(variable, b"\6\0\0\0" + "systemd-boot 257".encode("utf-16-le"))
    assert disk.problems() == {}


def test_a_dkms_module_that_is_not_loaded_is_only_named(disk: BootDisk) -> None:
    disk.dkms("v4l2loopback", OLD)
    disk.write(f"lib/modules/{OLD}/modules.dep", f"{NETWORK}:\n")
    assert disk.problems() == {}
    assert reported(disk, "report_next_boot", f"proxmox-kernel-{NEWER}-signed\t\t6.17.2-1\n") == []
    assert "v4l2loopback" in printed(disk, "dry_run=false; report_next_boot")
    disk.load("v4l2loopback", taint="(OE)")
    assert list(disk.problems()) == ["v4l2loopback"]


def test_dropped_helpers_and_idle_file_systems_raise_no_alarm(disk: BootDisk) -> None:
    disk.modules(OLD, [f"kernel/{path}.ko" for path in ("drivers/net/libie", "drivers/net/libeth", "fs/ntfs/ntfs")])
    disk.load("libie", users="igc,")
    disk.load("libeth", users="libie,")
    disk.load("ntfs")
    assert disk.problems() == {}
    disk.write("proc/mounts", "/dev/sdb1 /data ntfs ro 0 0\n")
    assert list(disk.problems()) == ["ntfs"]


def test_boot_loader_specification_of_rhel(tmp_path: Path) -> None:
    old, new = "5.14.0-427.el9.x86_64", "5.14.0-503.el9.x86_64"
    disk = BootDisk(tmp_path, old)
    disk.write("boot/grub2/grub.cfg", 'set default="${saved_entry}"\nblscfg\n')
    disk.write("boot/grub2/grubenv", f"saved_entry=abc-{new}\n")
    disk.write("boot/vmlinuz-0-rescue-abc")
    for version in (old, new):
        disk.modules(version)
        disk.write(f"boot/vmlinuz-{version}")
        disk.write(f"boot/initramfs-{version}.img", initramfs("init"))
        entry = f"linux /vmlinuz-{version}\ninitrd /initramfs-{version}.img $tuned_initrd\n"
        disk.write(f"boot/loader/entries/abc-{version}.conf", entry)
    disk.dkms("zfs", old)
    disk.link(f"lib/modules/{new}/weak-updates/zfs.ko", f"../../{old}/updates/dkms/zfs.ko")
    assert disk.problems() == {}
    (disk.root / f"boot/loader/entries/abc-{new}.conf").unlink()
    assert list(disk.problems()) == ["loader"]


def test_alpine_reuses_its_names(tmp_path: Path) -> None:
    disk, new = BootDisk(tmp_path, "6.6.30-0-virt"), "6.6.31-0-virt"
    disk.modules(new)
    disk.load("igc")
    disk.write("boot/vmlinuz-virt")
    disk.write("boot/extlinux.conf", "LABEL virt\n MENU DEFAULT\n LINUX vmlinuz-virt\n INITRD initramfs-virt\n")
    disk.write("boot/initramfs-virt", initramfs("init", f"lib/modules/{new}/a"))
    busybox = ("busybox", "ash")
    assert disk.problems(busybox) == {}
    disk.write("boot/initramfs-virt", initramfs("init", "lib/modules/6.6.30-0-virt/a"))
    assert list(disk.problems(busybox)) == ["initramfs"]


def test_arch_needs_the_image_of_its_modules(tmp_path: Path) -> None:
    disk, new = BootDisk(tmp_path, "6.9.1-arch1-1"), "6.9.2-arch1-1"
    disk.modules(new)
    disk.write(f"lib/modules/{new}/pkgbase", "linux\n")
    for version, problems in ((new, []), (disk.running, ["loader"])):
        header = b"\0" * 514 + b"HdrS" + b"\0" * 8 + b"\x10\0" + f"{version} (linux@archlinux)\0".encode()
        disk.write("boot/vmlinuz-linux", header)
        assert list(disk.problems()) == problems


def test_systems_without_a_kernel_of_their_own_are_not_refused(disk: BootDisk) -> None:
    disk.dkms("r8125", OLD)
    disk.link("proc/self/ns/pid", "pid:[4026532999]")
    assert disk.problems() == {}
    disk.link("proc/self/ns/pid", "pid:[4026531836]")
    disk.write("proc/cmdline", "console=ttyS0\n")
    shutil.rmtree(disk.root / "boot")
    assert disk.problems() == {}


def test_a_plan_says_that_the_headers_will_not_come(disk: BootDisk) -> None:
    disk.dkms("r8125", OLD)
    plan = f"proxmox-kernel-{NEWER}-signed\t\t6.17.2-1\n"
    (caution,) = reported(disk, "report_next_boot", plan)
    assert (caution.code, caution.subject) == ("next_boot", "r8125")
    assert NEWER in caution.text
    assert reported(disk, "report_next_boot", f"{plan}proxmox-headers-{NEWER}\t\t6.17.2-1\n") == []


@pytest.mark.parametrize(("pin", "named"), [("", []), (NEW, []), (OLD, [OLD])])
def test_a_pin_is_named_only_if_it_keeps_a_newer_kernel_from_starting(disk: BootDisk, pin: str, named: list) -> None:
    disk.write("etc/kernel/proxmox-boot-pin", f"{pin}\n")
    assert [caution.subject for caution in reported(disk, "read_kernels; report_pin")] == named


def test_old_kernels_are_named_without_those_that_must_stay(disk: BootDisk) -> None:
    disk.kernel(NEWER)
    disk.kernel("6.8.1-1-pve")
    assert reported(disk, "report_old_kernels") == []
    disk.kernel("6.8.2-1-pve")
    disk.kernel("6.8.3-1-pve")
    disk.write("etc/kernel/proxmox-boot-pin", "6.8.2-1-pve\n")
    (caution,) = reported(disk, "report_old_kernels")
    assert (caution.code, caution.subject) == ("old_kernels", "6.8.1-1-pve, 6.8.3-1-pve")


def test_the_first_kernel_of_a_rhel_release_is_older_than_its_updates(tmp_path: Path) -> None:
    first, update = "4.18.0-553.el8_10.x86_64", "4.18.0-553.16.1.el8_10.x86_64"
    disk = BootDisk(tmp_path, running=update)
    disk.kernel(first)
    disk.kernel(update)
    assert printed(disk, f". {FOLDER}/steps.sh; kernels=beside; next_kernel; newest_kernel").split() == [update] * 2


@each_shell
def test_a_loaded_module_counts_only_with_an_array_or_a_device(disk: BootDisk, its_shell: list[str]) -> None:
    disk.modules(OLD, [f"kernel/drivers/{path}.ko" for path in ("md/linear", "md/multipath", "net/card", "net/helper")])
    loaded = "linear 1 {} - Live 0x0\nmultipath 1 0 - Live 0x0\ncard 1 0 - Live 0x0\nhelper 1 1 card, Live 0x0\n"
    disk.write("proc/modules", loaded.format(0))
    disk.write("sys/module/card/drivers/pci:card/bind")
    assert disk.problems(its_shell) == {}
    disk.write("proc/modules", loaded.format(1))
    disk.link("sys/module/card/drivers/pci:card/0000:00:12.0/driver", "..")
    assert sorted(disk.problems(its_shell)) == ["card", "helper", "linear"]


@pytest.mark.parametrize("mount", ["/dev/sda1 / ext4", "/dev/mapper/root / ext4", "rpool/ROOT/pve-1 / zfs"])
def test_the_initramfs_needs_the_driver_of_the_root_disk(disk: BootDisk, mount: str) -> None:
    driver = "kernel/drivers/scsi/virtio_scsi.ko"
    disk.write("proc/mounts", f"{mount} rw 0 0\n")
    disk.program("zpool", r"printf 'rpool\t9G\n\t/dev/sda1\t9G\n'")
    disk.link("dev/mapper/root", "../dm-0")
    disk.write("sys/class/block/dm-0/slaves/sda1")
    disk.write("sys/devices/virtio2/host2/block/sda/sda1/partition")
    disk.link("sys/class/block/sda1", "../../devices/virtio2/host2/block/sda/sda1")
    disk.link("sys/devices/virtio2/driver/module", "../../module/virtio_scsi")
    disk.modules(OLD, [driver])
    disk.modules(NEW, [driver])
    assert disk.problems() == {}  # it has booted without
    disk.write(f"boot/initrd.img-{OLD}", initramfs("init", f"lib/modules/{OLD}/{driver}"))
    assert "virtio_scsi for the root disk" in disk.problems()["initramfs"]
    (disk.root / f"lib/modules/{NEW}/{driver}").unlink()
    disk.write(f"lib/modules/{NEW}/modules.builtin", f"{driver}\n")
    assert disk.problems() == {}
    disk.modules(NEW, [driver])
    disk.write(f"boot/initrd.img-{NEW}", initramfs("init", f"lib/modules/{NEW}/{driver}.xz"))
    assert disk.problems() == {}


@pytest.mark.parametrize(
    ("options", "problems"),
    [
        ("root=UUID=ab-12", []),
        ("root=ZFS=/ROOT/pve-1 root=ZFS=rpool/ROOT/pve-1", []),
        ("root=UUID=${uuid}", []),
        ("root=/dev/nfs", []),
        ("root=UUID=cd-34", ["root"]),
        ("root=/dev/mapper/pve-rot", ["root"]),
        ("root=ZFS=rpool/ROOT/pve-2", ["root"]),
    ],
)
def test_root_must_name_a_device(disk: BootDisk, options: str, problems: list[str]) -> None:
    disk.write("dev/disk/by-uuid/ab-12")
    disk.program("zfs", '[ "$2" = rpool/ROOT/pve-1 ] || { echo "cannot open $2: dataset does not exist" >&2; exit 1; }')
    disk.write(GRUB, grub_menu(NEW, OLD).replace(" ro\n", f" {options} ro\n"))
    assert list(disk.problems()) == problems
    disk.write("etc/kernel/proxmox-boot-uuids", "AAAA-0001\n")
    add_esp(disk, "AAAA-0001", NEW, has_grub=False)
    entry = disk.root / f"AAAA-0001/loader/entries/proxmox-{NEW}.conf"
    entry.write_text(f"{entry.read_text()}options {options}\n")
    assert list(disk.problems()) == problems


@each_shell
def test_a_boot_that_would_wait_for_a_passphrase_is_a_problem(disk: BootDisk, its_shell: list[str]) -> None:
    unattended = """# <name> <device> none

        swap /dev/sda3 /dev/urandom swap
        usb UUID=1 none luks,noauto
        data UUID=2 /etc/data.key luks\r
        sealed UUID=3 none luks,tpm2-device=auto
        fetched UUID=4 none luks,keyscript=/usr/local/sbin/fetch-key
        found UUID=5 -
    """
    disk.write("etc/cryptsetup-keys.d/found.key")
    disk.write("etc/crypttab", unattended)
    assert disk.problems(its_shell) == {}
    for rest in ("none luks,discard", "", "-\r", "group luks,keyscript=decrypt_keyctl"):
        disk.write("etc/crypttab", f"{unattended}sda5_crypt UUID=6 {rest}\n")
        assert "passphrase of sda5_crypt" in disk.problems(its_shell)["passphrase"]
    disk.write("usr/bin/clevis")
    assert disk.problems(its_shell) == {}


def test_the_passphrase_of_a_root_device_outside_crypttab(disk: BootDisk) -> None:
    options = f"BOOT_IMAGE=/boot/vmlinuz-{OLD} cryptdevice=UUID=1:root"
    disk.write("proc/cmdline", f"{options}\n")
    assert "UUID=1:root" in disk.problems()["passphrase"]
    disk.write("proc/cmdline", f"{options} cryptkey=rootfs:/key\n")
    assert disk.problems() == {}
    disk.write("proc/mounts", "rpool/ROOT/pve-1 / zfs rw 0 0\n")
    answers = 'case "$5 $6" in "encryptionroot rpool/ROOT/pve-1") echo rpool/ROOT ;; "keylocation rpool/ROOT") echo'
    disk.program("zfs", f"{answers} file:///key ;; *) exit 1 ;; esac")
    assert disk.problems() == {}
    disk.program("zfs", f"{answers} prompt ;; *) exit 1 ;; esac")
    assert "passphrase of rpool/ROOT." in disk.problems()["passphrase"]


def test_a_patch_names_the_passphrase_only_if_a_reboot_is_due(disk: BootDisk) -> None:
    disk.write("etc/crypttab", "root UUID=1 none luks\n")
    assert reported(disk, "required=false; report_next_boot") == []
    kernel = f"proxmox-kernel-{NEWER}-signed\t\t6.17.2-1\n"
    for setting, plan in (("required=true", ""), ("reboot_rule=always", ""), ("required=false", kernel)):
        assert [one.subject for one in reported(disk, f"{setting}; report_next_boot", plan)] == ["passphrase"]
    disk.write("etc/nanny-ops/next-boot-ignore", "passphrase\n")
    assert reported(disk, "required=true; report_next_boot") == []
    assert disk.problems() == {}


@each_shell
def test_the_next_kernel_must_know_the_active_features_of_a_pool(disk: BootDisk, its_shell: list[str]) -> None:
    common, expansion = "\0com.delphix:hole_birth\0", "\0org.openzfs:raidz_expansion\0"
    disk.write(f"lib/modules/{OLD}/zfs/zfs.ko", common + expansion)
    disk.write(f"lib/modules/{NEW}/zfs/zfs.ko", common)
    rows = "printf 'size\\t1T\\nfeature@hole_birth\\tactive\\nfeature@raidz_expansion\\t%s\\n'"
    disk.program("zpool", f"{rows} enabled")
    assert disk.problems(its_shell) == {}
    disk.program("zpool", f"{rows} active")
    assert "active feature raidz_expansion." in disk.problems(its_shell)["zfs"]
    disk.write(f"lib/modules/{NEW}/zfs/zfs.ko", common + expansion)
    assert disk.problems(its_shell) == {}


@each_shell
def test_fstab_counts_only_where_a_missing_disk_stops_the_boot(disk: BootDisk, its_shell: list[str]) -> None:
    harmless = """UUID="ab-12" /srv ext4 defaults
        #UUID=gone /old ext4 defaults
        UUID=gone none swap sw
        UUID=gone /usb ext4 defaults,nofail\r
        /dev/sr0 /media/cdrom udf,iso9660 user,noauto
        /dev/sdx /iscsi xfs _netdev
        /dev/sdy /late xfs x-systemd.automount
        /dev/mapper/vault /vault ext4 defaults
        LABEL=My\\040Disk /mine ext4 defaults
        nas:/export /nas nfs defaults
        //nas/share /share cifs defaults
        tank/data /data zfs defaults
    """
    disk.write("dev/disk/by-uuid/ab-12")
    disk.write("etc/crypttab", "vault UUID=ab-12 /etc/vault.key\n")
    disk.write("etc/fstab", harmless)
    assert disk.problems(its_shell) == {}
    disk.write("etc/fstab", f"{harmless}UUID=gone /backup ext4 defaults 0 2")
    assert "/backup" in disk.problems(its_shell)["fstab"]


@each_shell
def test_only_the_efi_loaders_in_use_must_be_whole(disk: BootDisk, its_shell: list[str]) -> None:
    # The headers of DOS and PE, and one section of 512 bytes at 512.
    program = struct.pack("<2s58xI4s2xH16x16xII", b"MZ", 64, b"PE", 1, 512, 512).ljust(1024, b"\0")
    variable = "sys/firmware/efi/efivars/Boot{}-8be4df61-93ca-11d2-aa0d-00e098032b8c"
    disk.write(variable.format("Current"), b"\6\0\0\0\x0a\0")
    disk.write(variable.format("000A"), "\7debian\0\4\\EFI\\debian\\shimx64.efi\0\uff7f".encode("utf-16-le"))
    disk.write("boot/efi/EFI/ubuntu/grubx64.efi", "left over")
    disk.write("boot/efi/EFI/debian/shimx64.efi", program)
    grub = disk.write("boot/efi/EFI/debian/grubx64.efi", program)
    disk.write("usr/lib/grub/x86_64-efi/kernel.img")
    assert printed(disk, "report_outdated_loaders") == ""
    os.utime(grub, (1, 1))
    assert "grubx64.efi" in printed(disk, "dry_run=false; report_next_boot")
    assert disk.problems(its_shell) == {}
    for damaged in (program[:900], bytes(1024)):
        grub.write_bytes(damaged)
        assert "grubx64.efi" in disk.problems(its_shell)["loader"]
