"""The control plane that is installed on this machine: where its files are, and which account runs it."""

import os
import pwd
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import DEFAULT_FILE, from_environment, load

SERVICE_USER = "nanny-ops"


@dataclass(frozen=True)
class Account:
    """The account of the service."""

    uid: int
    gid: int
    groups: tuple[int, ...] = ()


@dataclass(frozen=True)
class Installation:
    """The settings in force, and their file; None if the environment alone describes the control plane."""

    settings: Settings
    settings_file: Path | None = None
    #: None unless root is the caller, and another account runs the service.
    service: Account | None = None
    #: The settings from the environment, which take precedence over any file.
    overrides: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def credential_store(self) -> Path | None:
        """The directory from which systemd gives the service its secrets."""
        return _credential_store(self.settings_file)

    @contextmanager
    def as_service(self) -> Iterator[None]:
        """Have only the rights of the service, so that none of its links leads root to another file.

        Root remains the saved user id, which keeps the service from tracing this process, and which no program that is
        started meanwhile inherits.
        """
        if self.service is None or os.geteuid() != 0:
            yield
            return
        uids, gids, groups = os.getresuid(), os.getresgid(), os.getgroups()
        # Without HOME, libpq takes the effective user's .pgpass and certificates. With root's, it refuses all TLS.
        home = os.environ.pop("HOME", None)
        try:
            os.setgroups(self.service.groups)
            os.setresgid(self.service.gid, self.service.gid, -1)
            os.setresuid(self.service.uid, self.service.uid, 0)
            yield
        finally:
            os.setresuid(*uids)
            os.setresgid(*gids)
            os.setgroups(groups)
            if home is not None:
                os.environ["HOME"] = home


def find(environ: Mapping[str, str]) -> Installation:
    """Return the installation that the environment names. Raises SettingsError."""
    file: Path | None = DEFAULT_FILE
    if environ.get("NANNY_CONFIG"):
        file = Path(environ["NANNY_CONFIG"]).absolute()
    elif environ.get("NANNY_DATA_DIR"):  # a trial beside the installed control plane must not change that one
        file = None
    if os.geteuid() != 0:
        return Installation(load(environ, {}), file, overrides=from_environment(environ))
    if store := _credential_store(file):
        environ = {"CREDENTIALS_DIRECTORY": str(store), **environ}
    settings = load(environ, {})
    account = _account(settings.data_dir, is_packaged=file == DEFAULT_FILE)
    return Installation(settings, file, account if account.uid else None, from_environment(environ))


def _credential_store(settings_file: Path | None) -> Path | None:
    if settings_file is None or not settings_file.parent.match("etc/nanny-ops"):
        return None
    return settings_file.parent.with_name("credstore")


def _account(data_dir: Path, *, is_packaged: bool) -> Account:
    """Return the user of the units, or else the owner of the data."""
    if is_packaged:
        with suppress(KeyError):
            user = pwd.getpwnam(SERVICE_USER)
            return Account(user.pw_uid, user.pw_gid, tuple(os.getgrouplist(SERVICE_USER, user.pw_gid)))
    owner = next(path for path in (data_dir, *data_dir.absolute().parents) if path.exists()).stat()
    return Account(owner.st_uid, owner.st_gid)
