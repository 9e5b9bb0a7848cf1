"""What it costs to save the installed packages before an update.

Needs root and LXC. Two equal containers with PostgreSQL and nginx get all of Debian's updates since the last point
release, one with ``--save-packages``. CPU is that of the apt script and of all that it starts. The repository is a
small local folder, so the update alone is cheaper than with Debian's whole index and real downloads.

``--manager`` measures dnf, zypper or apk instead, with made-up packages from a repository on the loopback interface.
"""

import argparse
import resource
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from random import Random

from benchmarks._downgrades.guest import SOURCES, unprivileged_guest
from benchmarks._figures import Figure, show
from nanny_ops.machine.procedure.disk_space import SAVED_PACKAGES
from nanny_ops.patch_scripts.assembled import LINE, assembled
from nanny_ops.protocol.logic.package_list import parse
from tests.integration.downgrades.managers.guest import MANAGERS, SAVED, Manager, running
from tests.integration.downgrades.managers.packages import Package

#: The most CPU that saving may add, in percent of the update's.
BUDGET = 25
#: For ``--manager``: the packages of the guest, those that each patch updates, and the commit of 0.9.0.
INSTALLED, UPDATED, RELEASE = 100, 20, "fc336f5b9"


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


def of_manager(manager: Manager) -> list[Figure]:
    """Patch one guest three times: with the script of 0.9.0, and twice with saving. The first of those stocks up."""
    random = Random(1)
    installed = [Package(f"ware{number}", 1, kib=int(random.paretovariate(1.2) * 100)) for number in range(INSTALLED)]
    scripts = {"0.9.0": _released(manager.script), "first": assembled(f"{manager.script}.sh")}
    scripts["later"] = scripts["first"]
    figures = [Figure("files of the installed packages", sum(one.kib for one in installed) / 1000, "MB")]
    with tempfile.TemporaryDirectory() as place, running(Path(place), manager) as guest:
        guest.install(*installed)
        for revision, (name, script) in enumerate(scripts.items(), 2):
            guest.offer(*(replace(one, revision=revision) for one in installed[:UPDATED]), keeps_old=manager.is_rpm)
            guest.write("root/patch.sh", script.decode())
            began = _cpu()
            done = guest.patch(*(() if name == "0.9.0" else ("--save-packages",)))
            if (done.code, len(done.packages)) != (0, UPDATED):
                raise SystemExit(done.stdout)
            size = sum(file.stat().st_size for file in guest.root.glob(f"{SAVED}/*/*")) / 1e6
            figures += [
                Figure(f"{name} patch", _cpu() - began, "CPU s"),
                Figure(f"saved after the {name} patch", size, "MB"),
            ]
    return figures


def _released(script: str) -> bytes:
    def read(name: str) -> bytes:
        argv = ["git", "show", f"{RELEASE}:nanny_ops/patch_scripts/{name}.sh"]
        return subprocess.run(argv, capture_output=True, check=True).stdout

    return LINE.sub(lambda line: read(line[1].decode()), read(script))


def main() -> int:
    """Measure and print; return 1 if the budget is missed."""
    parser = argparse.ArgumentParser(prog="./run bench saved-packages", description=__doc__)
    parser.add_argument("--json", action="store_true", help="Print the figures as JSON.")
    managers = {one.label: one for one in MANAGERS}
    parser.add_argument("--manager", choices=managers, help="Measure this package manager instead of apt.")
    options = parser.parse_args()
    if options.manager:
        return show(of_manager(managers[options.manager]), options.json)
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
