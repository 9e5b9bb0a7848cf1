"""Reboots and probes of a rollout's targets."""

from datetime import timedelta

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.probe import Probe
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.support import careful
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.rollouts.site import GUESTS
from tests.unit.control.snapshots.test_backup_storage import storage

NODES = ("pve1", "pve2", "pve3")
PROBED = {"mode": "apply", "probes": [{"kind": "tcp", "port": 80}]}


@pytest.mark.parametrize(("rule", "rebooted"), [("never", []), ("if-required", ["db"]), ("always", sorted(GUESTS))])
def test_reboot_rule(sim: SimulatedFleet, rule: str, rebooted: list[str]) -> None:
    sim.machines["db"].reboot_required, sim.machines["mail"].reboot_required = True, None
    key = sim.start(reboot=rule)
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun("reboot"))) == ("ok", rebooted)


@pytest.mark.safeguard
@pytest.mark.parametrize("fault", ["probe", "stopped"])
def test_a_canary_that_breaks_while_it_bakes_halts_the_rollout(sim: SimulatedFleet, fault: str) -> None:
    key = sim.start(policy=PROBED, rings=[{"tags": ["canary"], "bake_seconds": 600}], wait_seconds=60)
    sim.run(300)
    sim.machines["test"].healthy = fault != "probe"
    sim.report("test", status="running" if fault == "probe" else "stopped")
    sim.run()
    assert (sim.get(key).state, sim.begun()) == ("halted", ["test"])
    assert fault in sim.get(key).reason


def test_a_probe_that_failed_before_the_patch_is_excused(sim: SimulatedFleet) -> None:
    sim.machines["test"].healthy = False
    key = sim.start(policy=PROBED, select={"names": ["test"]}, reboot="always")
    sim.run()
    assert (sim.get(key).outcome, sim.begun("dry-run")) == ("ok", ["test"])


@pytest.mark.safeguard
def test_the_next_member_waits_until_a_rebooted_one_serves_again(sim: SimulatedFleet) -> None:
    key = sim.start(policy=PROBED, select={"names": ["web*"]}, reboot="always")
    sim.run(70)
    sim.machines["web1"].healthy = False
    sim.run(100)
    assert sim.begun() == ["web1"]
    sim.machines["web1"].healthy = True
    sim.run()
    assert (sim.get(key).outcome, sim.begun("dry-run")) == ("ok", ["web1", "web1", "web2"])


@pytest.mark.safeguard
def test_moved_guest_is_followed_and_stopped_or_deleted_ones_are_skipped(sim: SimulatedFleet) -> None:
    key = sim.start()
    sim.report("db", node="pve3")
    sim.report("mail", status="stopped")
    sim.report("wiki", gone_at=sim.now)
    sim.run()
    assert sim.get(key).counts == {"succeeded": 4, "skipped": 2}
    assert sim.targets(key)["db"].node == "pve3"


@pytest.mark.safeguard
@pytest.mark.parametrize("is_stopped_at_first", [True, False])
def test_a_guest_that_another_rollout_is_rebooting_is_waited_for(
    sim: SimulatedFleet, is_stopped_at_first: bool
) -> None:
    sim.start(select={"names": ["db"]}, reboot="always")
    sim.run(70)
    assert sim.begun("reboot") == ["db"]
    sim.report("db", status="stopped" if is_stopped_at_first else "running")
    key = sim.start(select={"names": ["db"]})
    sim.report("db", status="stopped")
    sim.run(10)
    assert sim.targets(key)["db"].reason == "db is being patched or rebooted."
    sim.report("db", status="running")
    sim.run()
    assert sim.targets(key)["db"].state == "succeeded"


@pytest.mark.parametrize(("restarts", "state"), [(True, "failed"), (False, "succeeded")])
def test_a_service_must_come_back_after_the_reboot(sim: SimulatedFleet, restarts: bool, state: str) -> None:
    for name in ("db", "mail"):
        sim.machines[name].boot_services = ["app.service", "not a unit"]
    policy = careful.policy({"restart_services": restarts})
    key = sim.start(policy=policy, select={"names": ["db", "mail"]}, reboot="always", rings=[{"concurrency": 2}])
    sim.run(70)
    sim.machines["db"].healthy = False
    sim.run()
    assert {name: target.state for name, target in sim.targets(key).items()} == {"db": state, "mail": "succeeded"}
    probes = [job.order.request_as(PatchSpec).probes[1:] for job in sim.jobs if job.kind == "dry-run"]
    assert probes == [[Probe(kind="unit", unit="app.service")]] * (3 if restarts else 0)


