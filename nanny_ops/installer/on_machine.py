"""Install the control plane on the machine on which the installer runs."""

from dataclasses import replace

from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer import bundle, control_plane, options
from nanny_ops.installer.control_plane import ControlPlane
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import OF_CONTAINER, Options
from nanny_ops.installer.terminal import Terminal, yes_or_no

ADVISORIES = "Download security advisories of the distributions from the internet, every 6 hours"
IMAGE_CHECKS = "Registries and GitHub will be queried for newer images and applications (--no-image-checks: never)."


def install(host: Host, wanted: Options, terminal: Terminal) -> None:
    """Ask what the options leave open, install, and print the join command. Raises MachineError, SettingsError."""
    if unused := wanted.given(*OF_CONTAINER, "allow", "strict", "auditor_only"):
        raise SettingsError(f"{unused}: only for a container on a node of Proxmox VE. Nothing was changed.")
    if "@" in (wanted.proxy or ""):
        raise SettingsError("Advisories cannot use a proxy that needs a password; see docs/cves.md for bundles.")
    plane = ControlPlane(host)
    if not wanted.email and plane.needs_admin():
        wanted = replace(wanted, email=ask_email(terminal))
    if plane.is_new():
        wanted = _ask_for_new(plane, wanted, terminal)
    with bundle.opened(wanted.source, terminal) as files:
        package = files.package()
        try:
            installed = plane.install(files, wanted, terminal)
        except MachineError as error:
            raise MachineError(f"{error.message}\nRemove the cause and run './run install' again.") from error
    control_plane.show(installed, terminal, "nanny-ops")
    if installed.url.startswith("http://127.0.0.1"):
        terminal.say("Only this machine reaches it. To let nodes join, run './run install --name HOST'.")
        return
    introduction = "To join a cluster, run this as root on one of its nodes within an hour:"
    control_plane.show_join_line(plane.invite(installed.admin), package, terminal, introduction)


def _ask_for_new(plane: ControlPlane, wanted: Options, terminal: Terminal) -> Options:
    if not wanted.name:
        question = "Host name or IP address by which nodes and browsers reach this machine"
        wanted = replace(wanted, name=terminal.ask(question, plane.address(), options.host_name, "--name"))
    if wanted.advisories is None:
        wanted = replace(wanted, advisories=terminal.ask(ADVISORIES, "yes", yes_or_no, "--advisories"))
    if (wanted := wanted.as_new()).image_checks:
        terminal.say(IMAGE_CHECKS)
    return wanted


def ask_email(terminal: Terminal, default: str = "") -> str:
    """Ask for the first admin. Raises SettingsError."""
    return terminal.ask("E-mail address of the first admin", default, options.email, "--email")
