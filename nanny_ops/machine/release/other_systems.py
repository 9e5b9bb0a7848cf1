"""What can be known of the systems whose upgrade cannot be simulated."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from nanny_ops.machine.release.apt_files import AptFiles
from nanny_ops.machine.release.check import found, listed
from nanny_ops.machine.release.facts import Facts
from nanny_ops.protocol.readiness import Check
from nanny_ops.protocol.text.plural import counted

_HOW = {
    "debian": "Follow Debian's release notes; never skip a release.",
    "ubuntu": "Take a snapshot, and run do-release-upgrade in the guest.",
    "alpine": "Take a snapshot, name the new branch in /etc/apk/repositories, and follow Alpine's release notes.",
}


def not_simulated(distribution: str) -> Check:
    """Return the check that keeps such a system from being called ready."""
    text = "nanny-ops can neither simulate nor carry out this upgrade, so what it would remove or break is unknown."
    return found("not-simulated", "unknown", text, _HOW.get(distribution, ""))


def ubuntu(facts: Facts, files: AptFiles) -> Iterator[Check]:
    """Yield what do-release-upgrade would refuse or turn off."""
    if not facts.has("upgrader"):
        text = "do-release-upgrade is not installed."
        yield found("release-upgrader", "blocker", text, "Run 'apt install ubuntu-release-upgrader-core'.")
    elif facts.one("prompt").lower() == "never":
        text = "/etc/update-manager/release-upgrades has Prompt=never."
        yield found("release-upgrader", "blocker", text, "Set Prompt=lts there.")
    if (pending := facts.one("pending")).isdecimal() and int(pending):
        text = f"{counted(int(pending), 'update is', 'updates are')} pending, so do-release-upgrade refuses to start."
        yield found("pending-updates", "blocker", text, "Patch the guest with --dist-upgrade.")
    if facts.has("reboot_required"):
        text = "A reboot is pending, for which do-release-upgrade may refuse to start."
        yield found("pending-updates", "attention", text, "Reboot the guest.")
    repositories = {repository for entry in files.entries for repository in entry.repositories}
    if others := [one for one in repositories if not _is_ubuntus(one.uri)]:
        text = f"do-release-upgrade disables sources that are no mirrors of Ubuntu, such as {listed(others)}."
        yield found("old-repository", "attention", text, "Enable them again for the new release.", after=True)


def _is_ubuntus(uri: str) -> bool:
    try:
        return (urlsplit(uri).hostname or "").endswith(".ubuntu.com")
    except ValueError:
        return False


def alpine(facts: Facts, release: str) -> Iterator[Check]:
    """Yield the repositories that do not name the installed branch."""
    if others := [line.strip() for line in facts.all("apk") if f"/v{release}/" not in line and line.strip()]:
        text = f"These repositories do not name the installed branch: {listed(others)}."
        yield found("old-repository", "attention", text, "Check that each one fits the new release.")
