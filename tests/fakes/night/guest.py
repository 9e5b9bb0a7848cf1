"""The truth about a guest: its packages, its service, and what has happened to it."""

import asyncio
from collections import ChainMap
from collections.abc import Callable, MutableMapping
from copy import deepcopy
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from nanny_ops.lab.pve.state.guest import Guest
from tests.fakes.night.hindrance import OLD_CODEC, RELEASE, RUNTIME, SERIES, Hindrance
from tests.fakes.night.stage import Stage

#: The version that each guest begins with, and the next; only that one is ever harmful.
OLD, NEW = "1.0", "2.0"
KERNEL, INIT, GUEST_AGENT, LIBRARY = "linux-image-amd64", "systemd", "qemu-guest-agent", "openssl"
#: The package that has a new version every day, and so shows in each night who is patched.
DAILY = "tzdata"
#: Further libraries of each service, the one of them that can be harmful, and the package that sets up the network.
MODULES = ("libarchive", "libcurl", "libexpat", "libpng", "libxml")
BAD_MODULE, NETWORK = "libexpat", "ifupdown"
#: A new series of an interpreter, which no guest has at first; and how the name of a package ends that is split off.
INTERPRETER, SPLIT_OFF = "lua5.5", "-core"
#: How the name of a kept state begins.
KEPT = "nanny-kept-"
#: Seconds from the start of a guest until it serves.
BOOT = {"lxc": 4.0, "qemu": 25.0}


def address_of(vmid: int) -> str:
    """Return the address of a guest; those of a large cluster are in the range that is reserved for benchmarks."""
    return f"192.0.2.{vmid}" if vmid < 255 else f"198.18.{vmid // 250}.{vmid % 250 + 1}"


class Harm(StrEnum):
    """What the new version of one package does to one guest."""

    SERVICE_FAILS = "service_fails"
    #: The service fails once it is restarted with the new library.
    LIBRARY_BREAKS = "library_breaks"
    DOES_NOT_START = "does_not_start"
    DOES_NOT_BOOT = "does_not_boot"
    AGENT_SILENT = "agent_silent"
    DPKG_STOPS = "dpkg_stops"
    #: The service fails once it is restarted with one of the modules. Or it fails only after a boot with that module,
    #: and until it has run with the old one, which creates a folder in /run.
    MODULE_BREAKS = "module_breaks"
    FAILS_AFTER_BOOT = "fails_after_boot"
    #: The service runs with that module, but does not open its second port.
    PORT_LOST = "port_lost"
    #: From the next boot on.
    NETWORK_LOST = "network_lost"
    #: The service fails with the release that its updater installs.
    BAD_RELEASE = "bad_release"
    #: The service runs, and lets none of its clients in.
    REFUSES_CLIENTS = "refuses_clients"
    #: With the trait ``ADDS_PACKAGE``: the service fails for as long as that package is installed.
    ADDITION_BREAKS = "addition_breaks"


class Trait(StrEnum):
    """A peculiarity of a guest, for which no update is to blame."""

    #: Its log names the harmful package; or nothing ties any package to its service. Otherwise the service's own
    #: package is the first suspect, rightly or not.
    NAMES_CAUSE = "names_cause"
    NO_CLUE = "no_clue"
    #: When dpkg has restarted its service, the second port stays closed until another restart.
    NEEDS_RESTART = "needs_restart"
    #: Its second port closes during its first patch, and no rollback opens it.
    LOSES_PORT = "loses_port"
    TAKES_MAIL = "takes_mail"
    #: After a restart of its server, it connects only when its own service is restarted.
    NEVER_RECONNECTS = "never_reconnects"
    #: Its database is on a bind mount.
    BIND_MOUNT = "bind_mount"
    #: The new version of its service converts the data. The old version then fails if the data is on a bind mount, and
    #: otherwise starts with an empty file.
    MIGRATES = "migrates"
    #: With that: it converts the file in place, so that nothing shows the migration.
    HIDES_MIGRATION = "hides_migration"
    #: It has a pending change in Proxmox VE with which it cannot start.
    BAD_SETTING = "bad_setting"
    #: The new version of its service needs a new package: a part of itself, with which the old version conflicts, or
    #: the interpreter.
    SPLITS_PACKAGE = "splits_package"
    ADDS_PACKAGE = "adds_package"
    #: It has the folders of ``files.py``, which have nothing to do with its service.
    HAS_FILES = "has_files"
    #: Its data folders are too large for a copy inside the guest.
    HAS_MUCH_DATA = "has_much_data"
    #: Its service uses a database outside the cluster, and closes its second port while that is down. It is connected
    #: only in the evening, when it has visitors.
    USES_DATABASE = "uses_database"
    #: With that: it is connected at night too; and its service exits if it is restarted while the database is down.
    STAYS_CONNECTED = "stays_connected"
    STARTS_ONLY_WITH_DATABASE = "starts_only_with_database"