@pytest.mark.parametrize(
    ("named", "patched"), [("@auto", ["db", "mail", "wiki"]), ("nas", ["db", "mail", "test", "wiki"])]
)
def test_automatic_backup_is_skipped_for_a_guest_without_updates(
    sim: SimulatedFleet, named: str, patched: list[str]
) -> None:
    """Only db has updates, mail needs a reboot, and wiki gets a snapshot."""
    rows = [storage("nas", 10, sim.now, id=node, scope="lab", cluster_pk="lab", node=node) for node in NODES]
    sim.database.write_now(lambda tx: storage_store.put(tx, rows, []))
    for name in ("test", "db", "mail"):
        sim.report(name, body={"rootfs": "nas:100/vm-100-disk-0.raw,size=8G"})
    for name in ("test", "mail", "wiki"):
        sim.machines[name].packages = {}
    sim.machines["mail"].reboot_required = True
    policy, names = careful.policy({"backup_storage": named}), ["test", "db", "mail", "wiki"]
    key = sim.start(policy=policy, select={"names": names}, reboot="if-required")
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun()), sim.begun("reboot")) == ("ok", patched, ["mail"])


@pytest.mark.safeguard
def test_a_patch_that_its_node_has_forbidden_since_the_plan_does_not_pass_as_skipped(sim: SimulatedFleet) -> None:
    key = sim.start(select={"names": ["db"]})
    policy = PolicyReport(file="policy.toml", modes=["dry-run"])
    sim.database.write_now(lambda tx: policies.ingest(tx, HostAgent("pve1", TEAM, "pve1"), policy, sim.now))
    sim.run(1)
    assert sim.jobs == []
    assert sim.targets(key)["db"].outcome == "refused"


@pytest.mark.safeguard
@pytest.mark.parametrize(("hours", "state"), [(0, "running"), (1, "pending"), (None, "running")])
def test_no_order_is_placed_for_an_agent_that_has_fallen_silent(
    sim: SimulatedFleet, hours: int | None, state: str
) -> None:
    key = sim.start(select={"names": ["db"]})
    last_seen = None if hours is None else sim.now - timedelta(hours=hours)
    sim.database.write_now(lambda tx: agent_store.change(tx, "pve1", last_seen=last_seen))
    sim.run(1)
    assert sim.targets(key)["db"].state == state


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("name", "change", "words"),
    [
        ("web1", {"node": "far", "reported_by": "far"}, "No agent is online on far"),
        ("web1", {"lock": "backup"}, "backup"),
        ("web2", {"status": "stopped"}, "web2"),
    ],
)
def test_a_target_waits_without_an_order_and_names_its_obstacle(
    sim: SimulatedFleet, name: str, change: dict, words: str
) -> None:
    key = sim.start(select={"names": ["web1"]})
    sim.report(name, **change)
    sim.run(1)
    assert sim.targets(key)["web1"].state == "pending"
    assert words in sim.targets(key)["web1"].reason


@pytest.mark.safeguard
def test_the_check_after_a_reboot_waits_for_no_partner(sim: SimulatedFleet) -> None:
    sim.start(policy=PROBED, select={"names": ["web1"]}, reboot="always")
    sim.run(70)
    sim.report("web2", status="stopped")
    sim.run(60)
    assert sim.begun("dry-run") == ["web1"]


@pytest.mark.safeguard
def test_a_guest_that_stops_before_its_reboot_does_not_pass_as_skipped(sim: SimulatedFleet) -> None:
    key = sim.start(select={"names": ["db"]}, reboot="always", wait_seconds=60)
    sim.run(1)
    sim.report("db", status="stopped")
    sim.run(200)
    assert sim.targets(key)["db"].state == "failed"


@pytest.mark.safeguard
def test_a_prevented_patch_is_repeated_only_after_a_pause(sim: SimulatedFleet) -> None:
    sim.machines["db"].prevented = {"apply": [("script_failed", "no_network")]}
    sim.start(select={"names": ["db"]})
    sim.run(70)
    assert sim.begun() == ["db"]
    sim.run(300)
    assert sim.begun() == ["db", "db"]
