"""The trial boot under GRUB.

A ``custom.cfg`` beside each ``grub.cfg`` makes the old kernel the default. It chooses the trial entry only after GRUB
has marked a flag as used. The flag is on an ESP, because GRUB cannot write to LVM or ZFS. ``update-grub`` and
``proxmox-boot-tool refresh`` leave all of these files alone.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import boot_files, esp, timer
from nanny_ops.machine.kernel_trial.esp import Esp
from nanny_ops.machine.kernel_trial.node import read_text

FLAG = f"{esp.FOLDER}/trial.env"
CUSTOM = "grub/custom.cfg"
_BEGIN = "# Begin of the trial boot of nanny-ops, which removes these lines afterwards.\n"
_END = "# End of the trial boot of nanny-ops.\n"
_OWN_LINES = re.compile(f"{re.escape(_BEGIN)}.*?{re.escape(_END)}", re.DOTALL)
_ITEM = re.compile(r"\s*(menuentry|submenu)\s(?:.*(?:\$menuentry_id_option|--id)\s+'?([\w.+~:/-]+))?")
_DEFAULT = re.compile(r'^\s*set default="?([^"\n]*)', re.MULTILINE)
_PROTECTED = re.compile(r"^\s*set (superusers=|check_signatures=\W?enforce)", re.MULTILINE)
# The flag is read again after it is saved, in case the firmware drops the write without an error.
_SCRIPT = """\
set default="{old}"
insmod part_gpt
insmod part_msdos
insmod fat
set nanny_trial=
if search --no-floppy --fs-uuid --set=nanny_esp {uuid}; then
  if [ -s "($nanny_esp)/{flag}" ]; then
    load_env --file "($nanny_esp)/{flag}" nanny_trial
  fi
fi
if [ "$nanny_trial" = armed ]; then
  set nanny_trial=used
  save_env --file "($nanny_esp)/{flag}" nanny_trial
  set nanny_trial=
  load_env --file "($nanny_esp)/{flag}" nanny_trial
  if [ "$nanny_trial" = used ]; then
    set default=nanny-ops-trial
    menuentry 'Trial boot of {new} (nanny-ops)' --id nanny-ops-trial {{
{preparation}
      if {linux}; then
        if {initrd} "($nanny_esp)/{timer}"; then
          boot
        fi
      fi
      reboot
    }}
  fi