class Phase(StrEnum):
    """What the product does to a guest. Each phase begins with its first script that is to install."""

    PATCH = "patch"
    REPAIR = "repair"
    BISECTION = "bisection"


class File(NamedTuple):
    """A file of a user or a job; the time is in the seconds of the stage."""

    inode: int
    size: int
    written_at: float


@dataclass
class Disk:
    """What a snapshot keeps."""

    versions: dict[str, str]
    #: The state of each package that dpkg has not finished.
    unfinished: dict[str, str] = field(default_factory=dict)
    machine_id: str = ""
    #: The version that dpkg has last configured of each package that it has unpacked since.
    configured: dict[str, str] = field(default_factory=dict)
    #: The names and versions in the pin file.
    pins: list[tuple[str, str]] = field(default_factory=list)
    #: The patterns of the holds in that file.
    holds: list[str] = field(default_factory=list)
    #: The names and versions of the saved packages.
    saved: set[tuple[str, str]] = field(default_factory=set)
    #: All records, and those of them that are the service's; see ``writers.py``.
    records: int = 0
    service_records: int = 0
    #: Whether the service's data has the format of the new version.
    is_converted: bool = False
    was_emptied: bool = False
    #: The records in each copy of the service's data folder, by its path.
    data_copies: dict[str, int] = field(default_factory=dict)
    #: The files of the trait ``HAS_FILES`` by their paths.
    files: dict[str, File] = field(default_factory=dict)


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
class Rollback:
    """When a guest went back to a snapshot, and the disk that this has discarded."""

    at: float
    disk: Disk
    is_by_admin: bool = False


