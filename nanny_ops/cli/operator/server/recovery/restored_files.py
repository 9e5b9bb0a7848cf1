"""Give this machine the settings, the CA and the secrets of a backup.

This machine decides where each file goes, and who may read it. No path in the backup's settings is written to.
"""

import ipaddress
import os
import stat
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from urllib.parse import urlsplit

from pydantic import ValidationError

from nanny_ops.cli.operator.server.recovery import saved_files
from nanny_ops.cli.operator.server.recovery.installation import Installation
from nanny_ops.cli.operator.server.recovery.kept_file import BEFORE, make_room
from nanny_ops.cli.operator.server.recovery.saved_files import CA, CA_KEY, CERTIFICATE, CREDENTIAL, KEY, NAMED, SETTINGS
from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.control.admin.backup import SavedFile, Unpacked
from nanny_ops.control.fleet import interface
from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import CREDENTIALS
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import clock, text_file, toml_edit

PRIVATE, FOR_SERVICE, PUBLIC = 0o600, 0o640, 0o644
#: The CA is last: until it is written, a repeated restore still takes the machine for a new one.
TLS_MODES = {CA_KEY: PRIVATE, KEY: FOR_SERVICE, CERTIFICATE: PUBLIC, CA: PUBLIC}
#: Settings that depend on the disks of a machine.
DIRECTORIES = ("data_dir", "backup_dir", "package_dir")
Files = Mapping[str, SavedFile]


@dataclass
class Plan:
    """The files to write, in their order, and sentences for the user. A file without content is set aside."""

    files: dict[Path, SavedFile | None] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    #: The control plane's URL and CA afterwards, if this is a new machine.
    url: str = ""
    authority: str = ""


def plan(installation: Installation, backup: Unpacked, *, force: bool) -> Plan:
    """Decide what to write; nothing is changed yet. Raises SettingsError."""
    saved, file = backup.machine_files, installation.settings_file
    if SETTINGS not in saved:
        lacks = (
            f"This backup lacks {SETTINGS}, the CA and the secrets in /etc/credstore. On a new machine, copy those "
            "from the old one, or run a new join command on each cluster."
        )
        return Plan(notes=[lacks])
    if file is None:
        return _declined("NANNY_DATA_DIR is set, and NANNY_CONFIG is not")
    if not backup.is_trusted:
        return _declined("another user can write to the backup. If you trust it, give it to root with mode 0600")
    if not os.access(next(path for path in file.parents if path.exists()), os.W_OK):
        return _declined(f"{file.parent} cannot be written; use nanny-ops-admin")
    tls = _tls_directory(installation.settings, file)
    has_lost_settings = not saved_files.parse(_content(file)) and _content(file) != saved[SETTINGS].content
    if not has_lost_settings and _is_origin(installation, saved, tls):
        return _for_origin(installation, saved, file, tls)
    if (tls / "ca.pem").exists() and not force:
        return _declined("this machine has a CA of its own, which --force replaces")
    return _for_new_machine(installation, saved, file, tls)


def carry_out(installation: Installation, planned: Plan) -> None:
    """Write the files. None is readable by more users than it should be, at any moment. Raises OSError."""
    group = installation.service.gid if installation.service else None
    for path, file in planned.files.items():
        if file is not None and path.exists() and _content(path) == file.content:
            continue
        if path.exists():
            _write(make_room(path), SavedFile(path.read_bytes(), PRIVATE), None)
        if file is None:
            path.unlink(missing_ok=True)
        else:
            _make_directory(path.parent, 0o700 if path.parent == installation.credential_store else 0o755)
            _write(path, file, group)


def _declined(reason: str) -> Plan:
    return Plan(notes=[f"The settings and the CA were not restored: {reason}."])


def _tls_directory(settings: Settings, settings_file: Path) -> Path:
    """Return the place for the CA and the certificate; never the directory of a program such as certbot."""
    present = settings.tls_cert
    if present and (present.with_name("ca.pem").exists() or not present.exists()):
        return present.parent
    return settings_file.with_name("tls")


def _is_origin(installation: Installation, saved: Files, tls: Path) -> bool:
    """Return whether the backup is of this installation. A reinstallation has the machine's id, but another CA."""
    if CA in saved:
        return _content(tls / "ca.pem") == saved[CA].content
    mark = saved.get(saved_files.ORIGIN)
    return mark is not None and mark.content == saved_files.origin(installation)


