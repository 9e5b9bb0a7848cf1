"""Find the repositories whose keys Debian 12's apt accepts and Debian 13's does not."""

import base64
import re
from collections.abc import Iterator
from contextlib import suppress

from nanny_ops.errors import MachineError
from nanny_ops.machine.release import apt_files, openpgp
from nanny_ops.machine.release.apt_files import AptFiles
from nanny_ops.machine.release.check import found
from nanny_ops.machine.release.shell import FOLDER, run_script
from nanny_ops.machine.release.simulation import Simulation
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.readiness import Check

LEGACY = "/etc/apt/trusted.gpg"
_RENEW = "Install the vendor's current key in /etc/apt/keyrings, and name it in the source with Signed-By."


def checks(target: Target, files: AptFiles, simulation: Simulation) -> Iterator[Check]:
    """Yield a check for each signed repository outside Debian that the new apt would not read."""
    signed = {
        repository: release.signature
        for repository, release in simulation.repositories.items()
        if release and release.signature and not release.is_debian
    }
    if not signed:
        return
    try:
        keyrings = _keyrings(target, files)
    except MachineError as error:
        yield found("signing-key", "unknown", f"The keys of apt could not be read. {error.message}", _RENEW)
        return
    for repository, signature in sorted(signed.items()):
        issuers = set[bytes]()
        with suppress(ValueError):
            issuers = openpgp.issuers(base64.b64decode(signature))
        known = [(path, keys[key]) for path, keys in keyrings.items() for key in issuers if key in keys]
        if not known:
            text = f"The key that signs {repository} was not found, so it is unknown whether Debian 13 accepts it."
            yield found("signing-key", "attention", text, "Run 'apt update' after the upgrade.", after=True)
        elif all(is_weak or path == LEGACY for path, is_weak in known):
            why = "relies on SHA-1, SHA-224 or DSA" if any(is_weak for _, is_weak in known) else f"is only in {LEGACY}"
            text = f"The key of {repository} {why}. Debian 13's apt rejects it, so its updates would stop."
            yield found("signing-key", "attention", text, _RENEW, after=True)


def _keyrings(target: Target, files: AptFiles) -> dict[str, dict[bytes, bool]]:
    """Return the keys by the file that holds them, which may be a source. Raises MachineError."""
    named = {path for entry in files.entries for path in re.findall(r"(?:^|[ ,])(/[^ ,]+)", entry.signed_by)}
    embedded = {path: text.encode("latin-1") for path, text in files.sources.items() if "-----BEGIN PGP" in text}
    paths = sorted(path for path in named if len(path) < 256)
    rows = run_script(target, [FOLDER / "signing_keys.sh"], *paths, seconds=apt_files.SECONDS)
    keyrings = {}
    for path, _, content in (row.partition("\t") for row in rows.get("key", [])):
        with suppress(ValueError):  # its repository is then reported as one without a known key
            keyrings[path] = openpgp.keys(base64.b64decode(content))
    for path, data in embedded.items():
        with suppress(ValueError):
            keyrings[path] = openpgp.keys(data)
    return keyrings
