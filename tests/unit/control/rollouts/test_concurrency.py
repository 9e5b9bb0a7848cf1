"""A ring that widens: step by step, within the limits, and slowly for an update that no target has passed."""

from collections import Counter
from dataclasses import replace
from datetime import datetime, timedelta
from string import ascii_lowercase
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.orders import watched
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts import concurrency, limits
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import TEAM, SimulatedFleet
from tests.support import careful
from tests.unit.control.rollouts.stored_run import Orders, target
from tests.unit.control.rollouts.test_clients import learn

pytestmark = pytest.mark.safeguard
FROM_ONE = [{"concurrency": 1, "widen": True}]
FROM_SIX = [{"concurrency": 6, "widen": True}]
PROTECTED = {"mode": "apply", "protect": "prefer-snapshot", "backup_storage": "nas"}


@pytest.fixture
def seven(database: Database, now: datetime) -> SimulatedFleet:
    fleet = SimulatedFleet(database, now)
    fleet.add_cluster("lab", ["pve1", "pve2"], dict.fromkeys("abcdefg", ""))
    return fleet


def rounds(fleet: SimulatedFleet) -> list[int]:
    """Return how many patches have begun at each moment."""
    return list(Counter(job.start for job in fleet.jobs if job.kind == "apply").values())


def configure(fleet: SimulatedFleet, **values: int) -> None:
    fleet.database.write_now(lambda tx: runtime_setting.publish(tx, Settings(**values)))


def put_disks(fleet: SimulatedFleet, kind: str, *, is_shared: bool) -> None:
    """Put all guests on a storage of one name, beside a shared one for backups."""
    rows = []
    for node in {machine.node for machine in fleet.machines.values()}:
        state = ("available", is_shared, "rootdir,backup", 0, 1 << 40, node, fleet.now, fleet.now)
        disks = storage_store.Storage(node, TEAM, "lab", "lab", node, "disks", kind, *state)
        rows += [disks, replace(disks, id=f"nas-{node}", name="nas", kind="cephfs", shared=True)]
    fleet.database.write_now(lambda tx: storage_store.put(tx, rows, []))
    for vmid, machine in fleet.by_vmid.items():
        fleet.report(machine.name, body={"rootfs": f"disks:vm-{vmid}-disk-0,size=1G", "node": machine.node})


def test_the_width_doubles_with_each_round(seven: SimulatedFleet) -> None:
    seven.start(rings=FROM_ONE)
    seven.run(120)
    assert rounds(seven) == [1, 2, 4]


def test_an_update_that_no_target_has_passed_meets_only_the_first_width(seven: SimulatedFleet) -> None:
    for name in "def":
        seven.machines[name].packages["redis"] = "8"
        seven.machines[name].outcome = "rolled_back"
    seven.start(policy={"mode": "dry-run"})
    seven.run(60)
    seven.start(rings=FROM_ONE)
    seven.run(300)
    assert seven.begun() == list("abcdg")


@pytest.mark.parametrize(("setting", "begun"), [("patch_node_limit", 4), ("patch_cluster_limit", 2)])
def test_no_order_is_placed_beyond_a_configured_limit(seven: SimulatedFleet, setting: str, begun: int) -> None:
    configure(seven, **{setting: 2})
    key = seven.start(rings=FROM_SIX)
    seven.run(1)
    assert seven.get(key).counts["running"] == begun


@pytest.mark.parametrize(
    ("kind", "is_shared", "begun"),
    [("lvmthin", False, 6), ("rbd", True, 4), ("lvm", False, 4)],
    ids=["local snapshots", "shared snapshots", "shared backups"],
)
def test_only_the_storages_that_a_patch_uses_limit_it(
    seven: SimulatedFleet, kind: str, begun: int, *, is_shared: bool
) -> None:
    put_disks(seven, kind, is_shared=is_shared)
    key = seven.start(rings=FROM_SIX, policy=PROTECTED)
    seven.run(1)
    assert (seven.get(key).counts["running"], len(seven.begun())) == (begun, begun)


def test_a_client_does_not_overtake_a_server_that_waits_for_its_node(seven: SimulatedFleet) -> None:
    learn(seven, b="c")
    configure(seven, patch_node_limit=1)
    seven.start(rings=FROM_SIX, select={"names": list("abc")})
    seven.run(300)
    assert seven.begun() == list("acb")


