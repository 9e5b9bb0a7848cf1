"""What the changelogs of Proxmox's kernels say about a CVE. They can prove a fix, but their silence proves nothing."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from nanny_ops.control.advisories import version as package_version
from nanny_ops.protocol.agents.kernels import UNPIN
from nanny_ops.protocol.cve import CveState
from nanny_ops.protocol.installed import KernelChangelog

#: The package of the findings. It names no series, so that a record outlasts the change to another series.
PACKAGE = "proxmox-kernel"
UNREAD = "The changelogs of its kernels have not been read. Run an update check, and update its agent if it is old."
_NEW_BOOT = "the kernel was booted after the last update check"


class Answer(NamedTuple):
    """The state of a CVE in the running kernel; ``not_affected`` means that the kernel has the fix."""

    state: CveState
    note: str
    #: The kernel that has the fix, and its package if that has yet to be installed.
    fixed_version: str = ""
    binaries: tuple[str, ...] = ()


@dataclass(frozen=True)
class Kernels:
    """The kernels of a machine that runs one of Proxmox's."""

    running: KernelChangelog
    every: Sequence[KernelChangelog]
    #: Whether another kernel ran when the changelogs were read.
    is_new_boot: bool = False

    @classmethod
    def of(cls, every: Sequence[KernelChangelog], release: str) -> "Kernels | None":
        """Return the kernels of a check, now that ``release`` runs; None if that is not one of Proxmox's."""
        same = [one for one in every if one.release == release]
        if running := next((one for one in same if one.is_running), None):
            return cls(running, every)
        if not (every and release.endswith("-pve")):
            return None
        version = release.removesuffix("-pve")
        unread = KernelChangelog(package=PACKAGE, version=version, release=release, unread=_NEW_BOOT)
        booted = max(same, key=lambda one: one.is_installed, default=unread)
        running = replace(booted, is_running=True)
        # The boot of a newer kernel than the expected one shows that the default has changed.
        others = [
            replace(one, is_running=False, boots_next=one.boots_next and not _is_older(one, running))
            for one in every
            if one is not booted
        ]
        return cls(running, [running, *others], is_new_boot=True)

    def names(self, cve: str) -> bool:
        """Return whether any of the changelogs names a CVE."""
        return any(cve in one.fixes for one in self.every)

    def lacking(self) -> list[str]:
        """Return the CVEs that only the changelogs of other kernels than the running one name."""
        return sorted({cve for one in self.every for cve in one.fixes}.difference(self.running.fixes))

    def answer(self, cve: str) -> Answer:
        """Return the state of a CVE."""
        running, boots = self.running, next((one for one in self.every if one.boots_next), None)
        if cve in running.fixes:
            note = f"Fixed in the running kernel {running.version}."
            if boots and cve not in boots.fixes:
                note += f" The next boot uses {boots.version}, whose changelog does not prove the fix."
            return Answer("not_affected", note, running.version)
        # An older kernel of another series may name a fix that the running one had from its beginning.
        later = [one for one in self.every if cve in one.fixes and (one.boots_next or _is_older(running, one))]
        if running.unread or not later:  # without its changelog, all earlier fixes would seem to be missing
            return Answer("unknown", self._why_unknown(later))
        if boots and boots in later:
            return Answer("not_running", f"Fixed after a reboot, by the kernel {boots.version}.", boots.version)
        return self._before_boot(_newest(later), boots)

    def _before_boot(self, fixing: KernelChangelog, boots: KernelChangelog | None) -> Answer:
        """Return the state of a fix that the next boot does not have."""
        version, binaries = fixing.version, () if fixing.is_installed else (fixing.package,)
        has = f"The {'installed' if fixing.is_installed else 'offered'} kernel {version} has the fix"
        if boots and any(one.is_installed and _is_older(boots, one) for one in self.every):
            note = f"{has}, but the kernel {boots.release or boots.version} is pinned."
            return Answer("held", f"{note} To remove the pin, run '{UNPIN}' on the node.", version, binaries)
        if not fixing.is_installed:
            return Answer("fix_available", f"Fixed by the offered kernel {version}.", version, binaries)
        if boots is None:
            return Answer("unknown", f"{has}, but it is unknown which kernel the next boot uses.", version)
        return Answer("unknown", f"{has}, but the next boot uses {boots.version}, whose changelog does not prove it.")

    def _why_unknown(self, later: Sequence[KernelChangelog]) -> str:
        sentences = [
            why_unread(one) for one in self.every if one.unread and (one.is_running or _is_older(self.running, one))
        ]
        if not self.running.unread:
            silent = f"The changelog of the running kernel {self.running.version} does not name it"
            sentences.insert(0, f"{silent}, which proves nothing.")
        return " ".join(sentences + ([f"The kernel {_newest(later).version} has the fix."] if later else []))


def why_unread(kernel: KernelChangelog) -> str:
    """Return a sentence on a changelog that could not be read."""
    name = f"{'running ' if kernel.is_running else ''}kernel {kernel.version}"
    return f"The changelog of the {name} could not be read: {kernel.unread.removesuffix('.')}."


def _is_older(kernel: KernelChangelog, other: KernelChangelog) -> bool:
    return bool(package_version.is_older("deb", kernel.version, other.version))


def _newest(kernels: Iterable[KernelChangelog]) -> KernelChangelog:
    newest, *others = kernels
    for one in others:
        newest = one if _is_older(newest, one) else newest
    return newest
