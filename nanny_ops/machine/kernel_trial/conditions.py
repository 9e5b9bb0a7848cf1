"""Decide whether a node can give a kernel a trial boot. Nothing here writes."""

from collections.abc import Sequence

from nanny_ops.errors import MachineError, ProgramMissing
from nanny_ops.machine.kernel_trial import esp, menus, pin, systemd_boot
from nanny_ops.machine.kernel_trial.menus import Menu
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.procedure import next_boot
from nanny_ops.protocol.agents.kernels import REFRESH

#: The length of ``KernelTrialOutlook.obstacle``.
MAX_TEXT = 500


def obstacle(node: Node, kernels: Sequence[str] = ()) -> str:
    """Return why no trial boot is possible; empty if one is possible. This needs root, to read the ESPs.

    Each of ``kernels`` must also have a complete entry in every menu, and pass the check of the next boot.
    """
    try:
        reason = pin.obstacle(node) or _passphrase(node) or _loader(node, kernels) or _programs(node)
        reason = reason or _kernels(node, kernels)
    except (MachineError, OSError) as error:
        reason = f"The boot configuration cannot be checked. {error}"
    return reason.encode("utf-8", "replace").decode()[:MAX_TEXT]


def _passphrase(node: Node) -> str:
    """Look for a passphrase: the timer would reset the waiting node, and the old kernel would wait as well."""
    for words in (line.partition("#")[0].split() for line in node.read("etc/crypttab").splitlines()):
        key, options = "".join(words[2:3]), "".join(words[3:4]).split(",")
        has_script = any(option.startswith("keyscript=") for option in options)
        if words and "noauto" not in options and (key in ("", "none", "-") or has_script):
            return f"The encrypted device {words[0]} may need a passphrase at boot."
    for source, mount_point, kind, *_ in map(str.split, node.read("proc/mounts").splitlines()):
        is_zfs_root = (mount_point, kind) == ("/", "zfs")
        if is_zfs_root and node.output("zfs", "get", "-H", "-o", "value", "encryption", source).strip() != "off":
            return f"The encrypted dataset {source} may need a passphrase at boot."
    return ""


def _loader(node: Node, kernels: Sequence[str]) -> str:
    kind = menus.running_loader(node)
    if kind is None:
        return "The node was started by neither GRUB nor systemd-boot."
    if kind is systemd_boot.Menu and not esp.of_boot_tool(node):
        return "systemd-boot is not managed by proxmox-boot-tool on this node."
    with esp.open_all(node) as partitions:
        if not partitions:
            return "The boot disk has no EFI system partition, on which GRUB could note that it has tried the kernel."
        found = menus.find(node, partitions)
        if not found:
            return "The configuration of the boot loader was not found. See 'proxmox-boot-tool status'."
        for menu in found:
            if not isinstance(menu, kind):
                return f"The node was started by another boot loader than the one in {menu.name}."
            if reason := menu.obstacle() or _default(node, menu) or _entries(node, menu, kernels):
                return reason
    return ""


def _default(node: Node, menu: Menu) -> str:
    default, own = menu.default(), pin.own(node)
    if default and pin.is_left_over(node, default):
        return f"The default boot entry in {menu.name} is left over from a removed kernel pin. Run '{REFRESH}'."
    if default and not (own and default == menu.selector(own.kernel)):
        return f"The admin has set the default boot entry in {menu.name}: {default}."
    return ""


def _entries(node: Node, menu: Menu, kernels: Sequence[str]) -> str:
    for kernel in kernels:
        try:
            files = menu.files(kernel)
        except MachineError as error:
            return str(error)
        for file in files:
            size, original = file.stat().st_size if file.exists() else 0, node.root / "boot" / file.name
            if not size or (original.exists() and size != original.stat().st_size):
                return f"The file {file.name} for {menu.name} is missing, outdated or truncated."
    return ""


def _programs(node: Node) -> str:
    if not (node.root / "usr/share/initramfs-tools/init").exists():
        return "The reset timer needs an initramfs that is built by initramfs-tools."
    needed = [(pin.TOOL, "help")]
    if menus.running_loader(node) is systemd_boot.Menu:
        needed.append(("bootctl", "--version"))
    for argv in needed:
        try:
            node.start(*argv)
        except ProgramMissing:
            return f"The program {argv[0]} is not installed."
    return ""


def _kernels(node: Node, kernels: Sequence[str]) -> str:
    checks = (next_boot.of_kernel(kernel, node.root, node.run) for kernel in kernels)
    return next((check.text for check in checks if check.end), "")