def _for_origin(installation: Installation, saved: Files, file: Path, tls: Path) -> Plan:
    """Bring back the secret key and lost files of the CA. The settings stay, since they are newer than the backup."""
    planned = Plan()
    if CA_KEY in saved and not all((tls / PurePosixPath(name).name).exists() for name in TLS_MODES):
        planned.files |= _tls_files(saved, tls, installation.settings.address)
    for path, secret in _credentials(installation, saved).items():
        if CREDENTIALS[path.name] == "secret_key" and _content(path) != secret.content:
            planned.files[path] = secret
            planned.notes.append(f"{path} is that of the backup again, since the data are encrypted with it.")
    if _content(file) != saved[SETTINGS].content:
        planned.notes.append(f"{file} has changed since the backup, and stays as it is.")
    return planned


def _for_new_machine(installation: Installation, saved: Files, file: Path, tls: Path) -> Plan:
    planned, present = Plan({**_credentials(installation, saved)}), installation.settings
    saved_values = saved_files.parse(saved[SETTINGS].content)
    former = _checked(saved_values)
    changes = _adapted(former, present)
    if has_certificate := CERTIFICATE in saved and KEY in saved:
        changes |= {"tls_cert": str(tls / "cert.pem"), "tls_key": str(tls / "key.pem")}
    text = _with_named_files(planned, saved, file.with_name("restored"))
    _add_drop_ins(planned, saved, file.parent)
    for key, value in changes.items():
        if value != str(getattr(former, key)):
            text = toml_edit.with_setting(text, key, value)
            planned.notes.append(f"On this machine, {key} is {value}.")
    # The restore has filled this machine's database. A URL from systemd must not be copied into the settings file.
    own_url = str(saved_files.parse(_content(file)).get("database_url", ""))
    if own_url or former.database_url.get_secret_value():
        text = toml_edit.with_setting(text, "database_url", own_url).replace('database_url = ""', "")
    is_public = saved[SETTINGS].mode & stat.S_IROTH and not own_url
    planned.files[file] = SavedFile(text.encode(), PUBLIC if is_public else FOR_SERVICE)
    planned.url = _checked({**saved_files.parse(text.encode()), **installation.overrides}).address
    if has_certificate:
        planned.files |= _tls_files(saved, tls, planned.url)
        planned.authority = text_file.pem(saved[CA].content).decode("ascii", "ignore") if CA in saved else ""
    planned.notes.insert(0, f"This machine has the backup's settings and keys; replaced files are kept as *{BEFORE}.")
    if CA in saved and CA_KEY not in saved:
        planned.notes.append("The backup lacks the key of the CA, so nanny-ops cannot renew the certificate.")
    # A backup lacks the environment, so the present one stands in for it.
    former_url = _checked({**installation.overrides, **saved_values}).address
    planned.notes.append(_how_agents_return(former_url, planned.url))
    return planned


def _adapted(former: Settings, present: Settings) -> dict[str, str]:
    """Return the settings that follow this machine. The port does not, since the agents keep theirs."""
    changes = {key: str(getattr(present, key)) for key in DIRECTORIES}
    if _is_address(former.host) and former.host not in ("0.0.0.0", "::") and not interface.has_address(former.host):  # noqa: S104
        changes["host"] = present.host
    old, new = urlsplit(former.public_url), urlsplit(present.public_url).hostname
    if new and _is_address(old.hostname or "") and not former.behind_proxy:
        host = f"[{new}]" if ":" in new else new
        changes["public_url"] = old._replace(netloc=f"{host}:{old.port}" if old.port else host).geturl()
    return changes


def _how_agents_return(former_url: str, url: str) -> str:
    if url == former_url:
        return f"The agents return as soon as {url} leads to this machine."
    return (
        f"The agents know {former_url}. Those in the cluster of this container find it within minutes, once the old "
        "container is destroyed. On other clusters, run the command that 'nanny-ops join' prints."
    )


