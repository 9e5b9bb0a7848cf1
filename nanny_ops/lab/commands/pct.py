"""A simulation of Proxmox VE's ``pct``: the same options, exit codes and texts, over this lab's guests of one node.

Started as ``python -m nanny_ops.lab.commands.pct LAB_DIRECTORY NODE PREFIX ARGUMENT...`` by the script in a node's
``bin_dir``. Messages are the real program's, including its habit of ending with 0 when a file could not be copied.
"""

import os
import re
import shlex
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from nanny_ops.errors import MachineError
from nanny_ops.lab.commands.command_line import PCT, Call, Refused
from nanny_ops.lab.guests.guest import GUEST_PATH, CopyFailed, Guest, pull, push

if TYPE_CHECKING:
    from nanny_ops.lab.commands.lab_client import LabClient


@dataclass(frozen=True)
class Node:
    """The lab's directory, this node's name, and what container names begin with."""

    directory: Path
    name: str
    prefix: str

    def conf(self, vmid: int) -> str:
        """Return a container's configuration. Raises Refused with the code that real pct ends with."""
        relative = f"nodes/{self.name}/lxc/{vmid}.conf"
        try:
            return (self.directory / relative).read_text()
        except FileNotFoundError as error:
            raise Refused(f"Configuration file '{relative}' does not exist", 2) from error

    @property
    def client(self) -> "LabClient":
        """Return the client for the lab's process, which only some commands need."""
        from nanny_ops.lab.commands.lab_client import LabClient

        return LabClient(self.directory, self.name)

    def lookup(self, command: str, option: str) -> bool | None:
        """Return whether a command has an option, and whether it is a flag."""
        from nanny_ops.lab.commands.guest_command import schema_lookup

        return schema_lookup(self.client.key.release, "lxc")(command, option)

    def vmids(self) -> list[int]:
        """Return the ids of this node's containers in order."""
        return sorted(int(path.stem) for path in (self.directory / "nodes" / self.name / "lxc").glob("*.conf"))

    def guest(self, vmid: int) -> Guest:
        """Return the real container of this id where there is one, else the simulated guest."""
        # Imported here: each is a large part of the start-up time, and a refused command line needs neither.
        name, containers = f"{self.prefix}-{vmid}", self.directory / "lxc"
        if (containers / name / "rootfs").is_dir():
            from nanny_ops.lab.guests.lxc import Container

            return Container(name, containers)
        from nanny_ops.lab.guests.simulated import SimulatedGuest

        return SimulatedGuest((self.directory / "simulated").resolve() / str(vmid), vmid)


def perform(node: Node, call: Call) -> None:
    """Run a command; ``exec`` never returns. Raises Refused, CopyFailed, MachineError."""
    if call.command == "list":
        _list(node)
    elif call.command in {"push", "pull"}:
        _copy(node, call)
    elif call.command == "exec":
        _exec(node, call)
    elif call.command == "status" and call.options["verbose"] != "1":
        vmid = int(call.words[0])
        node.conf(vmid)
        print(f"status: {'stopped' if node.guest(vmid).pid() is None else 'running'}")
    else:
        from nanny_ops.lab.commands import guest_command

        guest_command.perform(PCT, node.client, "lxc", call)


def _exec(node: Node, call: Call) -> NoReturn:
    if not call.rest:
        raise Refused("missing command at /usr/share/perl5/PVE/CLI/pct.pm line 239.")
    vmid = int(call.words[0])
    node.conf(vmid)
    guest = node.guest(vmid)
    if guest.pid() is None:
        raise Refused(f"container '{vmid}' not running!")
    try:
        guest.replace_process(call.rest, keep_env=call.options["keep-env"] != "0")
    except OSError as error:  # only a simulated guest comes here; lxc-attach prints its own error
        missing = isinstance(error, FileNotFoundError)
        text = f'lxc-attach: {vmid}: simulated guest: {os.strerror(error.errno or 0)} - Failed to exec "{call.rest[0]}"'
        raise Refused(text, 127 if missing else 126) from error


def _copy(node: Node, call: Call) -> None:
    vmid, source, target = int(call.words[0]), call.words[1], call.words[2]
    running = vmid in node.vmids() and node.guest(vmid).pid() is not None
    if call.command == "push":
        if not running:
            raise Refused("can only push files to a running CT")
        push(node.guest(vmid), source, target, **call.options)
    else:
        if not running:
            raise Refused("can only pull files from a running VM at /usr/share/perl5/PVE/CLI/pct.pm line 657.")
        pull(node.guest(vmid), source, target)


def _list(node: Node) -> None:
    rows = [("VMID", "Status", "Lock", "Name")]
    for vmid in node.vmids():
        conf = node.conf(vmid)
        lock, name = (re.search(rf"^{key}: (.+)$", conf, re.MULTILINE) for key in ("lock", "hostname"))
        state = "stopped" if node.guest(vmid).pid() is None else "running"
        rows.append((str(vmid), state, lock[1] if lock else "", name[1] if name else ""))
    if len(rows) > 1:
        print("".join("{:<10} {:<10} {:<12} {:<20}\n".format(*row) for row in rows), end="")


def exec_in_shell(node: Node) -> str:
    """Return shell code for ``pct exec VMID -- PROGRAM`` in a real container that runs; other calls pass it by.

    It does what :func:`_exec` does. This is most calls, and Python's start would be most of their time.
    """
    conf, path = shlex.quote(f"{node.directory}/nodes/{node.name}/lxc/"), shlex.quote(f"{node.directory}/lxc")
    named = f'--lxcpath {path} --name {shlex.quote(node.prefix)}-"$vmid"'
    return (
        f'vmid=${{2-}}\nif [ $# -gt 3 ] && [ "$1 $3" = "exec --" ] && [ -f {conf}"$vmid.conf" ] &&\n'
        f'    [ -n "$(lxc-info {named} --pid 2>/dev/null)" ]; then\n'
        f"    shift 3\n"
        f'    exec env -C / PATH={GUEST_PATH} "$(command -v lxc-attach)" {named} --keep-env -- "$@"\n'
        f"fi\n"
    )


def main(arguments: list[str]) -> int:
    """Run one pct command and return its exit code."""
    node = Node(Path(arguments[0]), arguments[1], arguments[2])
    try:
        perform(node, PCT.parse(arguments[3:], node.lookup))
    except Refused as error:
        sys.stdout.flush()
        print(error.text, file=sys.stderr)
        return error.code
    except CopyFailed as error:
        print(error, file=sys.stderr)
        return 0
    except MachineError as error:
        print(error.message, file=sys.stderr)
        return 255
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
