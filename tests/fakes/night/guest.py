"""The truth about a guest: its packages, its service, and what has happened to it."""

import asyncio
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field
from enum import StrEnum

from nanny_ops.lab.pve.state.guest import Guest
from tests.fakes.night.stage import Stage

#: The version that each guest begins with, and the next; only that one is ever harmful.
OLD, NEW = "1.0", "2.0"
KERNEL, INIT, GUEST_AGENT, LIBRARY = "linux-image-amd64", "systemd", "qemu-guest-agent", "openssl"
#: The package that has a new version every day, and so shows in each night who is patched.
DAILY = "tzdata"
#: Seconds from the start of a guest until it serves.
BOOT = {"lxc": 4.0, "qemu": 25.0}


class Harm(StrEnum):
    """What the new version of one package does to one guest."""

    SERVICE_FAILS = "service_fails"
    #: The service fails once it is restarted with the new library.
    LIBRARY_BREAKS = "library_breaks"
    DOES_NOT_START = "does_not_start"
    DOES_NOT_BOOT = "does_not_boot"
    AGENT_SILENT = "agent_silent"
    DPKG_STOPS = "dpkg_stops"


@dataclass
class Disk:
    """What a snapshot keeps."""

    versions: dict[str, str]
    #: The state of each package that dpkg has not finished.
    unfinished: dict[str, str] = field(default_factory=dict)
    machine_id: str = ""


@dataclass
class Word:
    """What the admin has said of a guest."""

    is_excluded: bool = False
    holds: frozenset[str] = frozenset()
    is_unticked: bool = False
    is_selected: bool = False

    @property
    def leaves_alone(self) -> bool:
        return self.is_excluded or self.is_unticked

    @property
    def restrains(self) -> bool:
        return self.leaves_alone or bool(self.holds)


@dataclass
class Snapshot:
    """A disk as it was, and whether a package was changed while this was the newest snapshot."""

    disk: Disk
    is_used: bool = False


@dataclass
class Run:
    """A script in a guest. It goes on when nobody listens, and ends without an exit code when the guest stops."""

    stdout: bytes = b""
    stderr: bytes = b""
    code: int | None = None
    task: "asyncio.Task[None] | None" = None
    is_gone: bool = False


