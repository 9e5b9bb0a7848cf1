"""The night of a large cluster: many guests whose patches take minutes, and a few harmful updates."""

from math import ceil
from random import Random

from tests.fakes.night.acts import Act, Day, Verb
from tests.fakes.night.guest import KERNEL, LIBRARY, Harm
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.scenario import GUESTS, SHARED, THIN, GuestPlan, Scenario

NODES = tuple(f"pve{number}" for number in range(1, 11))
#: Seconds for which the script of each patch runs; the snapshot, the health check and a reboot come on top.
PATCH_SECONDS = 180
#: One guest of so many is a VM, which gets a kernel and is rebooted; and one of so many has a harmful update.
PER_VM, PER_HARM = 10, 100
_HARMS = (Harm.SERVICE_FAILS, Harm.DPKG_STOPS)
_FIRST_VMID = 301


def draw_fleet(seed: int, size: int, *, is_shared: bool = False) -> Scenario:
    """Return the night of so many guests, one of them the name server; their disks are local, or on one storage.

    Each node has a range of VMIDs, as many admins arrange it, so a run in the order of VMIDs would leave nodes idle.
    """
    random = Random(f"fleet {seed}")
    storage = SHARED if is_shared else THIN
    others = [
        GuestPlan(
            _FIRST_VMID + number,
            f"app{_FIRST_VMID + number}",
            "qemu" if number % PER_VM == PER_VM - 1 else "lxc",
            NODES[number * len(NODES) // size],
            storage,
        )
        for number in range(size - 1)
    ]
    resolver = next(plan for plan in GUESTS if plan.name == RESOLVER)._replace(node=NODES[-1], storage=storage)
    harmed = random.sample(others, ceil(len(others) / PER_HARM))
    return Scenario(
        seed=seed,
        nodes=NODES,
        plans=(resolver, *others),
        guests=tuple(plan.name for plan in (resolver, *others)),
        offered=(LIBRARY, KERNEL),
        under_ha=(),
        harms={plan.name: _HARMS[number % len(_HARMS)] for number, plan in enumerate(harmed)},
        days=(Day((Act(Verb.AWAIT_CHECKS),)),),
        patch_seconds=PATCH_SECONDS,
        is_large=True,
    )