def in_ranges(database: Database, now: datetime, *sizes: int) -> SimulatedFleet:
    """Return a cluster whose nodes have so many guests, with one range of VMIDs each; the guests are a, b and so on."""
    fleet = SimulatedFleet(database, now)
    nodes = [f"pve{number}" for number, size in enumerate(sizes, 1) for _ in range(size)]
    fleet.add_cluster("lab", sorted(set(nodes)), dict.fromkeys(ascii_lowercase[: len(nodes)], ""))
    for name, node in zip(ascii_lowercase, nodes, strict=False):
        fleet.machines[name].node = node
        fleet.report(name, node=node, reported_by=node)
    return fleet


@pytest.mark.parametrize(
    ("sizes", "node_limit", "begun"),
    [((4, 4, 4), 1, [2] * 6), ((4, 4, 4), 2, [4] * 3), ((2, 2, 4), 1, [2] * 4)],
    ids=["equal nodes", "two per node", "the last node is the largest"],
)
def test_no_node_is_left_to_work_alone_at_the_end(
    database: Database, now: datetime, sizes: tuple[int, ...], node_limit: int, begun: list[int]
) -> None:
    fleet = in_ranges(database, now, *sizes)
    configure(fleet, patch_node_limit=node_limit, patch_cluster_limit=2 * node_limit)
    fleet.start(rings=FROM_SIX)
    fleet.run(600)
    assert rounds(fleet) == begun


@pytest.mark.parametrize(("ring", "node_limit"), [({"concurrency": 1}, 1), (FROM_ONE[0], 4)])
def test_the_order_of_vmids_stays_in_a_fixed_ring_and_on_nodes_that_need_one_round(
    database: Database, now: datetime, ring: dict[str, Any], node_limit: int
) -> None:
    fleet = in_ranges(database, now, 1, 3)
    configure(fleet, patch_node_limit=node_limit, patch_cluster_limit=1)
    fleet.start(rings=[ring])
    fleet.run(600)
    assert fleet.begun() == list("abcd")


def test_a_server_goes_before_its_client_on_a_fuller_node(database: Database, now: datetime) -> None:
    fleet = in_ranges(database, now, 1, 3)
    learn(fleet, b="a")
    configure(fleet, patch_node_limit=1, patch_cluster_limit=1)
    fleet.start(rings=FROM_ONE)
    fleet.run(600)
    assert fleet.begun() == list("cadb")


def test_a_missed_guest_goes_before_those_of_a_fuller_node(database: Database, now: datetime) -> None:
    fleet = in_ranges(database, now, 1, 3)
    configure(fleet, patch_node_limit=1, patch_cluster_limit=1)
    for machine in fleet.by_vmid.values():
        machine.seconds = 480
    for _ in range(2):  # each has time for one guest
        fleet.start(careful=True, rings=FROM_ONE, until=stamp(fleet.now + timedelta(seconds=700)))
        fleet.run(800)
    assert fleet.begun() == list("ba")


def test_a_careful_schedule_widens_the_rings_without_a_concurrency() -> None:
    rings = careful.schedule({"rings": [{"percent": 10, "concurrency": 4}, {"percent": 50, "widen": False}, {}]})
    assert [ring["widen"] for ring in rings["rings"]] == [False, False, True]


#: The state and the step of a guest.
STATES = {
    "passed": ("succeeded", "patch"),
    "failed": ("failed", "patch"),
    "runs": ("running", "patch"),
    "unchecked": ("pending", "probe"),
    "next": ("pending", "patch"),
    "reboots": ("pending", "reboot"),
}
#: Guests with their updates and storages. The first width is 1, and a storage takes one patch at a time.
ADMITS_THE_LAST = {
    "passed tls=2, runs tls=2, next tls=2": True,
    "failed tls=2, runs tls=2, next app=2": False,
    "passed tls=2, runs tls=3, next tls=3": False,
    "passed tls=2, runs tls=3, next tls=4": True,
    "passed tls=2, unchecked tls=3, next tls=3": False,
    "passed tls=2, next tls=3, next tls=3": True,
    "passed tls=2, runs tls=3, reboots tls=3": True,
    "passed tls=2, failed tls=3, runs tls=3, next tls=3": False,
    "passed tls=2, runs tls=3, next tls=3 app=2": False,
    "passed tls=2, passed app=2, runs tls=2 app=2, next tls=2 app=2": True,
    "passed tls=2, runs unknown, next unknown": False,
    "passed tls=2, runs image, next image": False,
    "passed tls=2, runs updater, next updater": False,
    "passed, runs @a, next @b @c": True,
    "passed, runs @b, next @a @b": False,
    "passed, runs @a @b, next @a @c": False,
}


