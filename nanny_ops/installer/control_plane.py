"""The steps that install or upgrade the control plane on one host; each can be repeated."""

import json
import re
import secrets
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlsplit

from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer import answer, settings_file
from nanny_ops.installer.answer import Invitation
from nanny_ops.installer.bundle import MANIFEST, Bundle, Package
from nanny_ops.installer.host import LONG, Host, last_words
from nanny_ops.installer.options import Options
from nanny_ops.installer.terminal import Terminal
from nanny_ops.protocol.agents import join_script

HOME, DATA, TLS = "/opt/nanny-ops", "/var/lib/nanny-ops", "/etc/nanny-ops/tls"
PROGRAM, ADMIN = f"{HOME}/bin/nanny-ops", "/usr/local/sbin/nanny-ops-admin"
SERVICE, TIMERS = "nanny-ops.service", ("nanny-ops-backup.timer", "nanny-ops-certificate.timer")
DATABASE_URL = "/etc/credstore/nanny-ops.database-url"
PORT = 8443
#: The session of root's command line, and the CA that it trusts; both are stored for a URL.
LOGIN, AUTHORITIES = "/root/.config/nanny-ops/login.json", "/root/.config/nanny-ops/authorities.json"
#: File -> the package of Debian that has it; nanny-ops-admin needs D-Bus.
NEEDED = {"/usr/bin/python3": "python3", "/lib/systemd/system/dbus.socket": "dbus"}
#: The exit codes of nanny-ops for an unknown option, and for the backup of an empty database.
USAGE_ERROR, NO_DATA = 2, 4


@dataclass(frozen=True)
class Installed:
    """A control plane that runs. ``password`` is empty unless the installer has just generated it."""

    version: str
    url: str
    admin: str
    password: str = ""
    #: SHA-256 of its certificate; empty if the installer has not made that.
    fingerprint: str = ""


