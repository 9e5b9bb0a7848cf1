"""A root shell on a simulated node, for the commands that open a kept state.

Its paths lead into the node's folder, and its ``btrfs``, ``mount`` and ``umount`` are SIMULATED by copies and links.
"""

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo.node import investigation
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.run import run

SECONDS = 60
_PROGRAMS = {
    "btrfs": """case "$1 $2" in
  'subvolume snapshot') [ ! -e "$4" ] && cp -a "$3" "$4" ;;
  'subvolume delete') rm -r "$3" ;;
  *) echo "btrfs: simulated: unknown command $*" >&2; exit 1 ;;
esac""",
    "mount": """shift $(($# - 2))
[ -e "$1" ] || { echo "mount: $2: special device $1 does not exist." >&2; exit 32; }
mkdir -p "$2" && for entry in "$1"/*; do ln -s "$entry" "$2"; done""",
    "umount": 'for folder; do find "$folder" -mindepth 1 -maxdepth 1 -type l -delete || exit 32; done',
}


def beside(lab: Lab, vmid: int) -> SimulatedGuest:
    """Return the node of a container, with that container's snapshots where a Btrfs storage has them."""
    guest = lab.cluster.guests[vmid]
    node = investigation.system_of(lab, next(one for one in lab.nodes if one.name == guest.node))
    for name, script in _PROGRAMS.items():
        node.add_program(name, f"#!/bin/sh\n{script}\n")
    (node.rootfs / "mnt").mkdir(exist_ok=True)
    storage, _, disk = guest.volumes[0].volid.partition(":")
    images = node.rootfs / lab.cluster.storages[storage].path.lstrip("/") / "images"
    for kept in (lab.power.backend(guest).rootfs.parent / "kept").iterdir():
        subvolume = images / f"{disk.removesuffix('.raw')}@{kept.name}"
        if not subvolume.exists():
            subvolume.mkdir(parents=True)
            (subvolume / "disk.raw").symlink_to(kept)
    return node


def execute(node: SimulatedGuest, line: str) -> str:
    """Run a line of shell on a node, and return its output. Raises MachineError."""
    programs = node.directory / "bin"
    done = run([str(programs / "sh"), "-ec", node.rewrite(line)], timeout=SECONDS, env={"PATH": str(programs)})
    if done.exit_code != 0:
        raise MachineError(f"'{line}' has failed: {done.stderr.decode(errors='replace')}")
    return done.stdout.decode(errors="replace")