fi
"""


@dataclass(frozen=True)
class _Entry:
    #: The value of ``default`` that selects the entry.
    selector: str
    lines: list[str]

    def command(self, name: str) -> str:
        return next((line for line in self.lines if re.match(rf"{name}(efi)?\s", line)), "")


@dataclass(frozen=True)
class Menu:
    """One ``grub.cfg``. ``folder`` is /boot or an ESP, and contains the kernels and the directory ``grub``."""

    name: str
    folder: Path

    def obstacle(self) -> str:
        """Return why this menu allows no trial boot, apart from its default; empty if it allows one."""
        config = self._config()
        custom = self.folder / CUSTOM
        if custom.is_symlink() or (custom.exists() and not _OWN_LINES.fullmatch(read_text(custom))):
            return f"GRUB has a custom.cfg in {self.name}, which nanny-ops does not change."
        if not re.search(r"^\s*source .*custom\.cfg", config, re.MULTILINE):
            return f"The grub.cfg in {self.name} does not read custom.cfg. See /etc/grub.d/41_custom."
        if _PROTECTED.search(config):
            return "GRUB requires a password or signed files."
        if re.search(r"^\s*savedefault\s*$", config, re.MULTILINE):
            return "GRUB saves the entry that it starts as its default (GRUB_SAVEDEFAULT)."
        return ""

    def default(self) -> str:
        """Return the entry that is chosen when no trial is armed; empty if that is the newest kernel."""
        lines = read_text(self.folder / "grub/grubenv").splitlines()
        saved = dict(line.split("=", 1) for line in lines if "=" in line)
        values = [value for value in _DEFAULT.findall(self._config()) if "next_entry" not in value]
        chosen = values[-1] if values else ""
        chosen = saved.get("next_entry") or (saved.get("saved_entry", "") if "saved_entry" in chosen else chosen)
        return "" if chosen == "0" else chosen

    def selector(self, kernel: str) -> str:
        """Return the default that selects a kernel. Raises MachineError if the kernel has no entry."""
        return self.entry(kernel).selector

    def files(self, kernel: str) -> list[Path]:
        """Return the kernel image and the initramfs files that the entry of a kernel loads. Raises MachineError."""
        entry = self.entry(kernel)
        paths = [entry.command("linux").split()[1], *entry.command("initrd").split()[1:]]
        return [self.folder / path.rpartition("/")[2] for path in paths if "$" not in path]

    def entry(self, kernel: str) -> _Entry:
        """Return the entry that ``update-grub`` has written for a kernel. Raises MachineError."""
        submenu = ""
        entry: _Entry | None = None
        is_wanted = False
        for line in map(str.strip, self._config().splitlines()):
            if item := _ITEM.match(line):
                if item[1] == "submenu":
                    submenu = f"{item[2]}>"
                else:
                    entry = _Entry(f"{submenu}{item[2]}", [])
                    is_wanted = (item[2] or "").startswith(f"gnulinux-{kernel}-advanced-")
            elif line != "}":
                if entry:
                    entry.lines.append(line)
            elif entry is None:
                submenu = ""
            elif is_wanted and entry.command("linux") and entry.command("initrd"):
                return entry
            else:
                entry = None
        raise MachineError(f"GRUB has no entry with an initramfs for the kernel {kernel} in {self.name}.")

    def _config(self) -> str:
        return read_text(self.folder / "grub/grub.cfg")


def arm(menus: Sequence[Menu], flag_esp: Esp, old: str, new: str, reset_seconds: int) -> None:
    """Make ``old`` the default of all menus, and then let GRUB start ``new`` once. Raises MachineError and OSError."""
    for menu in menus:
        boot_files.write(menu.folder / CUSTOM, _custom(menu, flag_esp, old, new))
    boot_files.write(flag_esp.path / timer.FILE, timer.initramfs(reset_seconds))
    # GRUB overwrites the block in place, so the file must have its full size.
    boot_files.write(flag_esp.path / FLAG, "# GRUB Environment Block\nnanny_trial=armed\n".ljust(1024, "#"))


def _custom(menu: Menu, flag_esp: Esp, old: str, new: str) -> str:
    entry = menu.entry(new)
    linux, initrd = entry.command("linux"), entry.command("initrd")
    script = _SCRIPT.format(
        old=menu.selector(old),
        new=new,
        uuid=flag_esp.uuid,
        flag=FLAG,
        timer=timer.FILE,
        preparation="\n".join(f"      {line}" for line in entry.lines if line not in (linux, initrd)),
        linux=timer.with_trial_options(linux),
        initrd=initrd,
    )
    return f"{_BEGIN}{script}{_END}"


def was_started(partition: Esp) -> bool:
    """Return whether this ESP has the flag, and GRUB has used it."""
    return "nanny_trial=used" in read_text(partition.path / FLAG).splitlines()


def cancel(partition: Esp) -> None:
    """Remove the flag. The old kernel remains the default."""
    boot_files.remove(partition.path / FLAG)


def keep_default(menu: Menu, old: str) -> None:
    """Reduce our lines to the default ``old``, under the ID that the menu has now. Raises MachineError and OSError."""
    rest = _OWN_LINES.sub("", read_text(menu.folder / CUSTOM))
    boot_files.write(menu.folder / CUSTOM, f'{_BEGIN}set default="{menu.selector(old)}"\n{_END}{rest}')


def clean(folder: Path) -> None:
    """Remove our lines from the ``custom.cfg`` in /boot or on an ESP, and keep any that the admin has added."""
    boot_files.remove_temporary(folder / CUSTOM)
    rest, count = _OWN_LINES.subn("", read_text(folder / CUSTOM))
    if count and rest:
        boot_files.write(folder / CUSTOM, rest)
    elif count:
        boot_files.remove(folder / CUSTOM)
