"""What a simulated night brings: the cluster, the updates, and the faults, as a seed draws them."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from random import Random
from typing import NamedTuple

from nanny_ops.lab.pve.state.guest import Kind
from nanny_ops.protocol.window import NIGHT_SECONDS
from tests.fakes.night.acts import Act, Day, Verb, draw_days
from tests.fakes.night.guest import INIT, KERNEL, LIBRARY, MODULES, NETWORK, Harm, Phase, Trait
from tests.fakes.night.hindrance import RUNTIME, TOOL, Hindrance

NODES = ("pve1", "pve2", "pve3")
THIN, SHARED = "local-lvm", "ceph"


class GuestPlan(NamedTuple):
    """A guest in the evening."""

    vmid: int
    name: str
    kind: Kind
    node: str
    storage: str


GUESTS = (
    GuestPlan(101, "wiki", "lxc", "pve1", THIN),
    GuestPlan(102, "dns", "lxc", "pve2", THIN),
    GuestPlan(103, "shop", "lxc", "pve2", SHARED),
    GuestPlan(104, "forum", "lxc", "pve3", SHARED),
    GuestPlan(105, "git", "lxc", "pve3", THIN),
    GuestPlan(201, "erp", "qemu", "pve1", SHARED),
)
_HARMS = {
    "lxc": (Harm.SERVICE_FAILS, Harm.DOES_NOT_START, Harm.DPKG_STOPS),
    "qemu": (Harm.SERVICE_FAILS, Harm.DOES_NOT_BOOT, Harm.DOES_NOT_BOOT, Harm.AGENT_SILENT, Harm.DPKG_STOPS),
}
#: Those whose package has to be searched for, or whose service goes on running.
_HIDDEN_HARMS = (Harm.MODULE_BREAKS, Harm.FAILS_AFTER_BOOT, Harm.PORT_LOST, Harm.NETWORK_LOST, Harm.BAD_RELEASE)


class Trouble(StrEnum):
    """A kind of fault; that of a node or storage strikes where its guest is."""

    #: An admin or the HA manager moves the guest: a container by a restart, a VM live.
    MIGRATION = "migration"
    #: The guest is stopped and started again; one under HA crashes, and the manager starts it.
    DOWN = "down"
    DNS = "dns"
    PVESTATD = "pvestatd"
    STORAGE = "storage"
    #: The thin pool is short of metadata.
    METADATA = "metadata"
    #: The control plane's clock is wrong for a while; or all clocks are.
    PLANE_CLOCK = "plane_clock"
    ALL_CLOCKS = "all_clocks"
    SUPERVISOR_KILLED = "supervisor_killed"
    PLANE_KILLED = "plane_killed"
    #: The ordinary life of a guest. A job or a user changes one of the files of ``Trait.HAS_FILES``.
    FILE_CREATED = "file_created"
    FILE_REPLACED = "file_replaced"
    FILE_DELETED = "file_deleted"
    #: The server of ``Trait.USES_DATABASE``.
    DATABASE_DOWN = "database_down"
    #: A backup job of Proxmox VE locks the guest.
    BACKUP = "backup"
    DISK_FULL = "disk_full"
    PAUSE = "pause"
    #: The admin rolls the guest back to its newest snapshot, in Proxmox VE.
    ADMIN_ROLLS_BACK = "admin_rolls_back"
    #: The service loses a function for a minute or so, again and again.
    HICCUPS = "hiccups"


#: The faults of the cluster and of the product's own processes. A further one would change the night of each seed.
_OUTAGES = (
    *(Trouble.MIGRATION, Trouble.DOWN, Trouble.DNS, Trouble.PVESTATD, Trouble.STORAGE, Trouble.METADATA),
    *(Trouble.PLANE_CLOCK, Trouble.ALL_CLOCKS, Trouble.SUPERVISOR_KILLED, Trouble.PLANE_KILLED),
)

#: As the length of a fault: until the morning.
ALL_NIGHT = 86_400.0


@dataclass(frozen=True)
class Fault:
    """One fault. It begins ``delay`` seconds after the window opens or, if ``is_aimed``, after a phase of its guest."""

    trouble: Trouble
    guest: str
    delay: float
    is_aimed: bool = False
    seconds: float = 180.0
    #: By how many seconds a clock jumps.
    jump: float = 0.0
    phase: Phase = Phase.PATCH

    def __str__(self) -> str:
        when = f"{self.delay:.0f} s after {f'its {self.phase}' if self.is_aimed else 'the window'} begins"
        return f"{self.trouble} at {self.guest}, {when}, for {self.seconds:.0f} s"


@dataclass(frozen=True)
class Scenario:
    """One night, or several. The seed also decides the IDs, the jitter, and when each agent reads Proxmox VE."""

    seed: int = 0
    #: The names of the guests that exist; a small cluster plays faster.
    guests: tuple[str, ...] = tuple(guest.name for guest in GUESTS)
    #: The shared packages that have a new version, and whether that of each guest's service has one.
    offered: tuple[str, ...] = (LIBRARY, INIT, KERNEL)
    offers_services: bool = True
    under_ha: tuple[str, ...] = ("shop", "forum")
    rebalances_on_start: bool = False
    #: By the name of the guest.
    harms: dict[str, Harm] = field(default_factory=dict)
    faults: tuple[Fault, ...] = ()
    #: Whether apt can still get the versions that it has replaced.
    has_old_versions: bool = False
    #: The containers on a storage that has no snapshots.
    without_snapshots: tuple[str, ...] = ()
    #: Whether all guests come from an image that has a machine-id.
    shares_machine_id: bool = False
    #: With days, a night follows each of them, and no fault is played.
    days: tuple[Day, ...] = ()
    #: By the name of the guest: its peculiarities, its server, and its hindrance.
    traits: dict[str, tuple[Trait, ...]] = field(default_factory=dict)
    uses: dict[str, str] = field(default_factory=dict)
    hindrances: dict[str, Hindrance] = field(default_factory=dict)
    window_seconds: int = NIGHT_SECONDS
    #: The windows of guests by their names, and a pause: the start in seconds after that of the run, and the length.
    guest_windows: dict[str, tuple[int, int]] = field(default_factory=dict)
    pause: tuple[int, int] | None = None
    nodes: tuple[str, ...] = NODES
    #: The guests among which ``guests`` chooses.
    plans: tuple[GuestPlan, ...] = field(default=GUESTS, repr=False)
    #: Seconds for which a script that installs runs at least. After a night with faults, the mirror is fast again.
    patch_seconds: float = 0.0
    #: Saves the CPU time that a cluster without migrations and HA would spend on its clients and its lists of guests.
    is_large: bool = False
    #: The settings of the control plane that the admin has changed.
    settings: dict[str, int] = field(default_factory=dict, repr=False)

    @property
    def has_updaters(self) -> bool:
        return Harm.BAD_RELEASE in self.harms.values()

    @property
    def has_bind_mounts(self) -> bool:
        return any(Trait.BIND_MOUNT in traits for traits in self.traits.values())


def alone(harm: Harm, *traits: Trait) -> Scenario:
    """Return the night of one container with a harmful update, and without faults."""
    return Scenario(guests=("wiki",), offered=(LIBRARY,), harms={"wiki": harm}, traits={"wiki": traits})


#: The nights in which releases are compared by what a harmful update costs.
REPAIRS = {
    "own package": alone(Harm.SERVICE_FAILS),
    "library, named in the log": replace(alone(Harm.MODULE_BREAKS, Trait.NAMES_CAUSE), offered=(LIBRARY, *MODULES)),
    "library, no clue": replace(alone(Harm.MODULE_BREAKS, Trait.NO_CLUE), offered=(LIBRARY, *MODULES)),
    "after the reboot": replace(alone(Harm.FAILS_AFTER_BOOT), offered=(LIBRARY, INIT)),
    "migrated data": alone(Harm.SERVICE_FAILS, Trait.MIGRATES),
    "does not start": alone(Harm.DOES_NOT_START),
}


def draw(seed: int) -> Scenario:
    """Return the night of a seed: up to four faults and three harmful updates, and sometimes none."""
    random = Random(seed)
    harmed = random.sample(GUESTS, random.choices((0, 1, 2, 3), (45, 42, 11, 2))[0])
    count = random.choices((0, 1, 2, 3, 4), (15, 25, 30, 20, 10))[0]
    scenario = Scenario(
        seed=seed,
        offered=(LIBRARY, *(name for name in (INIT, KERNEL) if random.random() < 0.6)),
        under_ha=("shop", "forum", "erp") if random.random() < 0.5 else ("shop", "forum"),
        rebalances_on_start=random.random() < 0.5,
        harms={guest.name: random.choice(_HARMS[guest.kind]) for guest in harmed},
        faults=tuple(_draw_fault(random, harmed) for _ in range(count)),
        has_old_versions=random.random() < 0.5,
        without_snapshots=(random.choice(("wiki", "git")),) if random.random() < 0.2 else (),
    )
    if random.random() < 0.1:
        users = random.sample(scenario.guests, random.choice((2, 3)))
        return replace(scenario, harms=dict.fromkeys(users, Harm.LIBRARY_BREAKS))
    return scenario


def draw_series(seed: int) -> Scenario:
    """Return three nights in a row on a small cluster, with the admin's acts before each."""
    random = Random(f"series {seed}")
    guests = ("wiki", "git", "erp")
    days = draw_days(random, guests, 3)
    scenario = Scenario(seed, guests, (LIBRARY,), under_ha=(), shares_machine_id=random.random() < 0.3, days=days)
    if random.random() < 0.8:
        return scenario
    # The library breaks each guest that gets it, and the containers cannot go back.
    attempt = random.choice((Act(Verb.PATCH, "wiki"), Act(Verb.PATCH, "git"), Act(Verb.RENEW_SCHEDULE)))
    return replace(
        scenario,
        offers_services=False,
        harms=dict.fromkeys(guests, Harm.LIBRARY_BREAKS),
        without_snapshots=("wiki", "git"),
        days=(days[0], replace(days[1], acts=(attempt, *days[1].acts)), *days[2:]),
    )


