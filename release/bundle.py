"""The archive from which ``./run install`` installs without internet access: ``python -m release.bundle``.

It holds, below one directory, the control plane's wheelhouse with two more files in its manifest: the agent's package,
and ``run``, which starts the installer.
"""

import argparse
import hashlib
import os
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from nanny_ops.errors import NannyError
from release import package, wheelhouse
from release.product import CONTROL_PLANE
from release.source import ROOT, built_at, demand_version, version_of
from release.wheel import MACHINES, architecture

CHECKSUMS = "SHA256SUMS"


def lay_out(version: str, epoch: int, tree: Path, cache: Path = wheelhouse.CACHE, compression: int = 6) -> None:
    """Write the archive's files into a new directory; ``compression`` is the package's. Raises MachineError."""
    package.build(version, epoch, tree / "packages", architecture(), cache, compression)
    (tree / "run").write_bytes((wheelhouse.PACKAGING / "wheelhouse/run").read_bytes())
    (tree / "run").chmod(0o755)
    wheelhouse.fill(version, epoch, tree, MACHINES[architecture()], cache, CONTROL_PLANE)


def build(version: str, epoch: int, target: Path, cache: Path = wheelhouse.CACHE, compression: int = 6) -> Path:
    """Write the archive and its checksum into the directory ``target``; return the archive. Raises MachineError."""
    target.mkdir(parents=True, exist_ok=True)
    name = f"{CONTROL_PLANE.name}-{version}"
    with tempfile.TemporaryDirectory(prefix="nanny-release-") as scratch:
        lay_out(version, epoch, Path(scratch, name), cache, compression)
        archive = wheelhouse.pack(Path(scratch), epoch, target / f"{name}-{architecture()}.tar")
    (target / CHECKSUMS).write_text(f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n")
    return archive


def main(argv: Sequence[str] | None = None) -> int:
    """Write the archive, print its path and that of its checksum, and return the exit code."""
    parser = argparse.ArgumentParser(prog="./run release", description=__doc__.splitlines()[0])
    parser.add_argument("--version", help="Version to give it, instead of the one in the source.")
    parser.add_argument("--target", type=Path, default=ROOT / "dist", help="Directory to write to.")
    parser.add_argument("--cache", type=Path, default=wheelhouse.CACHE, help="Directory for downloaded wheels.")
    parser.add_argument("--unpacked", type=Path, help="Write the archive's files into this new directory instead.")
    options = parser.parse_args(argv)
    try:
        version, epoch = demand_version(options.version or version_of()), built_at(os.environ)
        if options.unpacked:
            lay_out(version, epoch, options.unpacked, options.cache)
        else:
            print(build(version, epoch, options.target, options.cache), options.target / CHECKSUMS, sep="\n")
    except NannyError as error:
        print(f"./run release: {error.message}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
