"""The kernel pin that nanny-ops sets through proxmox-boot-tool, and how it is told from an admin's pin."""

import json
from contextlib import suppress
from dataclasses import asdict, fields, replace
from fnmatch import fnmatchcase

from nanny_ops.errors import MachineError
from nanny_ops.machine.kernel_trial import boot_files, esp, grub, menus, pin_hook
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.protocol.kernel_trial import KernelPin

#: Our record of the pin, one line of JSON that everybody may read. Like the pin, it outlasts the agent's package.
RECORD = "etc/kernel/nanny-ops-pin.json"
PIN = "etc/kernel/proxmox-boot-pin"
NEXT_BOOT_PIN = "etc/kernel/next-boot-pin"
TOOL = "proxmox-boot-tool"
#: A pin that was written more seconds than this after our record is the admin's, even if it names the same kernel.
WRITE_SECONDS = 60
TOOL_SECONDS = 600
_GRUB_PIN = "etc/default/grub.d/proxmox-kernel-pin.cfg"


def own(node: Node) -> KernelPin | None:
    """Return our pin; None if there is none, or if the admin has changed or removed it since. Raises OSError."""
    kernel = _first_word(node, PIN)
    try:
        stored = json.loads(node.read(RECORD))
        pin = KernelPin(**{field.name: stored[field.name] for field in fields(KernelPin) if field.name in stored})
    except (ValueError, TypeError):
        return None
    # "replaces" keeps our earlier pin ours if the power fails between the record and the new pin.
    if not kernel or kernel not in (pin.kernel, stored.get("replaces")):
        return None
    delay = (node.root / PIN).stat().st_mtime - (node.root / RECORD).stat().st_mtime
    return replace(pin, kernel=kernel) if delay <= WRITE_SECONDS else None


def pinned_kernel(node: Node) -> str:
    """Return the kernel that any pin selects for the next boot; empty if there is no pin. Raises OSError."""
    return _first_word(node, NEXT_BOOT_PIN) or _first_word(node, PIN)


def of_admin(node: Node) -> str:
    """Return the kernel that the admin has pinned for all boots; empty if there is none. Raises OSError."""
    return "" if own(node) else _first_word(node, PIN)


def is_left_over(node: Node, default: str) -> bool:
    """Return whether the default of a menu is from a pin that was removed without a refresh. Raises OSError."""
    is_of_tool = fnmatchcase(default, "proxmox-*.conf") or f'"{default}"' in node.read(_GRUB_PIN)
    return is_of_tool and _has_esp_list(node) and not pinned_kernel(node)


def obstacle(node: Node) -> str:
    """Return a sentence about the admin's own pin, which nanny-ops never changes; empty if there is none."""
    if kernel := _first_word(node, NEXT_BOOT_PIN):
        return f"The admin has pinned the kernel {kernel} for the next boot."
    if kernel := of_admin(node):
        return f"The admin has pinned the kernel {kernel}."
    if node.read(_GRUB_PIN) and not node.read(RECORD) and not _has_esp_list(node):
        return f"The admin has chosen a kernel in /{_GRUB_PIN}."
    return ""


def set(node: Node, pin: KernelPin) -> None:  # noqa: A001 - always called as pin.set
    """Pin a kernel as ours; call this again after an interruption. Raises MachineError and OSError."""
    if reason := obstacle(node):
        raise MachineError(f"{reason} nanny-ops does not change that pin.")
    if not (node.root / f"boot/vmlinuz-{pin.kernel}").exists():
        raise MachineError(f"The kernel {pin.kernel} is not installed, so it cannot be pinned.")
    record = {**asdict(pin), "replaces": _first_word(node, PIN)}
    boot_files.write(node.root / RECORD, json.dumps(record) + "\n", 0o644)
    if _has_esp_list(node):
        pin_hook.install(node)
    if menus.running_loader(node) is grub.Menu:
        # The tool takes the ID of the entry from /boot/grub/grub.cfg, where it may contain the former name of a disk.
        with suppress(MachineError):  # the pin may work nevertheless, and is verified
            node.output("update-grub", seconds=TOOL_SECONDS)
    _change(node, "pin", pin.kernel)
    verify(node, pin.kernel)


def verify(node: Node, kernel: str) -> None:
    """Raise MachineError unless a pinned kernel is the default of all menus. Raises OSError."""
    # The tool skips an ESP that it cannot mount, and still exits with 0.
    with esp.open_all(node) as partitions:
        for menu in menus.find(node, partitions):
            if (default := menu.default()) != menu.selector(kernel):
                raise MachineError(
                    f"The kernel {kernel} is pinned, but the default in {menu.name} is"
                    f" {default or 'the newest kernel'}. See '{TOOL} status'."
                )


def protect(node: Node) -> None:
    """Give our pin the current hook, and run the hook, before a patch. Raises MachineError and OSError."""
    if own(node) and _has_esp_list(node):
        pin_hook.install(node)
        node.output("sh", str(node.root / pin_hook.SCRIPT), seconds=2 * TOOL_SECONDS)
    elif not pinned_kernel(node):
        pin_hook.remove(node)


def remove(node: Node) -> None:
    """Remove our pin if there is one; call this again after an interruption. Raises MachineError and OSError."""
    if node.read(RECORD) and (own(node) or not _first_word(node, PIN)):
        if reason := obstacle(node):  # the tool would remove the admin's pin for the next boot as well
            raise MachineError(f"{reason} The pin of nanny-ops therefore stays.")
        _change(node, "unpin")
    pin_hook.remove(node)
    boot_files.remove(node.root / RECORD)


def _change(node: Node, *arguments: str) -> None:
    node.output(TOOL, "kernel", *arguments, seconds=TOOL_SECONDS)
    # Also without ESPs: only a refresh adds the pinned kernel to those that 'apt autoremove' keeps.
    node.output(TOOL, "refresh", seconds=TOOL_SECONDS)
    # The tool does not sync. Only these file systems are named, since a dead network storage would block the others.
    node.output("sync", "--file-system", str(node.root / "etc"), str(node.root / "boot"), seconds=TOOL_SECONDS)


def _has_esp_list(node: Node) -> bool:
    return (node.root / esp.TOOL_LIST).exists()


def _first_word(node: Node, name: str) -> str:
    return next(iter(node.read(name).split()), "")