def draw_untidy(seed: int) -> Scenario:
    """Return a night of three guests with many updates, peculiarities, up to two harmful updates and two faults."""
    random = Random(f"untidy {seed}")
    plans = random.sample([plan for plan in GUESTS if plan.name != "dns"], 3)
    server, client, _ = names = tuple(plan.name for plan in plans)
    harmed = random.sample(plans, random.choices((0, 1, 2), (15, 65, 20))[0])
    harms = {plan.name: random.choice((*_HIDDEN_HARMS, random.choice(_HARMS[plan.kind]))) for plan in harmed}
    faults = tuple(_draw_fault(random, harmed, plans) for _ in range(random.choice((0, 1, 1, 2))))
    faults = tuple(replace(one, delay=one.delay * random.choice((1, 4))) if one.is_aimed else one for one in faults)
    # A guest that cannot start, or a client that stays away, would be the doing of such a fault, and not of the night.
    restarted = {fault.guest for fault in faults if fault.trouble in (Trouble.MIGRATION, Trouble.DOWN)}
    traits = {plan.name: _draw_traits(random, plan, is_restarted=plan.name in restarted) for plan in plans}
    uses = {client: server} if random.random() < 0.5 else {}
    if uses and server not in restarted and random.random() < 0.6:
        traits[client] += (Trait.NEVER_RECONNECTS,)
    if uses and random.random() < 0.3:
        harms[server] = Harm.REFUSES_CLIENTS
    needs_boot = {Harm.FAILS_AFTER_BOOT, Harm.NETWORK_LOST}.intersection(harms.values()) or random.random() < 0.4
    return Scenario(
        seed=seed,
        guests=names,
        offered=(LIBRARY, *MODULES, NETWORK, *([INIT] if needs_boot else [])),
        rebalances_on_start=random.random() < 0.3,
        harms=harms,
        faults=faults,
        traits=traits,
        uses=uses,
        window_seconds=2700 if random.random() < 0.15 else NIGHT_SECONDS,
    )