def _credentials(installation: Installation, saved: Files) -> dict[Path, SavedFile]:
    """Return the secrets of systemd, without the URL of the old database."""
    files: dict[Path, SavedFile] = {}
    if installation.credential_store is None or os.geteuid() != 0:
        return files
    for name, setting in CREDENTIALS.items():
        path, secret = installation.credential_store / name, saved.get(CREDENTIAL + name)
        if secret is not None and setting != "database_url":
            files[path] = SavedFile(secret.content, PRIVATE)
    return files


def _with_named_files(planned: Plan, saved: Files, directory: Path) -> str:
    """Plan the files that settings name and this machine lacks; return the settings with their new paths."""
    text = text_file.decode(saved[SETTINGS].content)
    for purpose, path in saved_files.named_paths(saved_files.parse(saved[SETTINGS].content)):
        if Path(path).exists() and Path(path) != directory / purpose:
            continue
        names = [name for name in saved if PurePosixPath(name).is_relative_to(NAMED + purpose)]
        for name in names:
            mode = 0o750 if saved[name].mode & stat.S_IXUSR else FOR_SERVICE
            planned.files[directory / name.removeprefix(NAMED)] = SavedFile(saved[name].content, mode)
        if names:
            for quote in "\"'":
                text = text.replace(f"{quote}{path}{quote}", f"{quote}{directory / purpose}{quote}")
            planned.notes.append(f"{path} is now {directory / purpose}.")
        else:
            planned.notes.append(f"The backup lacks {path}; create it, or remove it from the settings.")
    return text


def _add_drop_ins(planned: Plan, saved: Files, directory: Path) -> None:
    """Plan the drop-ins and their files. A drop-in can run any program as root, so only the admin puts it in force."""
    for name in sorted(saved.keys() & saved_files.OF_PLAYBOOKS):
        mode = FOR_SERVICE if name == saved_files.KNOWN_HOSTS else PRIVATE
        planned.files[directory / name] = SavedFile(saved[name].content, mode)
    for name in saved:
        if name.startswith(saved_files.DROP_IN):
            path = directory / "restored" / name
            planned.files[path] = SavedFile(saved[name].content, PRIVATE)
            planned.notes.append(f"Read {path}, and put it in force with 'systemctl edit nanny-ops'.")


def _tls_files(saved: Files, directory: Path, url: str) -> dict[Path, SavedFile | None]:
    """Return the CA with a valid certificate for the URL, and for the former names, which the agents still verify."""
    contents = {name: saved[name].content for name in TLS_MODES if name in saved}
    if contents.keys() == TLS_MODES.keys():
        names = list(dict.fromkeys([urlsplit(url).hostname or "", *admin_certificate.names_of(contents[CERTIFICATE])]))
        if admin_certificate.get_renewal_reason(contents[CA], contents[CERTIFICATE], names, clock.now()):
            fresh = admin_certificate.issue(admin_certificate.Pair(contents[CA], contents[CA_KEY]), names, clock.now())
            contents |= {KEY: fresh.key, CERTIFICATE: fresh.certificate + contents[CA]}
    return {
        directory / PurePosixPath(name).name: SavedFile(contents[name], mode) if name in contents else None
        for name, mode in TLS_MODES.items()
    }


def _checked(values: Mapping[str, object]) -> Settings:
    try:
        return Settings.model_validate(values)
    except ValidationError as error:
        first = error.errors(include_input=False)[0]
        name = first["loc"][0] if first["loc"] else ""
        raise SettingsError(f"Setting '{name}' of the backup: {first['msg']}. Nothing was changed.") from None


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def _content(path: Path) -> bytes:
    return path.read_bytes() if path.exists() else b""


def _make_directory(path: Path, mode: int) -> None:
    if not path.exists():
        _make_directory(path.parent, 0o755)
        path.mkdir(mode)
        path.chmod(mode)  # whatever the umask is


def _write(path: Path, file: SavedFile, service_group: int | None) -> None:
    handle, name = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(handle, "wb") as out:
            out.write(file.content)
            out.flush()
            if file.mode in (PRIVATE, PUBLIC):
                os.fchmod(handle, file.mode)
            elif service_group is None:  # the service runs as the caller
                os.fchmod(handle, file.mode & stat.S_IRWXU)
            else:
                os.fchown(handle, -1, service_group)
                os.fchmod(handle, file.mode)
            os.fsync(handle)
        Path(name).replace(path)
    finally:
        Path(name).unlink(missing_ok=True)
