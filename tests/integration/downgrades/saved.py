"""Packages with a source, and the calls of the apt script that save them and take them back."""

import json
from dataclasses import dataclass
from typing import Any

from nanny_ops.lab.images.deb import Deb
from tests.integration.apt_vendor import publish
from tests.integration.debian_root import Root

Note = dict[str, Any]


@dataclass(frozen=True)
class Package(Deb):
    """A package with further lines in its control file."""

    fields: str = ""
    architecture: str = "all"

    @property
    def filename(self) -> str:
        return super().filename.replace("%3a", "-").replace("_all.", f"_{self.architecture}.")

    def control(self) -> str:
        return super().control().replace("Architecture: all\n", f"Architecture: {self.architecture}\n{self.fields}")


def notes_in(output: str, kind: str) -> list[Note]:
    """Return the notes of one kind as the script has printed them."""
    lines = [line.removeprefix("nanny-note ") for line in output.splitlines() if line.startswith("nanny-note ")]
    return [note for note in map(json.loads, lines) if note["kind"] == kind]


def back_to(saved: list[Note]) -> str:
    """Return the option that installs saved packages."""
    return "--downgrade=" + ",".join("{name}={version}={old_version}={sha256}".format(**note) for note in saved)


def succeed(guest: Root, *options: str) -> list[Note]:
    """Run the script, which must succeed, and return what it has saved."""
    code, _, _ = guest.patch(*options)
    assert code == 0, f"{guest.said}\n{guest.printed}"
    return notes_in(guest.printed, "saved")


def update(guest: Root, *packages: Deb) -> list[Note]:
    """Offer only these versions, install them, and return what was saved."""
    publish(guest, "vendor", packages)
    return succeed(guest, "--save-packages")


def shell(guest: Root, text: str) -> str:
    """Run shell text, which must succeed, and return its output."""
    done = guest.run(f"set -e\n{text}")
    assert done.exit_code == 0, done.stderr.decode()
    return done.stdout.decode().strip()
