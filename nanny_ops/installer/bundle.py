"""The files that are installed: an unpacked archive, or the same built from a clone."""

import hashlib
import importlib.util
import json
import os
import platform
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.installer.host import LONG, Host, last_words
from nanny_ops.installer.terminal import Terminal

MANIFEST = "manifest.json"
#: Not /tmp, which is memory on Debian 13.
SCRATCH = "/var/tmp"  # noqa: S108  directories in it are made by mkdtemp and mktemp


@dataclass(frozen=True)
class Package:
    """The agent's Debian package."""

    architecture: str
    content: bytes
    sha256: str


@dataclass(frozen=True)
class Bundle:
    """A directory with the control plane's wheelhouse, whose files have been compared with its manifest."""

    directory: Path
    version: str
    manifest: str

    def package(self) -> Package:
        """Return the agent's package. Raises MachineError."""
        for name, digest in json.loads(self.manifest)["files"].items():
            if found := re.fullmatch(r"packages/nanny-agent_[^_]+_([a-z0-9]+)\.deb", name):
                content = (self.directory / name).read_bytes()
                if hashlib.sha256(content).hexdigest() == digest:
                    return Package(found[1], content, digest)
        raise MachineError(f"The agent's package in {self.directory} is missing or damaged; unpack the archive again.")

    @contextmanager
    def on(self, host: Host) -> Iterator[str]:
        """Yield the directory in which a host sees the files; a container gets a copy. Raises MachineError."""
        if not host.enter:
            yield str(self.directory)
            return
        names = [MANIFEST, *json.loads(self.manifest)["files"]]
        with tempfile.NamedTemporaryFile(dir=SCRATCH) as packed:
            node = Host(host.environ)
            node.must("tar", "--create", f"--file={packed.name}", f"--directory={self.directory}", "--", *names)
            content = packed.read()
        copy = host.must("mktemp", "--directory", f"{SCRATCH}/nanny-ops-install-XXXXXX")
        try:
            # Not 'pct push', which ends with 0 when it has failed.
            host.must("tar", "--extract", "--no-same-owner", f"--directory={copy}", stdin=content, timeout=LONG)
            yield copy
        finally:
            host.run("rm", "-rf", copy)


@contextmanager
def opened(source: Path, terminal: Terminal) -> Iterator[Bundle]:
    """Yield the bundle of an archive or a clone; nothing of a build is left afterwards. Raises MachineError."""
    if not (source / "pyproject.toml").exists():
        yield checked(source)
        return
    terminal.say("Building the packages; that downloads about 100 MB and takes a minute or two.")
    with tempfile.TemporaryDirectory(prefix="nanny-ops-build-", dir=SCRATCH) as scratch:
        try:
            built = _build(source, Path(scratch))
        except MachineError as error:
            raise MachineError(
                f"{error.message}\nNothing was installed. Without internet access, use the archive that "
                "'./run release' builds on another machine."
            ) from error
        yield checked(built)


def checked(directory: Path) -> Bundle:
    """Return the bundle in a directory. Raises MachineError if it is damaged or for another architecture."""
    try:
        text = (directory / MANIFEST).read_text("utf-8")
        manifest = json.loads(text)
        files, machine, version = manifest["files"], manifest["machine"], manifest["version"]
    except (OSError, ValueError, KeyError) as error:
        raise MachineError(f"{directory / MANIFEST} is missing or damaged; unpack the archive again.") from error
    for name, digest in files.items():
        file = directory / name
        if not file.is_file() or hashlib.sha256(file.read_bytes()).hexdigest() != digest:
            raise MachineError(f"{file} is missing or damaged; unpack the archive again. Nothing was installed.")
    if machine != platform.machine():
        raise MachineError(f"This archive is for {machine}; run './run release' on {platform.machine()} for one.")
    return Bundle(directory, version, text)


def _build(source: Path, scratch: Path) -> Path:
    """Build with tools that are installed below ``scratch``; the caller's proxy and settings of pip apply."""
    own = {"TMPDIR": str(scratch), "PIP_CACHE_DIR": str(scratch / "pip"), "PYTHONPYCACHEPREFIX": str(scratch / "code")}
    host = Host({**os.environ, **own, "PYTHONPATH": str(source), "LC_ALL": "C.UTF-8"})
    python = str(scratch / "venv/bin/python")
    host.must(sys.executable, "-m", "venv", "--without-pip", str(scratch / "venv"))
    if importlib.util.find_spec("ensurepip"):
        host.must(python, "-m", "ensurepip")
        pip = ["-m", "pip"]
    else:
        pip = [f"{_debians_pip(host, scratch / 'apt')}/pip"]
    # With pip on its own path, pip would take itself for installed.
    strict = ["--quiet", "--disable-pip-version-check", "--ignore-installed", "--no-deps", "--require-hashes"]
    host.must(python, *pip, "install", *strict, f"--requirement={source}/requirements/builder.txt", timeout=LONG)
    places = [f"--unpacked={scratch}/bundle", f"--cache={scratch}/wheels"]
    host.must(python, "-P", "-m", "release.bundle", *places, timeout=LONG)
    return scratch / "bundle"


def _debians_pip(host: Host, folder: Path) -> Path:
    """Return pip's wheel from Debian's package, which is not installed: a node has no python3-venv, and gets none."""
    (folder / "lists/partial").mkdir(parents=True)
    apt = [
        "env",
        f"--chdir={folder}",
        "apt-get",
        "-o",
        f"Dir::State::Lists={folder}/lists",
        "-o",
        f"Dir::Cache={folder}",
    ]
    # This fails for the enterprise repository of a node without a subscription, and still fetches the other lists.
    # Without its hooks it tells no other program that the machine's own lists are new.
    (folder / "no-hooks.conf").write_text("#clear APT::Update;\n")
    updated = host.run(*apt, "-c", str(folder / "no-hooks.conf"), "update", timeout=LONG)
    fetched = host.run(*apt, "download", "python3-pip-whl", timeout=LONG)
    packages = list(folder.glob("python3-pip-whl_*.deb"))
    if not packages:
        raise MachineError(f"apt cannot download python3-pip-whl:\n{last_words(updated)}\n{last_words(fetched)}")
    host.must("dpkg-deb", "--extract", str(packages[0]), str(folder))
    return next(folder.glob("usr/share/python-wheels/pip-*.whl"))
