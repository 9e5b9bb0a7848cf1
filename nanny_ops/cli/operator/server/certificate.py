"""The control plane's own certificate, signed by a CA that is on its machine."""

import grp
import os
import secrets
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.terminal import losses
from nanny_ops.cli.terminal.table import AsJson, show_one
from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.control.admin.certificate import Pair
from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.machine.run import run
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.text.clock import now

app = Noun("Create and show the TLS certificate.")
DIRECTORY = Path("/etc/nanny-ops/tls")
#: Mode of the key that the service reads.
GROUP_READS = 0o640
#: Seconds for a restart of the control plane, which waits for open requests.
RESTART_DEADLINE = 120.0


@app.callback()
def certificate() -> None:
    """Manage the control plane's own certificate."""


@app.command("make")
def make(
    name: Annotated[list[str] | None, typer.Option("--name", help="Host name or address; repeatable.")] = None,
    directory: Annotated[
        Path, typer.Option("--directory", help="Directory of the CA and the certificate.")
    ] = DIRECTORY,
    group: Annotated[str, typer.Option("--group", help="Group that may read the certificate's key.")] = "nanny-ops",
    restart: Annotated[str, typer.Option("--restart", help="Unit to restart after a change.")] = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be created.")] = False,
) -> None:
    """Create the CA and the certificate if they are missing, expire within a month or have other names."""
    files = CertificateDirectory(directory, group)
    with losses.announced(files.lost_names(name) if name and not dry_run else []):
        created = files.renew(name or [], now(), dry_run=dry_run)
    typer.echo("\n".join(created) or "Nothing to do.")
    if created and restart and not dry_run:
        done = run(["systemctl", "try-restart", restart], timeout=RESTART_DEADLINE)
        if done.exit_code != 0:
            raise MachineError(f"{restart} was not restarted: {done.stderr.decode(errors='replace').strip()}")


@app.command("show")
def show(
    directory: Annotated[
        Path, typer.Option("--directory", help="Directory of the CA and the certificate.")
    ] = DIRECTORY,
    as_json: AsJson = False,
) -> None:
    """Show the certificate, whoever issued it; JSON output includes the CA."""
    try:
        description = admin_certificate.describe((directory / "cert.pem").read_bytes())
    except OSError as error:
        advice = "'nanny-ops certificate make --name HOST' makes one, and --directory names its folder"
        raise SettingsError(f"Cannot read {error.filename}: {error.strerror}; {advice}.") from error
    authority = directory / "ca.pem"
    known = authority.read_text() if authority.exists() else ""
    show_one({**description, **({"authority": known} if as_json else {})}, as_json=as_json)


@dataclass(frozen=True)
class CertificateDirectory:
    """A directory with a CA (``ca.pem``, ``ca-key.pem``) and its certificate (``cert.pem``, ``key.pem``)."""

    directory: Path
    #: The group that may read ``key.pem``; if it does not exist, only the owner can.
    group: str

    def renew(self, names: Sequence[str], at: datetime, *, dry_run: bool = False) -> list[str]:
        """Create what is missing or due, and list it; without names those of the current certificate are kept.

        Raises SettingsError, ValidationFailed.
        """
        messages: list[str] = []
        authority = self._read("ca.pem", "ca-key.pem")
        if authority is None and (self.directory / "ca.pem").exists():
            raise SettingsError(
                f"{self.directory}/ca-key.pem is missing. Restore it, or remove ca.pem for a new CA, which "
                "all agents must then be given."
            )
        if authority is None:
            authority = admin_certificate.make_authority(at)
            messages.append("A new CA is created; all clients of this control plane need its ca.pem.")
            if not dry_run:
                self._write("ca-key.pem", authority.key, 0o600)
                self._write("ca.pem", authority.certificate, 0o644)
        problem = self._renewal_reason(authority, names, at)
        if problem:
            messages.append(f"The certificate is reissued: {problem}.")
            if not dry_run:
                present = self._read("cert.pem", "key.pem")
                fresh = admin_certificate.issue(
                    authority, names or admin_certificate.names_of(present.certificate if present else b""), at
                )
                self._write("key.pem", fresh.key, GROUP_READS)
                # Include the authority, so that a user who confirms the fingerprint can also trust later certificates.
                self._write("cert.pem", fresh.certificate + authority.certificate, 0o644)
        return messages

    def lost_names(self, names: Sequence[str]) -> list[Loss]:
        """Return the loss of the present certificate's names that are not among the new ones."""
        present = self._read("cert.pem", "key.pem")
        old = admin_certificate.names_of(present.certificate) if present and admin_certificate.matches(present) else []
        gone = [name for name in old if name not in map(str.lower, names)]
        if not gone:
            return []
        options = [f"--directory={self.directory}", f"--group={self.group}", *(f"--name={name}" for name in old)]
        text = f"The certificate is no longer valid for {', '.join(gone)}; agents that use such a name are cut off."
        return [Loss(code="names", text=text, names=gone, undo=f"nanny-ops certificate make {shlex.join(options)}")]

    def _renewal_reason(self, authority: Pair, names: Sequence[str], at: datetime) -> str:
        present = self._read("cert.pem", "key.pem")
        if present is None:
            if not names:
                raise SettingsError(f"There is no certificate in {self.directory} yet; give --name.")
            return "there is none yet"
        if not admin_certificate.matches(present):
            return "its key does not match"
        wanted = names or admin_certificate.names_of(present.certificate)
        return admin_certificate.get_renewal_reason(authority.certificate, present.certificate, wanted, at)

    def _read(self, certificate: str, key: str) -> Pair | None:
        try:
            return Pair((self.directory / certificate).read_bytes(), (self.directory / key).read_bytes())
        except FileNotFoundError:
            return None
        except OSError as error:
            raise SettingsError(f"Cannot read {error.filename}: {error.strerror}.") from error

    def _write(self, name: str, content: bytes, mode: int) -> None:
        self.directory.mkdir(mode=0o755, parents=True, exist_ok=True)
        fresh = self.directory / f".{name}.{secrets.token_hex(4)}"
        with os.fdopen(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as out:
            out.write(content)
            out.flush()
            os.fsync(out.fileno())
            if mode == GROUP_READS and os.geteuid() == 0:
                os.fchown(out.fileno(), -1, self._gid())
            os.fchmod(out.fileno(), mode)
        fresh.replace(self.directory / name)

    def _gid(self) -> int:
        try:
            return grp.getgrnam(self.group).gr_gid
        except KeyError:
            raise SettingsError(f"There is no group '{self.group}'; give --group.") from None
