"""``./run images``: make the images that the tests boot, before any test waits for one.

Each is made once and kept in the cache, in one to three minutes on two cores.
"""

import argparse
import logging
import os
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks._downgrades.guest import downgrade_image
from benchmarks._verdicts.scenario import FOLDER, load
from benchmarks._verdicts.server_image import server_image, wordpress_image
from nanny_ops.errors import NannyError
from nanny_ops.lab.emulated_machine import boot_files
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.guests.docker_image import docker_image
from nanny_ops.lab.guests.docker_variant import current_compose
from nanny_ops.lab.guests.service_image import service_image
from nanny_ops.lab.images.image import cache_dir, debian_image
from nanny_ops.lab.images.machine_image import machine_image
from tests.diagnosis_faults.play import PACKAGES
from tests.support.machines.bootable_image import bootable_image
from tests.support.machines.manager_image import manager_image
from tests.support.machines.regression_image import regression_image
from tests.support.machines.release_image import release_image

#: Name -> what makes it in a cache. Tests of every tier that boots something find theirs here.
IMAGES: dict[str, Callable[[Path], Path]] = {
    "demo": prepared_image,
    "debian-11": lambda cache: debian_image(cache, suite="bullseye"),
    "debian-11-demo": lambda cache: prepared_image(cache, base=debian_image(cache, suite="bullseye")),
    "machine-12": lambda cache: machine_image(cache, "bookworm"),
    "machine-12-demo": lambda cache: prepared_image(cache, base=machine_image(cache, "bookworm")),
    "machine-13": lambda cache: machine_image(cache, "trixie"),
    "machine-13-demo": lambda cache: prepared_image(cache, base=machine_image(cache, "trixie")),
    "services": service_image,
    "wordpress": wordpress_image,
    "servers": server_image,
    "regressions": regression_image,
    "downgrades": downgrade_image,
    "docker": docker_image,
    "compose": current_compose,
    "managers": manager_image,
    "release": release_image,
    "upgrade-mail": lambda cache: load(FOLDER / "upgrades/mail.sh").image(cache),
    "kernel": boot_files,
    "bootable": bootable_image,
    "diagnosis": lambda cache: machine_image(cache, "bookworm", more=PACKAGES),
}
#: What ``./run test rest`` boots; shards and ``./run test full`` need the others.
USUAL = (
    "demo",
    "machine-12",
    "machine-12-demo",
    "machine-13",
    "machine-13-demo",
    "services",
    "wordpress",
    "release",
    "docker",
)


log = logging.getLogger(__name__)


def make(cache: Path, names: Sequence[str]) -> None:
    """Make the named images that the cache lacks, one after another. Raises SettingsError, MachineError."""
    for number, name in enumerate(names, 1):
        began = time.monotonic()
        path = IMAGES[name](cache)
        seconds = time.monotonic() - began
        log.info("image %d of %d, %s: ready after %.0f s in %s", number, len(names), name, seconds, path)


def main(argv: Sequence[str] | None = None) -> int:
    """Make images; return 1 when one could not be made."""
    parser = argparse.ArgumentParser(prog="./run images", description="Make the images that tests boot.")
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help=f"Of {', '.join(IMAGES)}; by default those of ./run test rest."
    )
    parser.add_argument("--list", action="store_true", help="Print the names and make nothing.")
    parser.add_argument("--all", action="store_true", help="Make every image.")
    options = parser.parse_args(argv)
    if options.list:
        print(*IMAGES)
        return 0
    if unknown := sorted(set(options.names) - set(IMAGES)):
        parser.error(f"there is no image {', '.join(unknown)}; there are: {', '.join(IMAGES)}")
    logging.basicConfig(format="%(message)s", level=logging.INFO, stream=sys.stderr)
    if missing := lxc.missing():
        log.warning("No images are made here: %s", " ".join(missing))
        return 0
    try:
        make(cache_dir(dict(os.environ)), list(IMAGES) if options.all else options.names or USUAL)
    except NannyError as error:
        print(f"images: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
