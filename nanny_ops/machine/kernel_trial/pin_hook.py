"""The hook of dpkg that writes a kernel pin to the ESPs again after an update has removed it there.

Each update of GRUB, shim or systemd-boot runs ``proxmox-boot-tool reinit``, which makes the newest kernel the default
of systemd-boot. dpkg runs the hook after its triggers, whoever has started dpkg, and also after a package has failed.
The hook is a shell script, so that it works while the agent is replaced, and after the agent is removed.
"""

import shlex

from nanny_ops.machine.kernel_trial import boot_files
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.patch_scripts.assembled import FOLDER

SETTING = "etc/dpkg/dpkg.cfg.d/nanny-ops-pin"
SCRIPT = "etc/kernel/nanny-ops-pin.sh"
_HEAD = "# Written by nanny-ops: keeps the pinned kernel the default after an update of the boot loader.\n"
_MAIN = """
# A refresh changes no EFI variable, so only the files on the ESPs count here.
efi_variable() { :; }
report_lost_pin() {
    is_bootable_esp || return 0
    read_esp
    [ "$(default_entry | cut -d ' ' -f 1)" = "$pinned" ] || echo lost
}
pinned=$(pinned_kernels | head -n 1) boot_kernels=''
[ -e "$root/boot/vmlinuz-$pinned" ] && [ -s "$root/etc/kernel/proxmox-boot-uuids" ] || exit 0
case $(in_each_esp report_lost_pin | grep -x lost) in '') exit 0 ;; esac
echo "nanny-ops: making the pinned kernel $pinned the default again."
if is_started_by_grub; then update-grub; fi
proxmox-boot-tool refresh
"""


def install(node: Node) -> None:
    """Write the hook. Raises OSError."""
    functions = "".join((FOLDER / name).read_text("ascii") for name in ("next_boot.sh", "boot_loader.sh"))
    root = shlex.quote(str(node.root).rstrip("/"))
    boot_files.write(node.root / SCRIPT, f"{_HEAD}export LC_ALL=C\nroot={root}\n{functions}{_MAIN}", 0o644)
    (node.root / SETTING).parent.mkdir(parents=True, exist_ok=True)
    # dpkg fails if a hook does.
    command = f"sh {shlex.quote(str(node.root / SCRIPT))} </dev/null || true"
    boot_files.write(node.root / SETTING, f"{_HEAD}post-invoke={command}\n", 0o644)


def remove(node: Node) -> None:
    """Remove the hook if it exists. Raises OSError."""
    for name in (SETTING, SCRIPT):
        boot_files.remove(node.root / name)
