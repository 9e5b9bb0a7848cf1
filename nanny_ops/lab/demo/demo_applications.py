"""The demo's made-up applications in /opt, each with an ``update`` that fails as that of community-scripts does."""

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import MAIL, WEB
from nanny_ops.lab.guests.application.application import Application, Release
from nanny_ops.lab.lab import Lab

#: The new release of the first loses its data; that of the second is good.
NOTES, WEBMAIL = "demo-notes", "demo-webmail"
OLD, NEW = "1.0.0", "1.1.0"


def install(lab: Lab) -> None:
    """Start both, and offer their new releases. Raises MachineError."""
    _install(lab, WEB, NOTES, "loses_data")
    _install(lab, MAIL, WEBMAIL, "good")


def is_as_told(lab: Lab) -> bool:
    """Return whether the night has updated the one, and brought the other back with its data."""
    notes = Application(lab.guest(WEB).rootfs, NOTES)
    webmail = Application(lab.guest(MAIL).rootfs, WEBMAIL)
    return notes.version() == OLD and notes.has_data() and webmail.version() == NEW


def _install(lab: Lab, vmid: int, name: str, release: Release) -> None:
    application = Application(lab.guest(vmid).rootfs, name)
    application.install(OLD)
    application.offer(NEW, release)
    demo_guests.run_in(lab, vmid, application.start_command)
    if lab.cluster.guests[vmid].real:
        demo_guests.run_at_boot(lab, vmid, application.start_command)
