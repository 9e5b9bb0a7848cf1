"""Run one program in a simulated virtual machine. A patch starts this dozens of times, so it imports little.

Usage: ``python -m nanny_ops.lab.guests.vm_program DIRECTORY VMID INPUT PROGRAM ARGUMENT...``.
"""

import os
import sys
from pathlib import Path

from nanny_ops.lab.guests.simulated import SimulatedGuest


def main(arguments: list[str]) -> None:
    """Replace this process by a program of a machine, with a file of this host as its input."""
    directory, vmid, given, *argv = arguments
    descriptor = os.open(given, os.O_RDONLY)
    os.dup2(descriptor, 0)
    os.close(descriptor)
    SimulatedGuest(Path(directory), int(vmid)).replace_process(argv, keep_env=False)


if __name__ == "__main__":
    main(sys.argv[1:])