def draw_hindered(seed: int) -> Scenario:
    """Return a night of four guests, of which some or all have a hindrance; one may be harmed, and meet a fault."""
    random = Random(f"hindered {seed}")
    plans = sorted(random.sample(GUESTS, 4))
    hindrances = {plan.name: random.choice(list(Hindrance)) for plan in random.sample(plans, random.randint(2, 4))}
    if random.random() < 0.2:  # they share a cache, or come from one template
        hindrances = dict.fromkeys(hindrances, random.choice(list(Hindrance)))
    if plans[-1].kind == "qemu" and random.random() < 0.3:
        hindrances[plans[-1].name] = Hindrance.STOPPED
    if hindrances.get("dns") is Hindrance.STOPPED:
        hindrances["dns"] = Hindrance.BRIEF_OUTAGE
    running = [plan for plan in plans if hindrances.get(plan.name) is not Hindrance.STOPPED]
    harmed = random.sample(running, 1) if running and random.random() < 0.4 else []
    return Scenario(
        seed=seed,
        guests=tuple(plan.name for plan in plans),
        offered=(LIBRARY, RUNTIME, TOOL, *([INIT] if random.random() < 0.3 else [])),
        hindrances=hindrances,
        harms={plan.name: random.choice((*_HARMS[plan.kind], Harm.MODULE_BREAKS)) for plan in harmed},
        faults=(_draw_fault(random, harmed, running),) if running and random.random() < 0.4 else (),
        has_old_versions=random.random() < 0.5,
        without_snapshots=("git",) if random.random() < 0.2 else (),
    )