@dataclass(frozen=True)
class ControlPlane:
    """The control plane of a host, whether it is installed or not."""

    host: Host

    def is_installed(self) -> bool:
        """Return whether its service is installed."""
        return self.host.succeeds("test", "-e", f"/etc/systemd/system/{SERVICE}")

    def settings(self) -> dict[str, Any]:
        """Return what its settings file sets. Raises SettingsError, MachineError."""
        found = settings_file.parse(self.host.read(settings_file.PATH))
        for key, form in (("public_url", "address"), ("data_dir", "path")):
            if found.get(key, "") != "":
                answer.checked(found[key], form)
        return found

    def is_new(self) -> bool:
        """Return whether it has never been set up: it has neither settings nor data. Raises SettingsError."""
        return not (self.settings() or self._has_data())

    def needs_admin(self) -> bool:
        """Return whether it is known to have no admin."""
        return not self._has_data() or (self._starts() and not self._admins())

    def install(self, bundle: Bundle, wanted: Options, terminal: Terminal) -> Installed:
        """Install or upgrade it and start it. Raises MachineError, SettingsError."""
        if not wanted.name and (moved := self._moved_to()):
            terminal.say(f"Its address has changed to {moved}, which is used from now on.")
            wanted = replace(wanted, name=moved)
        changes = self._settings_for(wanted)
        self._refuse_downgrade(bundle)
        self._prepare(terminal)
        backup = self._back_up(terminal)
        if not backup and self._has_data():
            self._stop()  # or it would be restarted with the new programs, and migrate data that have no backup
        terminal.say(f"Installing nanny-ops {bundle.version}.")
        self._install_programs(bundle)
        # Programs that had been removed, or that a new Python had broken, could not back up before.
        backup = backup or self._back_up(terminal)
        self._configure(changes)
        self._start(backup, again=bool(changes))
        settings = self.settings()
        url = settings.get("public_url") or f"http://127.0.0.1:{settings.get('port', 8000)}"
        own = settings.get("tls_cert") == f"{TLS}/cert.pem"
        url = answer.checked(url, "address")
        fingerprint = answer.checked(self._certificate().get("sha256"), "fingerprint") if own else ""
        if own and not wanted.name:
            self._check_address(url, terminal)
        admin, password = self._ensure_admin(wanted, terminal, settings if own else {})
        return Installed(bundle.version, url, admin, password, fingerprint)

    def invite(self, admin: str) -> Invitation:
        """Return a new enrollment token, with the address for it. Raises MachineError."""
        done = self.host.run(ADMIN, "join", f"--as={admin}", "--cluster", "--json")
        if done.exit_code != 0:
            raise MachineError(f"The control plane runs, but has no join command:\n{last_words(done)}")
        return answer.invitation(done.stdout.decode(errors="replace"))

    def _settings_for(self, wanted: Options) -> dict[str, str | int]:
        """Return the settings to write: all for a new control plane, otherwise those that an option names."""
        present, new = self.settings(), self.is_new()
        changes: dict[str, str | int] = {}
        if new or wanted.name or wanted.port:
            if not _may_make_certificate(present):
                raise SettingsError(
                    f"This control plane has a proxy or a certificate of its own, so {wanted.given('name', 'port')} "
                    f"cannot be used; edit {settings_file.PATH} instead. Nothing was changed."
                )
            name = wanted.name or urlsplit(present.get("public_url", "")).hostname or self.address()
            port = wanted.port or present.get("port", PORT)
            changes["host"] = present.get("host", "::" if ":" in name else "0.0.0.0")  # noqa: S104  nodes connect
            changes |= {"port": port, "public_url": f"https://{f'[{name}]' if ':' in name else name}:{port}"}
            changes |= {"tls_cert": f"{TLS}/cert.pem", "tls_key": f"{TLS}/key.pem"}
        # Off is the default, and without a line in the file the console can change it.
        if wanted.advisories or (wanted.advisories is False and not new):
            changes["advisory_feeds"] = "on" if wanted.advisories else "off"
        if wanted.image_checks or (wanted.image_checks is False and not new):
            changes["image_checks"] = "on" if wanted.image_checks else "off"
        if wanted.image_checks and new:  # an upgrade must not make it contact a further host
            changes["application_checks"] = "on"
        if wanted.proxy is not None and wanted.proxy != present.get("advisory_proxy", ""):
            changes["advisory_proxy"] = wanted.proxy
        return changes

    def address(self) -> str:
        """Return the first address of its host. Raises SettingsError."""
        found = self.host.addresses()
        if not found:
            raise SettingsError("This machine has no network address; give it one, or give --name.")
        return found[0]

    def _moved_to(self) -> str:
        """Return the address that it has announced as its new one, if it still has that; empty otherwise.

        Without the announcement, an address that it lacks may be that of a router on purpose.
        """
        settings = self.settings()
        former, _, present = self.host.read(f"{settings.get('data_dir', DATA)}/address").partition(" ")
        if former != urlsplit(settings.get("public_url", "")).hostname or not _may_make_certificate(settings):
            return ""
        own = self.host.addresses()
        return present if present in own and former not in own else ""

    def _check_address(self, url: str, terminal: Terminal) -> None:
        name, present = urlsplit(url).hostname or "", self.host.addresses()
        if re.fullmatch(r"[\d.]+", name) and present and name not in present:
            terminal.warn(f"{name} is not its address. If that has changed, give --name {present[0]}.")

    def _refuse_downgrade(self, bundle: Bundle) -> None:
        manifest = self.host.read(f"{HOME}/current/{MANIFEST}")
        present = answer.checked(answer.record(manifest).get("version"), "version") if manifest else "0"
        if _numbers(present) > _numbers(bundle.version):
            raise SettingsError(
                f"Version {present} is installed, and {bundle.version} may not read its data. Nothing was changed; "
                "docs/backup.md says how to undo an upgrade."
            )

    def _prepare(self, terminal: Terminal) -> None:
        if not self.host.succeeds("test", "-d", "/run/systemd/system"):
            raise MachineError("The control plane's services need systemd, which does not run here.")
        missing = [package for file, package in NEEDED.items() if not self.host.succeeds("test", "-e", file)]
        if missing:
            terminal.say(f"Installing {' and '.join(missing)} with apt.")
            self.host.run("apt-get", "update", timeout=LONG)  # one repository that fails need not matter
            # A new machine often installs its own updates.
            options = ("--yes", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=600")
            self.host.must("apt-get", "install", *options, *missing, timeout=LONG)
            self.host.must("systemctl", "start", "dbus.service")

    def _has_data(self) -> bool:
        """Return whether it has a database that it has used."""
        settings = self.settings()
        files = self.host.files_in(settings.get("data_dir", DATA))
        elsewhere = "database_url" in settings or self.host.succeeds("test", "-s", DATABASE_URL)
        return bool(files) if elsewhere else "nanny-ops.db" in files

    def _starts(self) -> bool:
        return self.host.succeeds(PROGRAM, "--version") and self.host.succeeds("test", "-x", ADMIN)

    def _stop(self) -> None:
        if self.is_installed():
            self.host.must("systemctl", "stop", SERVICE)

    def _back_up(self, terminal: Terminal) -> str:
        """Return the file of a new backup; empty if there are no data, or no programs that can read them."""
        if not (self._has_data() and self._starts()):
            return ""
        done = self.host.run(ADMIN, "db", "backup", "--json", timeout=2 * LONG)
        if done.exit_code == NO_DATA:  # a first start was interrupted; after a loss, the service names the restore
            return ""
        if is_earlier := done.exit_code == USAGE_ERROR:  # earlier releases lack the option, and print "PATH (SIZE)"
            done = self.host.run(ADMIN, "db", "backup", timeout=2 * LONG)
        if done.exit_code != 0:
            raise MachineError(f"The backup failed, so the data were not upgraded:\n{last_words(done)}")
        line = done.stdout.decode(errors="replace").strip().rpartition("\n")[2]
        file = answer.checked(line.partition(" (")[0] if is_earlier else answer.record(line).get("path"), "path")
        terminal.say(f"Backed up to {file}.")
        return file

    def _install_programs(self, bundle: Bundle) -> None:
        """Run the wheelhouse's installer, which installs another version beside the one that runs."""
        home, aside = f"{HOME}/versions/{bundle.version}", f"{HOME}/replaced"
        present = self.host.read(f"{home}/{MANIFEST}")
        with bundle.on(self.host) as directory:
            script = f"{directory}/install.sh"
            replaces = bool(present) and not (present == bundle.manifest and self.host.succeeds(script, "--verify"))
            replaces = replaces or (bool(present) and not self.host.succeeds(f"{home}/bin/nanny-ops", "--version"))
            self.host.must("rm", "-rf", aside)
            if replaces:  # another build of the same version, or a damaged one
                self._stop()
                self.host.must("mv", home, aside)
            done = None
            try:
                done = self.host.run(script, "--service", timeout=LONG)
            finally:
                # With its manifest the new one is complete, and may have migrated the data.
                if replaces and not self.host.succeeds("test", "-e", f"{home}/{MANIFEST}"):
                    self.host.must("sh", "-c", 'rm -rf "$0" && mv "$1" "$0"', home, aside)
                    self.host.run("systemctl", "start", SERVICE, timeout=LONG)
                self.host.run("rm", "-rf", aside)
        # It also fails if the service does not start again; the step that starts it says more about that.
        in_use = self.host.read(f"{HOME}/current/{MANIFEST}") == bundle.manifest
        if done.exit_code != 0 and not (in_use and SERVICE.encode() in done.stderr):
            raise MachineError(f"The programs were not installed:\n{last_words(done)}")

    def _certificate(self) -> dict[str, Any]:
        return answer.record(self.host.must(PROGRAM, "certificate", "show", "--json"))

    def _configure(self, changes: dict[str, str | int]) -> None:
        if "public_url" in changes:
            # Agents may still use the former names.
            has_one = self.host.succeeds("test", "-e", f"{TLS}/cert.pem")
            former = answer.listed(self._certificate().get("names"), "name") if has_one else []
            names = [urlsplit(str(changes["public_url"])).hostname, *former]
            self.host.must(PROGRAM, "certificate", "make", *(f"--name={name}" for name in dict.fromkeys(names)))
            self._move_session(self.settings().get("public_url", ""), str(changes["public_url"]))
        if changes:
            self.host.rewrite(settings_file.PATH, settings_file.changed(self.host.read(settings_file.PATH), changes))

    def _move_session(self, former: str, url: str) -> None:
        """Keep root's command line signed in when the URL changes."""
        old, new = json.dumps(former.rstrip("/")), json.dumps(url)
        for file in (AUTHORITIES, LOGIN) if former and old != new else ():
            if old in (text := self.host.read(file)):
                self.host.rewrite(file, text.replace(old, new))

    def _start(self, backup: str, *, again: bool) -> None:
        if self.host.run("systemctl", "restart" if again else "start", SERVICE, timeout=LONG).exit_code != 0:
            self.host.run("systemctl", "stop", SERVICE)
            log = self.host.run("journalctl", f"--unit={SERVICE}", "--output=cat", "--lines=30", "--no-pager")
            saved = f"\nThe data are backed up in {backup}." if backup else ""
            raise MachineError(f"The control plane does not start:\n{last_words(log)}{saved}")
        self.host.must("systemctl", "enable", "--now", SERVICE, *TIMERS)

    def _admins(self) -> list[str]:
        return answer.admins(self.host.must(ADMIN, "user", "list", "--json", "--limit=100000"))

    def _ensure_admin(self, wanted: Options, terminal: Terminal, settings: dict[str, Any]) -> tuple[str, str]:
        """Return an admin, and the password if one was generated. With ``settings``, root is signed in as a new one."""
        if admins := self._admins():
            if wanted.password or wanted.email not in ("", *admins):
                terminal.say("There is an admin already, so no account is added and no password is changed.")
            return (wanted.email if wanted.email in admins else admins[0]), ""
        if not wanted.email:
            raise SettingsError("The control plane runs, but has no admin; give --email.")
        password = wanted.password or "-".join(secrets.token_hex(3) for _ in range(4))
        account, typed = (f"--email={wanted.email}", "--password-stdin"), f"{password}\n".encode()
        # A session of root's with another control plane stays. A failure after the next step would lose the password.
        signs_in = settings and not self.host.succeeds("test", "-e", LOGIN)
        self.host.must(ADMIN, "user", "add", "--role=admin", *account, stdin=typed)
        if signs_in:
            login = (PROGRAM, "login", f"--url={settings.get('public_url')}", f"--ca-file={TLS}/ca.pem", *account)
            if (done := self.host.run(*login, stdin=typed)).exit_code != 0:
                terminal.warn(f"The command line is not signed in; run 'nanny-ops login'.\n{last_words(done)}")
        return wanted.email, "" if wanted.password else password


def show(installed: Installed, terminal: Terminal, commands: str) -> None:
    """Say where the console is and how to sign in; ``commands`` is what starts the command line."""
    rows = {"Console": f"{installed.url}/console", "Admin": installed.admin}
    if installed.password:
        rows["Password"] = f"{installed.password}  (shown only this once)"
    if installed.fingerprint:
        rows["Certificate"] = f"SHA-256 {installed.fingerprint}"
    terminal.say(f"\nnanny-ops {installed.version} is running.")
    terminal.table(rows | {"Commands": f"{commands} --help"})
    if installed.fingerprint:
        terminal.say("Your browser does not know the certificate's issuer; compare the SHA-256 when it warns.")


def show_join_line(invitation: Invitation, package: Package, terminal: Terminal, introduction: str) -> None:
    """Print a join command that runs only the script and the package of this archive."""
    script = join_script.script(invitation.address, {package.architecture: package.sha256})
    line = join_script.line(invitation.address, script, invitation.token, ["--cluster"])
    if line == invitation.line:
        terminal.say(f"{introduction}\n\n{line}")
    else:
        terminal.warn(
            "No join command is shown, since the control plane offers another script or package than this archive "
            "has. That is to be expected only if you have changed its package_dir; then use 'nanny-ops join'."
        )


def _may_make_certificate(settings: dict[str, Any]) -> bool:
    """Return whether the installer may make the certificate: there is neither a proxy nor one from elsewhere."""
    return not settings.get("behind_proxy") and settings.get("tls_cert", f"{TLS}/cert.pem") == f"{TLS}/cert.pem"


def _numbers(version: str) -> list[int]:
    """Return the numbers of a release; its pre-releases count as the release."""
    return [int(part) for part in re.split(r"[a-z]", version, maxsplit=1)[0].split(".") if part]
