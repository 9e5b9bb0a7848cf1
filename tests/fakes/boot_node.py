"""A node's boot files in a temporary directory, with stand-ins for its programs and a model of its boot loaders.

The model reads the files as the loaders do, but runs no GRUB script; the QEMU shard boots the real loaders.
"""

import fnmatch
import json
import re
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

from nanny_ops.errors import ProgramMissing
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.run import ProcessResult
from nanny_ops.patch_scripts.assembled import NEXT_BOOT_END

OLD, NEW, NEWER = "6.14.11-4-pve", "6.17.2-1-pve", "6.17.4-1-pve"
ESP_TYPE = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b"
#: The ESP of a guest's disk, which the node also sees.
GUEST_ESP = "9999-0000"
#: The kind of installation, and the number of its ESPs.
LAYOUTS = [
    ("grub-mounted", 1), ("grub-unmounted", 1), ("grub-unmounted", 2), ("tool-grub-bios", 1), ("tool-grub-uefi", 2),
    ("tool-systemd-boot", 1), ("tool-systemd-boot", 2),
]  # fmt: skip
_ROOT_ID = "5c1f0a52-77aa"
_GRUB_PIN = "etc/default/grub.d/proxmox-kernel-pin.cfg"
#: The kernels that 'apt autoremove' keeps.
PROTECTED = "etc/apt/apt.conf.d/76pveconf"


def _entry(kernel: str, folder: str, identifier: str, options: str = "quiet") -> str:
    return (
        f"menuentry 'Proxmox VE, with Linux {kernel}' --class os $menuentry_id_option '{identifier}-{_ROOT_ID}' {{\n"
        "\tinsmod gzio\n\tif [ x$grub_platform = xxen ]; then insmod xzio; fi\n"
        f"\techo\t'Loading Linux {kernel} ...'\n"
        f"\tlinux\t{folder}/vmlinuz-{kernel} root=/dev/mapper/pve-root ro  {options}\n"
        f"\tinitrd\t{folder}/initrd.img-{kernel}\n}}\n"
    )


def selector(kernel: str, root_id: str = _ROOT_ID) -> str:
    """Return GRUB's default for a kernel, as proxmox-boot-tool sets it."""
    return f"gnulinux-advanced-{root_id}>gnulinux-{kernel}-advanced-{root_id}"


def _grub_cfg(kernels: Sequence[str], folder: str, default: str, root_id: str) -> str:
    advanced = "".join(
        _entry(kernel, folder, f"gnulinux-{kernel}-recovery", "single")
        + _entry(kernel, folder, f"gnulinux-{kernel}-advanced")
        for kernel in reversed(kernels)
    )
    return (
        (
            'if [ "${next_entry}" ] ; then\n   set default="${next_entry}"\nelse\n'
            '   set default="DEFAULT"\nfi\nmenuentry_id_option="--id"\n'
            "export menuentry_id_option\n"
            "function savedefault {\n  save_env saved_entry\n}\nset timeout=0\n"
            + _entry(kernels[-1], folder, "gnulinux-simple")
            + f"submenu 'Advanced options' $menuentry_id_option 'gnulinux-advanced-{_ROOT_ID}' {{\n{advanced}}}\n"
            "if [ -f  ${config_directory}/custom.cfg ]; then\n  source ${config_directory}/custom.cfg\nfi\n"
        )
        .replace(_ROOT_ID, root_id)
        .replace("DEFAULT", default)
    )