def draw_restricted(seed: int) -> Scenario:
    """Return a night of four guests with windows of their own, with a pause, or with both; one may be harmed."""
    random = Random(f"restricted {seed}")
    plans = sorted(random.sample(GUESTS, 4))
    has_windows, has_pause = random.choice(((True, False), (True, False), (False, True), (True, True)))
    owners = random.sample(plans, random.randint(1, 3)) if has_windows else []
    # Open at the start, opening during the run, too late in the run, and in the afternoon.
    starts = (-600, 3600, 7200, NIGHT_SECONDS - 300, 10 * 3600)
    harmed = random.sample(plans, 1) if random.random() < 0.5 else []
    return Scenario(
        seed=seed,
        guests=tuple(plan.name for plan in plans),
        offered=(LIBRARY, *([INIT] if random.random() < 0.7 else [])),
        harms={plan.name: random.choice(_HARMS[plan.kind]) for plan in harmed},
        guest_windows={plan.name: (random.choice(starts), random.choice((3600, 5400))) for plan in owners},
        pause=(random.randint(10, 600), random.choice((900, NIGHT_SECONDS))) if has_pause else None,
    )


def _draw_traits(random: Random, plan: GuestPlan, *, is_restarted: bool) -> tuple[Trait, ...]:
    clues: list[tuple[Trait, ...]] = [(), (Trait.NAMES_CAUSE,), (Trait.NO_CLUE,)]
    others: list[tuple[Trait, ...]] = [(Trait.NEEDS_RESTART,), (Trait.LOSES_PORT,), (Trait.TAKES_MAIL,)]
    others += [(Trait.MIGRATES,), (Trait.MIGRATES, Trait.HIDES_MIGRATION)]
    if not is_restarted:
        others.append((Trait.BAD_SETTING,))
    if plan.storage == THIN:
        others += [(Trait.BIND_MOUNT,), (Trait.BIND_MOUNT, Trait.MIGRATES)] * 2
    return random.choice(clues) + (random.choice(others) if random.random() < 0.5 else ())


def _draw_fault(random: Random, harmed: list[GuestPlan], guests: Sequence[GuestPlan] = GUESTS) -> Fault:
    """Half of the faults are aimed at a patch, and many at a harmed guest: a blind one mostly meets nothing."""
    trouble = random.choice([*_OUTAGES, Trouble.MIGRATION, Trouble.MIGRATION])
    guest = random.choice(harmed if harmed and random.random() < 0.4 else guests)
    is_aimed = trouble is Trouble.SUPERVISOR_KILLED or random.random() < 0.5
    delay = random.uniform(0, 150) if is_aimed else random.uniform(-330, 720)
    seconds = random.uniform(20, 120) if trouble is Trouble.DOWN else random.uniform(60, 600)
    if trouble is Trouble.METADATA and random.random() < 0.5:
        seconds = ALL_NIGHT
    jump = random.choice((-7200, -600, 600, 3600)) if trouble in (Trouble.PLANE_CLOCK, Trouble.ALL_CLOCKS) else 0
    return Fault(trouble, guest.name, delay, is_aimed, seconds, jump)
