"""What it costs to save the installed packages before an update.

Needs root and LXC. Two equal containers with PostgreSQL and nginx get all of Debian's updates since the last point
release, one with ``--save-packages``. CPU is that of the apt script and of all that it starts. The repository is a
small local folder, so the update alone is cheaper than with Debian's whole index and real downloads.
"""

import argparse
import resource
import sys

from benchmarks._downgrades.guest import SOURCES, unprivileged_guest
from benchmarks._figures import Figure, show
from nanny_ops.machine.procedure.disk_space import SAVED_PACKAGES
from nanny_ops.protocol.logic.package_list import parse

#: The most CPU that saving may add, in percent of the update's.
BUDGET = 25


def _cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def update(*options: str) -> tuple[float, int, list[int]]:
    """Update a new guest; return the CPU seconds, the number of changed packages, and the bytes of each saved one."""
    with unprivileged_guest() as guest:
        guest.sh('offer $(all_sources); offer_each "$@"; publish', *SOURCES)
        began = _cpu()
        output = guest.patch(*options)
        seconds = _cpu() - began
        files = (guest.container.rootfs / SAVED_PACKAGES.lstrip("/")).glob("*/*.deb")
        return seconds, len(parse(output.encode())), [file.stat().st_size for file in files]


def main() -> int:
    """Measure and print; return 1 if the budget is missed."""
    parser = argparse.ArgumentParser(prog="./run bench saved-packages", description=__doc__)
    parser.add_argument("--json", action="store_true", help="Print the figures as JSON.")
    options = parser.parse_args()
    alone, _, _ = update()
    with_saving, updated, sizes = update("--save-packages")
    figures = [
        Figure("updated", updated, "packages"),
        Figure("saved", len(sizes), "packages"),
        Figure("size of the saved packages", sum(sizes) / 1e6, "MB"),
        Figure("update alone", alone, "CPU s"),
        Figure("update with saving", with_saving, "CPU s"),
        Figure("added by saving", 100 * (with_saving / alone - 1), "%", BUDGET),
    ]
    return show(figures, options.json)


if __name__ == "__main__":
    sys.exit(main())