class BootNode:
    """A node that runs the kernel OLD and has installed NEW."""

    def __init__(self, root: Path, layout: str, count: int = 1) -> None:
        self.root, self.layout = root, layout
        self.node = Node(root, self.run)
        self.uuids = [f"AB12-000{number}" for number in range(count)]
        self.kernels: list[str] = []
        self.commands: list[list[str]] = []
        #: Programs that are not installed, and words that make a command fail.
        self.missing: set[str] = set()
        self.failing: set[str] = set()
        self.kernel_problems: dict[str, str] = {}
        self.encryption = "off"
        #: The end of the IDs in a new grub.cfg. It has the names of the disks if GRUB cannot read the root file system.
        self.root_id = _ROOT_ID
        self.after_write: Callable[[], None] = lambda: None
        for uuid in (*self.uuids, GUEST_ESP):
            self.esp(uuid).mkdir(parents=True)
            self.write(f"dev/disk/by-uuid/{uuid}", "")
        for folder in ("etc/default/grub.d", "etc/dpkg/dpkg.cfg.d"):
            (root / folder).mkdir(parents=True)
        self.write("usr/share/initramfs-tools/init", "")
        self.write("etc/kernel/cmdline", "root=/dev/mapper/pve-root quiet\n")
        self.write("proc/mounts", "/dev/mapper/pve-root / ext4 rw 0 0\n")
        self.write("proc/cmdline", f"BOOT_IMAGE=/boot/vmlinuz-{OLD} ro\n")
        if layout not in ("grub-unmounted", "tool-grub-bios"):
            (root / "sys/firmware/efi/efivars").mkdir(parents=True)
        if layout == "grub-mounted":
            self.write("proc/mounts", f"/dev/disk/by-uuid/{self.uuids[0]} /boot/efi vfat rw 0 0\n")
        if layout.startswith("tool"):
            self.write("etc/kernel/proxmox-boot-uuids", "\n".join([*self.uuids, "DEAD-0000\n"]))
        if layout == "tool-grub-uefi":
            for uuid in self.uuids:
                self.write(self.esp(uuid) / "EFI/proxmox/grubx64.efi", "GRUB")
        if layout == "tool-systemd-boot":
            self.write("proc/cmdline", "root=/dev/mapper/pve-root quiet\n")
            self.set_variable("LoaderInfo", "systemd-boot 257.8")
        self.install(OLD)
        self.install(NEW)

    def esp(self, uuid: str) -> Path:
        """Return the directory that stands for an ESP."""
        is_mounted = self.layout == "grub-mounted" and uuid != GUEST_ESP
        return self.root / ("boot/efi" if is_mounted else f"partitions/{uuid}")

    def menu_folder(self, uuid: str) -> Path:
        """Return the directory with the menu that the firmware reaches through an ESP."""
        return self.esp(uuid) if self.layout.startswith("tool") else self.root / "boot"

    def write(self, name: str | Path, text: str) -> None:
        """Write a file, with its directories."""
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def files(self) -> dict[str, bytes | None]:
        """Return all that survives a power cut; a directory has no content."""
        found = {str(path.relative_to(self.root)): path for path in self.root.rglob("*")}
        lasting = {name: path for name, path in found.items() if not name.startswith(("run", "proc"))}
        return {name: path.read_bytes() if path.is_file() else None for name, path in lasting.items()}

    def install(self, kernel: str) -> None:
        """Install a kernel, which refreshes the menus."""
        self.kernels.append(kernel)
        for name in ("vmlinuz", "initrd.img"):
            self.write(f"boot/{name}-{kernel}", f"{name} of {kernel}")
        self.refresh()
        self.update_grub()

    def update_grub(self, esp: Path | None = None) -> None:
        """Write the menu in /boot, or on an ESP."""
        default = "".join(re.findall('"(.*)"', self.node.read(_GRUB_PIN))) or "0"
        menu = _grub_cfg(self.kernels, "" if esp else "/boot", default, self.root_id)
        self.write((esp or self.root / "boot") / "grub/grub.cfg", menu)

    def _pinned(self) -> str:
        return (self.node.read("etc/kernel/next-boot-pin") or self.node.read("etc/kernel/proxmox-boot-pin")).strip()

    def _set_grub_default(self) -> None:
        """Name the entry of the pinned kernel by the IDs in /boot/grub/grub.cfg, however old that file is."""
        (self.root / _GRUB_PIN).unlink(missing_ok=True)
        if self._pinned():
            root_id = re.findall("'gnulinux-advanced-(.*)'", self.node.read("boot/grub/grub.cfg"))[0]
            self.write(_GRUB_PIN, f'GRUB_DEFAULT="{selector(self._pinned(), root_id)}"\n')

    def refresh(self) -> None:
        """Do what 'proxmox-boot-tool refresh' does. It leaves /boot alone, and skips an ESP that it cannot mount."""
        pinned = self._pinned()
        self.write(PROTECTED, " ".join(sorted({*self.kernels[-2:], pinned} - {""})))
        for uuid in self.uuids if self.layout.startswith("tool") else ():
            if f"refresh {uuid}" in self.failing:
                continue
            esp, has_entries = self.esp(uuid), self.layout == "tool-systemd-boot"
            for kernel in self.kernels:
                folder = f"EFI/proxmox/{kernel}/" if has_entries else ""
                for name in ("vmlinuz", "initrd.img"):
                    self.write(esp / f"{folder}{name}-{kernel}", f"{name} of {kernel}")
                if has_entries:
                    self.write(
                        esp / f"loader/entries/proxmox-{kernel}.conf",
                        f"title    Proxmox VE\nversion  {kernel}\noptions  root=/dev/mapper/pve-root quiet\n"
                        f"linux    /{folder}vmlinuz-{kernel}\ninitrd   /{folder}initrd.img-{kernel}\n",
                    )
            if has_entries:
                self.write(esp / "loader/loader.conf", f"default proxmox-{f'{pinned}.conf' if pinned else '*'}\n")
            else:
                self._set_grub_default()
                self.update_grub(esp)

    def _variable(self, name: str) -> Path:
        return self.root / f"sys/firmware/efi/efivars/{name}-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"

    def set_variable(self, name: str, value: str) -> None:
        """Set an EFI variable, or remove it if the value is empty."""
        self._variable(name).unlink(missing_ok=True)
        if value:
            self._variable(name).write_bytes(b"\7\0\0\0" + f"{value}\0".encode("utf-16-le"))

    def variable(self, name: str) -> str:
        """Return an EFI variable."""
        return self._variable(name).read_bytes()[4:-2].decode("utf-16-le") if self._variable(name).exists() else ""

    def boots(self, uuid: str, *, consume: bool = False) -> str:
        """Return the kernel that a boot through an ESP starts, after "trial of" for a trial. Its files must exist."""
        kernel, options, files = (self._systemd_boot if "systemd" in self.layout else self._grub)(uuid, consume)
        assert all(file.stat().st_size for file in files)
        is_trial = "nanny_ops.trial=1" in options.split()
        assert is_trial == ("panic=10" in options.split()) == (files[-1].name == "timer.img")
        assert "root=/dev/mapper/pve-root" in options
        assert "single" not in options
        if consume:
            self.write("proc/cmdline", options if "systemd" in self.layout else f"BOOT_IMAGE=/vmlinuz {options}")
        return f"trial of {kernel}" if is_trial else kernel

    def _grub(self, uuid: str, consume: bool) -> tuple[str, str, list[Path]]:
        folder = self.menu_folder(uuid)
        config, custom = (self.node.read(str(folder / "grub" / name)) for name in ("grub.cfg", "custom.cfg"))
        if search := re.search(r"--set=nanny_esp (\S+);", custom):
            flag = self.esp(search[1]) / "nanny-ops/trial.env"
            if flag.exists() and "\nnanny_trial=armed\n" in flag.read_text():
                assert flag.stat().st_size == 1024
                if consume:
                    flag.write_text(flag.read_text().replace("armed\n", "used\n#"))
                kernel, options = re.findall(r"if linux\s\S*vmlinuz-(\S+) (.*); then", custom)[0]
                initrd, timer = re.findall(r'if initrd\s\S*/(\S+) "\(\$nanny_esp\)/(\S+)"', custom)[0]
                return kernel, options, [folder / f"vmlinuz-{kernel}", folder / initrd, self.esp(search[1]) / timer]
        default = re.findall(r'set default="(.*)"', config + custom)[-1]
        root_id = re.findall("'gnulinux-advanced-(.*)'", config)[0]
        # GRUB starts the first entry if the default names none.
        kernel = next((one for one in self.kernels if selector(one, root_id) == default), self.kernels[-1])
        return kernel, "root=/dev/mapper/pve-root", [folder / f"vmlinuz-{kernel}", folder / f"initrd.img-{kernel}"]

    def _systemd_boot(self, uuid: str, consume: bool) -> tuple[str, str, list[Path]]:
        esp = self.esp(uuid)
        names = sorted(path.name for path in (esp / "loader/entries").glob("*.conf"))
        configured = (esp / "loader/loader.conf").read_text().split()[-1]
        pattern = self.variable("LoaderEntryOneShot") or self.variable("LoaderEntryDefault") or configured
        if consume:
            self.set_variable("LoaderEntryOneShot", "")
        entry = (esp / "loader/entries" / fnmatch.filter(names, pattern)[-1]).read_text()
        files = [esp / path for path in re.findall(r"^(?:linux|initrd) +/(\S+)", entry, re.MULTILINE)]
        return files[0].name.removeprefix("vmlinuz-"), " ".join(re.findall(r"options +(.*)", entry)), files

    def run(self, argv: list[str], **_: object) -> ProcessResult:
        """Stand in for the programs of the node."""
        self.commands.append(argv)
        if argv[0] in self.missing:
            raise ProgramMissing(f"{argv[0]} is not installed.")
        if any(word.endswith(failing) for word in argv for failing in self.failing):
            return ProcessResult(argv=tuple(argv), exit_code=1, stdout=b"", stderr=b"Input/output error\n")
        return ProcessResult(argv=tuple(argv), exit_code=0, stdout=self._output(argv).encode(), stderr=b"")

    def _output(self, argv: list[str]) -> str:
        match argv:
            case ["mount", "-t", "vfat", "-o", _, device, place]:
                Path(place).rmdir()
                Path(place).symlink_to(self.esp(Path(device).name))
            case ["umount", "--lazy", place]:
                Path(place).unlink()
                Path(place).mkdir()
            case ["lsblk", *_]:
                return json.dumps({"blockdevices": [self._disk(uuid) for uuid in (GUEST_ESP, *self.uuids)]})
            case ["bootctl", "set-default" | "set-oneshot" as verb, value]:
                self.set_variable("LoaderEntryDefault" if verb == "set-default" else "LoaderEntryOneShot", value)
                self.after_write()
            case ["proxmox-boot-tool", "kernel", *change]:
                self._pin(change)
            case ["proxmox-boot-tool", "refresh"]:
                self.refresh()
                self.after_write()
            case ["update-grub"]:
                self.update_grub()
                self.after_write()
            case ["zfs", "get", *_]:
                return f"{self.encryption}\n"
            case ["sh", "-c", _, "sh", kernel]:
                return f"{self.kernel_problems.get(kernel, '')}\n{NEXT_BOOT_END}\n"
            case _:
                assert argv[0] == "sync" or argv in (["proxmox-boot-tool", "help"], ["bootctl", "--version"]), argv
        return ""

    def _pin(self, change: list[str]) -> None:
        if change[0] == "pin":
            self.write("etc/kernel/proxmox-boot-pin", f"{change[1]}\n")
        else:
            for name in ("proxmox-boot-pin", "next-boot-pin"):
                (self.root / "etc/kernel" / name).unlink(missing_ok=True)
        self.after_write()
        if not self.layout.startswith("tool"):  # ESPs get the change only with a refresh
            self._set_grub_default()
            self.update_grub()
            self.after_write()

    def _disk(self, uuid: str) -> dict[str, object]:
        def device(kind: str, mounted: str | None = None, **more: object) -> dict[str, object]:
            return {"type": kind, "fstype": None, "uuid": None, "parttype": None, "mountpoints": [mounted], **more}

        is_own = uuid != GUEST_ESP
        mounted = "/boot/efi" if is_own and self.layout == "grub-mounted" else None
        esp = device("part", mounted, fstype="vfat", uuid=uuid, parttype=ESP_TYPE)
        volumes = device("part", fstype="LVM2_member", children=[device("lvm", "/" if is_own else None)])
        return device("disk", children=[device("part"), esp, volumes])

    def remove_esps(self) -> None:
        """Leave only the ESP of a guest."""
        for uuid in self.uuids:
            shutil.rmtree(self.esp(uuid))
        self.uuids = []
