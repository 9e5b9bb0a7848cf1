"""The night of a busy guest: ordinary disturbances meet its patch, its repair or its bisection."""

from random import Random

from nanny_ops.protocol.window import NIGHT_SECONDS
from tests.fakes.night.guest import INIT, LIBRARY, MODULES, Harm, Phase, Trait
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.scenario import GUESTS, Fault, GuestPlan, Scenario, Trouble

#: The weight of each harm; without one, only a disturbance can make the guest fail.
_HARMS = {
    None: 30,
    Harm.SERVICE_FAILS: 20,
    Harm.MODULE_BREAKS: 25,
    Harm.PORT_LOST: 8,
    Harm.FAILS_AFTER_BOOT: 7,
    Harm.LIBRARY_BREAKS: 5,
    Harm.ADDITION_BREAKS: 5,
}
#: The weight of each disturbance, and the least and the most seconds for which it lasts.
_DISTURBANCES = {
    Trouble.FILE_CREATED: (1, 0, 0),
    Trouble.FILE_REPLACED: (2, 0, 0),
    Trouble.FILE_DELETED: (2, 0, 0),
    Trouble.DATABASE_DOWN: (4, 20, 900),
    Trouble.BACKUP: (2, 60, 900),
    Trouble.MIGRATION: (2, 0, 0),
    Trouble.DISK_FULL: (2, 60, 1200),
    Trouble.PAUSE: (2, 60, 1200),
    Trouble.ADMIN_ROLLS_BACK: (1, 0, 0),
    Trouble.HICCUPS: (2, 200, 900),
}
#: Seconds that each phase takes in an undisturbed night, with its health checks.
_PHASES = {Phase.PATCH: 180, Phase.REPAIR: 120, Phase.BISECTION: 420}
#: A short window, and the seconds of a script with a slow mirror. That window ends between dpkg and the bisection.
_SHORT_WINDOW, _SLOW_PATCH = 1800, (1300, 1820)


def draw_busy(seed: int) -> Scenario:
    """Return the night of a guest with up to three disturbances, or with a window that ends during its repair."""
    random = Random(f"busy {seed}")
    busy, neighbour = random.sample([plan for plan in GUESTS if plan.name != RESOLVER], 2)
    (harm,) = random.choices(list(_HARMS), list(_HARMS.values()))
    is_slow = random.random() < 0.1
    faults = _draw_faults(random, busy, random.choice((0, 1)) if is_slow else random.choice((1, 1, 2, 3)), harm)
    modules = MODULES if harm or random.random() < 0.5 else ()
    needs_boot = harm is Harm.FAILS_AFTER_BOOT or random.random() < 0.25
    has_neighbour = not is_slow and random.random() < 0.3
    return Scenario(
        seed=seed,
        guests=(busy.name, neighbour.name) if has_neighbour else (busy.name,),
        offered=(LIBRARY, *modules, *([INIT] if needs_boot else [])),
        harms={busy.name: harm} if harm else {},
        faults=faults,
        traits={busy.name: _draw_traits(random, harm, {fault.trouble for fault in faults})},
        window_seconds=_SHORT_WINDOW if is_slow else NIGHT_SECONDS,
        patch_seconds=random.uniform(*_SLOW_PATCH) if is_slow else 0.0,
    )


def _draw_faults(random: Random, guest: GuestPlan, count: int, harm: Harm | None) -> tuple[Fault, ...]:
    """Only a failure leads to the later phases, so the first disturbance of a sound guest meets its patch."""
    faults: list[Fault] = []
    weights = {trouble: weight for trouble, (weight, _, _) in _DISTURBANCES.items()}
    for _ in range(count):
        (trouble,) = random.choices(list(weights), list(weights.values()))
        del weights[trouble]
        phase = random.choice((Phase.PATCH, *Phase)) if harm or faults else Phase.PATCH
        delay, seconds = random.uniform(0, _PHASES[phase]), random.uniform(*_DISTURBANCES[trouble][1:])
        faults.append(Fault(trouble, guest.name, delay, is_aimed=True, seconds=seconds, phase=phase))
    return tuple(faults)


def _draw_traits(random: Random, harm: Harm | None, troubles: set[Trouble]) -> tuple[Trait, ...]:
    chances = {Trait.HAS_MUCH_DATA: 0.5, Trait.MIGRATES: 0.1}
    traits = [Trait.HAS_FILES, *random.choice([(), (Trait.NAMES_CAUSE,), (Trait.NO_CLUE,)])]
    if Trouble.DATABASE_DOWN in troubles:
        traits.append(Trait.USES_DATABASE)
        chances |= {Trait.STAYS_CONNECTED: 0.4, Trait.STARTS_ONLY_WITH_DATABASE: 0.5}
    if harm is Harm.ADDITION_BREAKS:
        traits.append(Trait.ADDS_PACKAGE)
    elif random.random() < 0.25:
        traits.append(random.choice((Trait.SPLITS_PACKAGE, Trait.ADDS_PACKAGE)))
    return (*traits, *(trait for trait, chance in chances.items() if random.random() < chance))
