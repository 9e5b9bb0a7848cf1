"""A simulation of the agent's Perl script for snapshots without bind mounts, which needs Proxmox VE's modules.

Started as ``python -m nanny_ops.lab.commands.bind_snapshot LAB_DIRECTORY NODE PREFIX SCRIPT ARGUMENT...`` by the
``perl`` of a node.
"""

import sys
from pathlib import Path

from nanny_ops.lab.commands.command_line import Refused
from nanny_ops.lab.commands.lab_client import LabClient

#: The line of shell with which a node's ``perl`` leaves any other script to the real one.
OTHER_SCRIPTS = 'case $1 in */bind_mounts/snapshot_task.pl) ;; *) exec /usr/bin/perl "$@" ;; esac\n'


def main(arguments: list[str]) -> int:
    """Start one task, print its UPID, and return the exit code."""
    verb, vmid, name, *description = arguments[4:]
    if verb == "recover":  # the lab's tasks clean up after themselves, since none can be killed
        return 0
    try:
        client = LabClient(Path(arguments[0]), arguments[1])
        print(client.bind_snapshot(verb, int(vmid), name, "".join(description)))
    except Refused as error:
        print(error.text, file=sys.stderr)
        return error.code
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