@dataclass(eq=False)
class Inside:
    """One guest; ``entry`` is what Proxmox VE knows of it."""

    stage: Stage
    entry: Guest
    #: Who it is, whatever its name and VMID become.
    label: str
    service: str
    #: The newest version of each package that has a new one; all guests share it.
    offered: dict[str, str]
    harm: Harm | None
    resolves: Callable[[], bool]
    #: Whether apt can still get the versions that it has replaced.
    has_old_versions: bool = False
    disk: Disk = field(init=False)
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    files: dict[str, bytes] = field(default_factory=dict)
    #: Scripts by their folder.
    runs: dict[str, Run] = field(default_factory=dict)
    #: When it was started, and its service; in the seconds of the stage.
    started_at: float | None = None
    service_started_at: float = 0.0
    #: The versions with which it has booted, and with which its service was started.
    booted_with: dict[str, str] = field(default_factory=dict)
    service_has: dict[str, str] = field(default_factory=dict)
    #: Set when a script first begins that is to install.
    approached: asyncio.Event = field(default_factory=asyncio.Event)
    #: When dpkg last changed it, and when it last met its harm or was cut off; whether either has ever happened.
    changed_at: float | None = None
    damaged_at: float | None = None
    has_met_harm: bool = False
    was_cut_off: bool = False
    #: Whether a patch has installed the harmful version and nothing else, which leaves no doubt about the cause.
    has_clear_cause: bool = False
    word: Word = field(default_factory=Word)
    #: The guests whose VMID, name or disk it has got.
    lookalikes: "list[Inside]" = field(default_factory=list)
    #: Why the admin must hear of it before the next run; empty if there is no reason.
    news: str = ""
    #: The versions that the admin has gone back from, by package.
    rejected: dict[str, str] = field(default_factory=dict)
    #: The packages that were installed against the admin's word of that moment, since the last morning.
    forbidden: list[str] = field(default_factory=list)
    #: When each package was last unpacked.
    unpacked_at: dict[str, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        of_machine = [KERNEL, GUEST_AGENT] if self.entry.kind == "qemu" else []
        self.disk = Disk(dict.fromkeys(sorted([LIBRARY, INIT, DAILY, self.package, *of_machine]), OLD))

    @property
    def name(self) -> str:
        return self.entry.name

    @property
    def storage(self) -> str:
        return self.entry.volumes[0].storage

    @property
    def package(self) -> str:
        """The package of its service."""
        return f"{self.service}-server"

    @property
    def unit(self) -> str:
        return f"{self.service}.service"

    @property
    def harmful(self) -> str:
        """The package whose new version harms it; empty if there is none."""
        others = {
            Harm.DOES_NOT_START: INIT,
            Harm.DOES_NOT_BOOT: KERNEL,
            Harm.AGENT_SILENT: GUEST_AGENT,
            Harm.LIBRARY_BREAKS: LIBRARY,
        }
        return others.get(self.harm, self.package) if self.harm else ""

    def suffers(self, harm: Harm, versions: dict[str, str]) -> bool:
        """Return whether it has a harm while it has these versions."""
        return self.harm is harm and versions.get(self.harmful) == NEW

    @property
    def is_booted(self) -> bool:
        if self.started_at is None or self.suffers(Harm.DOES_NOT_BOOT, self.booted_with):
            return False
        return self.stage.seconds() >= self.started_at + BOOT[self.entry.kind]

    @property
    def service_has_failed(self) -> bool:
        return any(self.suffers(harm, self.service_has) for harm in (Harm.SERVICE_FAILS, Harm.LIBRARY_BREAKS))

    @property
    def serves(self) -> bool:
        return self.is_booted and not self.service_has_failed

    def pending(self) -> list[str]:
        """Return the packages whose new version is not installed, or not to its end."""
        versions = self.disk.versions
        return [
            name
            for name in versions
            if name in self.offered and (versions[name] != self.offered[name] or name in self.disk.unfinished)
        ]

    def start(self, at: float) -> None:
        self.started_at = at
        self.booted_with = dict(self.disk.versions)
        self.start_service(at + 1)
        behaviour = self.entry.behaviour
        behaviour.boots = not self.suffers(Harm.DOES_NOT_BOOT, self.booted_with)
        behaviour.heeds_shutdown = behaviour.boots
        behaviour.agent_answers = not self.suffers(Harm.AGENT_SILENT, self.booted_with)
        behaviour.agent_after = BOOT["qemu"]

    def start_service(self, at: float) -> None:
        self.service_started_at = at
        self.service_has = dict(self.disk.versions)

    def stop(self) -> None:
        self.started_at = None
        for folder in self.runs:
            self.end_script(folder, None)

    def end_script(self, folder: str, code: int | None) -> None:
        """End a script from outside; without a code nothing tells how it has ended."""
        run = self.runs.get(folder)
        if run is None or run.task is None or run.code is not None or run.is_gone:
            return
        run.task.cancel()
        run.code = code
        run.is_gone = code is None
        if "unpacked" in self.disk.unfinished.values():
            self.was_cut_off = True
            self.damaged_at = self.stage.seconds()
            self.stage.tell(f"{self.name}: dpkg is cut off")

    def unpack(self, package: str, version: str) -> None:
        """Put the files of a version on the disk."""
        self.disk.versions[package] = version
        self.disk.unfinished[package] = "unpacked"
        self.changed_at = self.unpacked_at[package] = self.stage.seconds()
        if self.word.is_excluded or package in self.word.holds:
            self.forbidden.append(package)
        if package == self.harmful and version == NEW:
            self.has_met_harm = True
            self.damaged_at = self.stage.seconds()
        if self.snapshots:
            list(self.snapshots.values())[-1].is_used = True

    def reject(self, before: Disk, original: "Inside | None" = None) -> None:
        """Note the versions that it lacks since the admin has gone back from a disk: its own, or its original's."""
        patched = (original or self).unpacked_at
        for package, version in before.versions.items():
            if float(version) > float(self.disk.versions[package]) and package in patched:
                self.rejected[package] = version

    def keep(self, name: str) -> None:
        self.snapshots[name] = Snapshot(deepcopy(self.disk))

    def restore(self, name: str) -> None:
        self.disk = deepcopy(self.snapshots[name].disk)
        self.runs.clear()
