"""``./run images``: make the images of ``./run test rest`` ahead of time, as CI does beside its linters.

A test makes any image that the cache lacks, in one to three minutes on two cores.
"""

import argparse
import logging
import os
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks._verdicts.server_image import wordpress_image
from nanny_ops.errors import NannyError
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.guests.docker_image import docker_image
from nanny_ops.lab.guests.service_image import service_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from tests.support.machines.release_image import release_image

#: Name -> the function that makes the image in a cache.
IMAGES: dict[str, Callable[[Path], Path]] = {
    "demo": prepared_image,
    "machine-12-demo": lambda cache: prepared_image(cache, base=machine_image(cache, "bookworm")),
    "machine-13-demo": lambda cache: prepared_image(cache, base=machine_image(cache, "trixie")),
    "services": service_image,
    "wordpress": wordpress_image,
    "release": release_image,
    "docker": docker_image,
}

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
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"Of {', '.join(IMAGES)}; by default all.")
    options = parser.parse_args(argv)
    if unknown := sorted(set(options.names) - set(IMAGES)):
        parser.error(f"there is no image {', '.join(unknown)}; there are: {', '.join(IMAGES)}")
    logging.basicConfig(format="%(message)s", level=logging.INFO, stream=sys.stderr)
    if missing := lxc.missing():
        log.warning("No images are made here: %s", " ".join(missing))
        return 0
    try:
        make(cache_dir(dict(os.environ)), options.names or list(IMAGES))
    except NannyError as error:
        print(f"images: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
