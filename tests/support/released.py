"""The released commits of this repository, and their files for installation, built by their own code."""

import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from release.wheelhouse import CACHE
from tests.support.built import EPOCH
from tests.support.tree import ROOT

#: Version -> the commit that was released as it, the oldest first. ``+2`` is a second release under one number.
RELEASED = {
    "0.1.0": "ad1c66355fc26fdde7dc2ddad35ac04215faf737",
    "0.2.0": "c9bab7e4089faeedfc0c0da6d747160a05205aaa",
    "0.3.0": "7ce17330f47ac5d8c75b73a247d99904ec8b0710",
    "0.3.0+2": "4420c80f80d7973001d4e06e7fb2916ec8e04d24",
    "0.4.0": "0975c37e9265b4bc4fbc8950a788cf7287f2d3e1",
    "0.5.0": "2168ca60bd4a91ba2cc8a6da03d6a4d0abd27062",
    "0.6.0": "137fb6a9f1326639d6b02e350a331b912116a358",
    "0.7.0": "841faea563c84a9b89d9bf55ce437436bf4f4e29",
    "0.8.0": "e8aec3580ae33ea10df5295084a6835c028b35b4",
    "0.9.0": "fc336f5b946a8a123122a82378187648cb2d3de9",
    "0.10.0": "c16cb5184d0ecaeb6a20acc23f3dd19c8ba2926e",
}
LAST_RELEASE = list(RELEASED)[-1]
#: Seconds for a build, which may have to download its libraries.
BUILD = 1200
#: Runs a module as ``python -m``. 0.1.0 unpacks its own collection with a filter, which Python has only from 3.11.4.
RUN = """
import runpy, sys, tarfile
if not hasattr(tarfile, "data_filter"):
    extract = tarfile.TarFile.extractall
    tarfile.TarFile.extractall = lambda *arguments, filter=None: extract(*arguments)
runpy.run_module(sys.argv.pop(1), run_name="__main__")
"""


def extract(version: str, tree: Path, *paths: str, repository: Path = ROOT) -> Path:
    """Write some paths of a release, or all, into a directory; the test fails in a clone without that commit."""
    commit = RELEASED[version]
    packed = subprocess.run(
        ["git", "-C", repository, "archive", commit, *paths], capture_output=True, timeout=BUILD, check=False
    )
    if packed.returncode != 0:
        pytest.fail(f"Release {version} is commit {commit}, which this clone lacks; run 'git fetch --unshallow'.")
    tree.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--extract", "--directory", tree], input=packed.stdout, timeout=BUILD, check=True)
    return tree


def export(version: str, tree: Path, repository: Path = ROOT) -> Path:
    """Write the source of a release into a new directory, ready for :func:`build`."""
    extract(version, tree, repository=repository)
    (tree / CACHE.relative_to(ROOT)).parent.mkdir(parents=True)
    # Its folders are named by their locks, so that releases can share it.
    CACHE.mkdir(parents=True, exist_ok=True)
    (tree / CACHE.relative_to(ROOT)).symlink_to(CACHE)
    return tree


def build(tree: Path, target: Path, module: str, *options: str) -> None:
    """Run a module of an exported release's folder ``release``, which writes into ``target``."""
    argv = ["env", f"SOURCE_DATE_EPOCH={EPOCH}", sys.executable, "-c", RUN, f"release.{module}", f"--target={target}"]
    done = subprocess.run([*argv, *options], cwd=tree, capture_output=True, text=True, timeout=BUILD, check=False)
    assert done.returncode == 0, done.stderr


def main(target: str) -> None:
    """Build the agent's package of the last release, for the Molecule scenario ``upgrade_from_previous``."""
    with tempfile.TemporaryDirectory() as scratch:
        build(export(LAST_RELEASE, Path(scratch) / "source"), Path(target).resolve(), "package")


if __name__ == "__main__":
    main(*sys.argv[1:])