def planned(words: list[str]) -> SimpleNamespace:
    packages = [SimpleNamespace(name=word[:3], version=word[4:]) for word in words if "=" in word]
    return SimpleNamespace(
        packages=None if "unknown" in words else packages,
        image_updates=[word for word in words if word == "image"],
        application_updates=[word for word in words if word == "updater"],
        storages=[word for word in words if word.startswith("@")],
        was_missed=False,
    )


def admits_the_last(run: Run, monkeypatch: pytest.MonkeyPatch, guests: str) -> bool:
    rows = [guest.split() for guest in guests.split(", ")]
    targets = rollout_store.targets_among(run.tx, run.order.id, None)
    targets.sort(key=lambda one: one.position)
    entries = []
    for one, (state, *words) in zip(targets, [["next"]] * (len(targets) - len(rows)) + rows, strict=True):
        one.state, one.step = STATES[state]
        rollout_store.save_target(run.tx, one)
        entries.append((one, planned(words)))
    monkeypatch.setattr(rollout_plan, "load", lambda *_: SimpleNamespace(entries=entries))
    run.progress.plan_hash = guests
    fleet = SimpleNamespace(dependencies=SimpleNamespace(servers=lambda _place: []))
    return concurrency.of(run, fleet).admits(targets[-1])


@pytest.mark.parametrize(
    ("ring", "cases"),
    [
        (FROM_ONE[0], ADMITS_THE_LAST),
        (
            {"concurrency": 2, "widen": True},
            {
                "passed, runs tls=2, runs app=2, next tls=2 app=2": True,
                "passed, runs tls=2 app=2, runs app=2, next tls=2 app=2": False,
            },
        ),
        ({"concurrency": 2}, {"runs @a, next @a": True, "passed, runs, runs, next": False}),
    ],
)
def test_a_guest_begins_only_if_its_ring_each_untried_version_and_each_storage_have_room(
    seven: SimulatedFleet, monkeypatch: pytest.MonkeyPatch, ring: dict[str, Any], cases: dict[str, bool]
) -> None:
    configure(seven, patch_storage_limit=1)
    key = seven.start(rings=[ring])

    def ask(tx: Tx) -> dict[str, bool]:
        run = Run.load(tx, order_store.find(tx, key), seven.now)
        return {guests: admits_the_last(run, monkeypatch, guests) for guests in cases}

    assert seven.database.write_now(ask) == cases


@pytest.mark.parametrize(
    ("state", "probes", "admits"),
    [
        ("patch", [{"kind": "services"}], False),
        ("watch", [{"kind": "services"}], True),
        ("watch", [], False),
    ],
)
def test_only_a_watch_of_services_leaves_its_place_to_another_guest(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, state: str, probes: list[Any], admits: bool
) -> None:
    monkeypatch.setattr(rollout_store, "in_state", lambda *_: [target(state="running")] * 2)
    monkeypatch.setattr(watched, "among", lambda _tx, keys: set(keys) if state == "watch" else set())
    run = orders.run(policy={"mode": "apply", "probes": probes})
    run.ring.concurrency = 2
    assert concurrency.of(run, None).admits(target(position=1)) is admits


def test_two_clusters_share_no_limit_though_their_nodes_and_storages_have_the_same_names() -> None:
    bounds = SimpleNamespace(cluster=1, node=1, storage=1)
    own, near, far = (
        set(limits.of(one, ["nas"], bounds)) for one in (target(), target(node="pve2"), target(scope="far"))
    )
    assert (sorted(limit.kind for limit in own & near), own & far) == (["cluster", "storage"], set())