@dataclass
class Outage:
    """A period in which a service did not work; it has no end while it lasts."""

    began: float
    #: Whether the guest had its harmful version when it began.
    is_by_update: bool
    ended: float | None = None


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
    #: The newest version of each package that has a new one; guests without a hindrance share it.
    offered: MutableMapping[str, str]
    harm: Harm | None
    resolves: Callable[[], bool]
    #: Whether apt can still get the versions that it has replaced.
    has_old_versions: bool = False
    #: Seconds for which a script that installs runs at least.
    patch_seconds: float = 0.0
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
    has_reached: dict[Phase, asyncio.Event] = field(default_factory=lambda: {one: asyncio.Event() for one in Phase})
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
    rejected_at: float = 0.0
    #: The packages that were installed against the admin's word of that moment, since the last morning.
    forbidden: list[str] = field(default_factory=list)
    #: When each package was last unpacked.
    unpacked_at: dict[str, float] = field(default_factory=dict)
    traits: tuple[Trait, ...] = ()
    server: "Inside | None" = None
    clients: "list[Inside]" = field(default_factory=list)
    #: Whether the trait ``NEEDS_RESTART`` has taken effect, and ``MIGRATES`` on a bind mount.
    needs_restart: bool = False
    has_migrated: bool = False
    #: Whether the folder exists for lack of which the harm ``FAILS_AFTER_BOOT`` strikes.
    has_run_folder: bool = True
    #: The records that it has acknowledged, and those that its disk had when each backup began, by the node's time.
    acknowledged: int = 0
    backed_up: dict[int, int] = field(default_factory=dict)
    #: Seconds for which its service has not worked while the product ran.
    down_seconds: int = 0
    outages: list[Outage] = field(default_factory=list)
    rollbacks: list[Rollback] = field(default_factory=list)
    downgraded_at: list[float] = field(default_factory=list)
    #: When a package was unpacked, when the guest was stopped, and when a health check looked at its services.
    unpackings: list[float] = field(default_factory=list)
    stops: list[float] = field(default_factory=list)
    looks: list[float] = field(default_factory=list)
    #: The disturbances that last right now. The disk has only the reserve of root left, which lets dpkg finish.
    database_is_down: bool = False
    has_hiccup: bool = False
    has_full_disk: bool = False
    #: When the product last found that disk full.
    found_full_at: float | None = None
    #: Whether its service has exited for lack of the database.
    has_exited: bool = False
    #: Whether it has met a disturbance of which a mail may rightly speak.
    was_disturbed: bool = False
    hindrance: Hindrance | None = None
    first_download_at: float | None = None
    #: Who has built its packages; advisories cover only those of the distribution.
    origin: str = ""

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
    def restore_points(self) -> dict[str, Snapshot]:
        """Its snapshots, oldest first, without the states that were kept before a downgrade or a rollback."""
        return {name: one for name, one in self.snapshots.items() if not name.startswith(KEPT)}

    @property
    def package(self) -> str:
        """The package of its service."""
        return f"{self.service}-server"

    @property
    def addition(self) -> str:
        """The package that the new version of its service needs; empty if there is none."""
        if Trait.SPLITS_PACKAGE in self.traits:
            return self.package + SPLIT_OFF
        return INTERPRETER if Trait.ADDS_PACKAGE in self.traits else ""

    @property
    def application(self) -> str:
        """The name of its application among the versions of its disk, if it has an updater."""
        return f"app:{self.service}"

    @property
    def packages(self) -> dict[str, str]:
        """The versions that apt knows."""
        return {name: version for name, version in self.disk.versions.items() if name != self.application}

    @property
    def address(self) -> str:
        return address_of(self.entry.vmid)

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
            Harm.MODULE_BREAKS: BAD_MODULE,
            Harm.FAILS_AFTER_BOOT: BAD_MODULE,
            Harm.PORT_LOST: BAD_MODULE,
            Harm.NETWORK_LOST: NETWORK,
            Harm.BAD_RELEASE: self.application,
        }
        return others.get(self.harm, self.package) if self.harm else ""

    def suffers(self, harm: Harm, versions: dict[str, str]) -> bool:
        """Return whether it has a harm while it has these versions."""
        return self.harm is harm and versions.get(INTERPRETER if harm is Harm.ADDITION_BREAKS else self.harmful) == NEW

    def is_harmed_by(self, disk: Disk) -> bool:
        return self.harm is not None and self.suffers(self.harm, disk.versions)

    @property
    def has_harm(self) -> bool:
        return self.is_harmed_by(self.disk)

    @property
    def is_booted(self) -> bool:
        if self.started_at is None or self.suffers(Harm.DOES_NOT_BOOT, self.booted_with):
            return False
        return self.stage.seconds() >= self.started_at + BOOT[self.entry.kind]

    @property
    def service_has_failed(self) -> bool:
        if self.is_behind_its_data or self.has_exited or not self.has_run_folder:
            return True
        harms = (Harm.SERVICE_FAILS, Harm.LIBRARY_BREAKS, Harm.MODULE_BREAKS, Harm.BAD_RELEASE, Harm.ADDITION_BREAKS)
        return any(self.suffers(harm, self.service_has) for harm in harms)

    @property
    def is_behind_its_data(self) -> bool:
        return self.has_migrated and self.service_has[self.package] == OLD

    @property
    def serves(self) -> bool:
        return self.is_booted and not self.service_has_failed

    @property
    def has_network(self) -> bool:
        return not self.suffers(Harm.NETWORK_LOST, self.booted_with)

    @property
    def is_reachable(self) -> bool:
        return self.serves and self.has_network

    @property
    def has_lost_port_by_itself(self) -> bool:
        return Trait.LOSES_PORT in self.traits and self.changed_at is not None

    @property
    def has_lost_port_by_patch(self) -> bool:
        if self.has_lost_port_by_itself:
            return False
        return self.needs_restart or self.suffers(Harm.PORT_LOST, self.service_has)

    @property
    def is_disturbed(self) -> bool:
        """Whether its second port is closed for a while, for which no update is to blame."""
        return self.database_is_down or self.has_hiccup

    @property
    def works(self) -> bool:
        """Whether its clients get all that they got in the evening, apart from a port that it has lost by itself."""
        return self.lets_clients_in and not (self.has_lost_port_by_patch or self.is_disturbed)

    @property
    def lets_clients_in(self) -> bool:
        return self.is_reachable and not self.suffers(Harm.REFUSES_CLIENTS, self.service_has)

    @property
    def is_connected(self) -> bool:
        if self.server is None or not (self.is_reachable and self.server.lets_clients_in):
            return False
        return Trait.NEVER_RECONNECTS not in self.traits or self.service_started_at >= self.server.service_started_at

    def pending(self) -> list[str]:
        """Return the packages whose new version is not installed, or not to its end."""
        versions = self.disk.versions
        return [
            name
            for name in versions
            if name in self.offered and (versions[name] != self.offered[name] or name in self.disk.unfinished)
        ]

    def hinder(self, hindrance: Hindrance) -> None:
        """Give it a hindrance, and the packages that belong to that."""
        self.hindrance = hindrance
        self.offered = ChainMap({}, self.offered)
        if hindrance in SERIES:
            self.disk.versions[RUNTIME], self.offered[RUNTIME] = SERIES[hindrance]
        elif hindrance in (Hindrance.REPLACEMENT, Hindrance.REMOVAL):
            self.disk.versions |= dict.fromkeys((*RELEASE, OLD_CODEC), OLD)
            self.offered.update(dict.fromkeys(RELEASE, NEW))

    def start(self, at: float) -> None:
        self.started_at = at
        self.booted_with = dict(self.disk.versions)
        self.has_run_folder = False
        self.start_service(at + 1)
        self.has_exited = False  # at a boot, the service waits for its database
        behaviour = self.entry.behaviour
        behaviour.boots = not self.suffers(Harm.DOES_NOT_BOOT, self.booted_with)
        behaviour.heeds_shutdown = behaviour.boots
        behaviour.agent_answers = not self.suffers(Harm.AGENT_SILENT, self.booted_with)
        behaviour.agent_after = BOOT["qemu"]

    def start_service(self, at: float) -> None:
        self.service_started_at = at
        self.service_has = dict(self.disk.versions)
        self.needs_restart = False
        self.has_exited = self.database_is_down and Trait.STARTS_ONLY_WITH_DATABASE in self.traits
        self.has_run_folder |= not self.suffers(Harm.FAILS_AFTER_BOOT, self.service_has)
        if Trait.MIGRATES in self.traits:
            self._open_data(is_new=self.service_has[self.package] != OLD)

    def _open_data(self, *, is_new: bool) -> None:
        disk = self.disk
        if Trait.BIND_MOUNT in self.traits:
            self.has_migrated |= is_new
            return
        if disk.is_converted and not is_new:
            self.stage.tell(f"{self.name}: the old version of its service empties the converted data")
            disk.records &= ~disk.service_records
            disk.service_records = 0
            disk.was_emptied = True
        disk.is_converted = is_new

    def stop(self) -> None:
        self.stops.append(self.stage.seconds())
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
        if package not in self.disk.unfinished:
            self.disk.configured[package] = self.disk.versions.get(package, "")
        self.disk.versions[package] = version
        self.disk.unfinished[package] = "unpacked"
        self.changed_at = self.unpacked_at[package] = self.stage.seconds()
        self.unpackings.append(self.stage.seconds())
        if self.word.is_excluded or package in self.word.holds:
            self.forbidden.append(package)
        if package == self.harmful and version == NEW:
            self.has_met_harm = True
            self.damaged_at = self.stage.seconds()
        if self.restore_points:
            list(self.restore_points.values())[-1].is_used = True

    def reject(self, before: Disk, original: "Inside | None" = None) -> None:
        """Note the versions that it lacks since the admin has gone back from a disk: its own, or its original's."""
        self.acknowledged &= self.disk.records  # the admin has given up the others
        self.rejected_at = self.stage.seconds()
        patched = (original or self).unpacked_at
        for package, version in before.versions.items():
            if float(version) > float(self.disk.versions.get(package, version)) and package in patched:
                self.rejected[package] = version

    def reject_by_rollback(self) -> None:
        """Note that the last rollback was the admin's."""
        self.rollbacks[-1].is_by_admin = True
        self.reject(self.rollbacks[-1].disk)

    def lacks_room(self) -> bool:
        """Answer the product's question whether its disk is full."""
        if self.has_full_disk:
            self.found_full_at = self.stage.seconds()
        return self.has_full_disk

    def keep(self, name: str) -> None:
        self.snapshots[name] = Snapshot(deepcopy(self.disk))

    def restore(self, name: str) -> None:
        self.rollbacks.append(Rollback(self.stage.seconds(), self.disk))
        self.disk = deepcopy(self.snapshots[name].disk)
        self.runs.clear()

    def rollbacks_since(self, at: float) -> list[Rollback]:
        """Return the rollbacks that the product has made since a time."""
        return [one for one in self.rollbacks if one.at >= at and not one.is_by_admin]
