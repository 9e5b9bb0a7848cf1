"""A rollout learns who uses a server, checks those guests, and blames the right one."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import combinations
from typing import Any

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import server_work, store
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.dependency import ClientCheck, ClientResult, Connection
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch_report import Protection, ServiceChange, Watch
from tests.fakes.simulated_fleet import TEAM, Job, SimulatedFleet
from tests.unit.control.rollouts.site import BROKEN, CANARY, HEALTHY, WATCHED, codes, watch_all
from tests.unit.control.rollouts.test_name_server import plan

POLICY = WATCHED | {"restart_services": True, "undo_losses": True}


def address(sim: SimulatedFleet, name: str) -> str:
    return f"192.0.2.{sim.machines[name].vmid}"


def learn(sim: SimulatedFleet, port: int = 5432, *, is_inbound: bool = False, **peers: str) -> None:
    """Let each named guest report a connection with its peer in a dry run."""
    for name, peer in peers.items():
        sim.report(peer, body={"addresses": [address(sim, peer)], "net0": "bridge=vmbr0"})
        found = Connection(address=address(sim, peer), port=port, is_inbound=is_inbound)
        sim.machines[name].probed = {"connections": [found]}
    sim.start(policy={"mode": "dry-run"}, select={"names": list(peers)})
    sim.run(300)
    sim.jobs.clear()
    watch_all(sim)


def uses(sim: SimulatedFleet) -> dict[str, list[str]]:
    return {target.name: target.uses for ring in plan(sim).rings for target in ring.targets if target.uses}


def night(sim: SimulatedFleet, result: Callable[[], str] = lambda: "healthy", **fields: Any) -> str:
    """Run a rollout in which each comparison of a client has a ``result``."""
    finish = sim.finish

    def answer(tx: Tx, job: Job) -> None:
        machine = job.machine
        if machine.name != "db" and job.kind == "dry-run" and machine.name in sim.begun():
            machine = replace(machine, packages={})
        if check := job.order.request.get("client"):
            found = ClientResult(result=result() if check["baseline"] else "healthy", reason="Its page gives 500.")
            machine = replace(machine, probed={"as_client": found})
        finish(tx, replace(job, machine=machine))

    sim.machines["db"].protection = Protection(kind="snapshot", name="nanny-1", ours=True)
    sim.machines["db"].probed_after_rollback = HEALTHY
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sim, "finish", answer)
        key = sim.start(**{"policy": POLICY} | fields)
        sim.run()
    return key


def comparisons(sim: SimulatedFleet, name: str) -> list[ClientCheck]:
    jobs = [job for job in sim.jobs if job.machine.name == name and job.kind == "dry-run"]
    return [check for job in jobs if (check := job.order.request_as(PatchSpec).client) and check.baseline]


def test_a_client_is_told_when_we_have_worked_on_its_server(sim: SimulatedFleet) -> None:
    def spans(name: str, start: datetime) -> list[tuple[int, int]]:
        place = sim.database.read_now(lambda tx: store.places(tx, TEAM))[f"guest-{sim.machines[name].vmid}"]
        status = sim.database.read_now(lambda tx: patch_status_store.find(tx, *place))
        return sim.database.read_now(lambda tx: server_work.since(tx, status, start, sim.now))

    before = sim.now
    learn(sim, wiki="db", mail="test")
    assert spans("wiki", before) == []
    night(sim, select={"names": ["db"]})
    ((began, ended),) = spans("wiki", before)
    assert before.timestamp() < began < ended - server_work.SETTLING <= sim.now.timestamp()
    assert spans("mail", before) == spans("wiki", sim.now) == []


def test_either_end_shows_a_dependency_until_it_expires(sim: SimulatedFleet) -> None:
    learn(sim, wiki="db")
    learn(sim, is_inbound=True, db="mail")
    learn(sim, 22, test="db")
    assert uses(sim) == {"mail": ["db"], "wiki": ["db"]}
    assert "db (used by mail and wiki)" in " ".join(plan_words.brief(plan(sim)))
    sim.now += timedelta(days=16)
    assert uses(sim) == {}


def test_an_address_means_the_guest_in_the_same_cluster_and_vlan(sim: SimulatedFleet) -> None:
    sim.add_cluster("far", ["far1"], {"twin": ""})
    sim.report("twin", body={"addresses": [address(sim, "db")], "net0": "bridge=vmbr0"})
    sim.report("mail", body={"addresses": [address(sim, "db")], "net0": "bridge=vmbr0,tag=7"})
    sim.report("wiki", body={"net0": "bridge=vmbr0"})
    learn(sim, wiki="db")
    assert uses(sim) == {"wiki": ["db"]}


def test_a_link_between_clusters_needs_both_ends(sim: SimulatedFleet) -> None:
    sim.add_cluster("far", ["far1"], {"app": ""})
    learn(sim, app="db")
    assert uses(sim) == {}
    learn(sim, is_inbound=True, db="app")
    assert uses(sim) == {"app": ["db"]}


def test_a_new_guest_with_the_vmid_of_a_server_has_no_clients(sim: SimulatedFleet) -> None:
    learn(sim, wiki="db")
    sim.report("db", id="guest-new")
    assert uses(sim) == {}


@pytest.mark.safeguard
def test_a_server_goes_first_and_its_clients_then_go_together(sim: SimulatedFleet) -> None:
    learn(sim, test="db", web1="db")
    key = night(sim, reboot="always", select={"names": ["test", "web1", "db"]})
    assert sim.get(key).outcome == "ok"
    starts = {job.start for job in sim.jobs if job.kind == "apply" and job.machine.name != "db"}
    assert len(starts) == 1
    assert min(starts) >= max(job.end for job in sim.jobs if job.machine.name == "db")
    assert len(comparisons(sim, "test")) == 2


def test_guests_in_a_cycle_take_turns(sim: SimulatedFleet) -> None:
    learn(sim, db="mail", mail="wiki", wiki="db")
    key = night(sim, reboot="always", select={"names": ["db", "mail", "wiki"]})
    assert sim.get(key).outcome == "ok"
    changes = [job for job in sim.jobs if job.kind != "dry-run"]
    assert all(first.end <= second.start for first, second in combinations(changes, 2))


@pytest.mark.safeguard
def test_only_targets_are_restarted_and_an_excluded_client_gets_no_order(sim: SimulatedFleet) -> None:
    learn(sim, wiki="db", mail="db", test="db")
    sim.report("test", tags="no-patch")
    night(sim, select={"names": ["db", "wiki", "test"]})
    assert [check.may_restart for name in ("wiki", "mail") for check in comparisons(sim, name)] == [True, False]
    assert "test" not in {job.machine.name for job in sim.jobs}


@pytest.mark.safeguard
@pytest.mark.parametrize("cause", ["apply", "reboot"])
def test_a_server_that_breaks_its_client_is_rolled_back_and_blamed(sim: SimulatedFleet, cause: str) -> None:
    def result() -> str:
        return "broken" if "db" in sim.begun(cause) and not sim.begun("rollback") else "restarted"

    learn(sim, test="db")
    key = night(sim, result, reboot="always", rings=CANARY, select={"names": ["test", "db"]})
    assert sim.begun("rollback") == ["db"]
    assert codes(sim, key, "db") == ["rolled_back"]
    assert "its client test fails" in sim.targets(key)["db"].reason
    assert [one.name for one in sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM)).values()] == ["db"]


@pytest.mark.parametrize(
    ("result", "undoes", "code"),
    [("broken", False, "service_lost"), ("unwell", True, "client_unwell"), ("unknown", True, "client_unchecked")],
)
def test_a_client_is_only_reported_without_proof_or_without_the_term(
    sim: SimulatedFleet, result: str, undoes: bool, code: str
) -> None:
    learn(sim, test="db")
    key = night(sim, lambda: result, policy=POLICY | {"undo_losses": undoes}, select={"names": ["db"]})
    assert (codes(sim, key, "db"), sim.begun("rollback")) == ([code], [])


@pytest.mark.parametrize(("result", "expected"), [("restarted", []), ("healthy", ["service_lost"])])
def test_a_deserted_broker_is_cleared_by_the_restart_of_its_client(
    sim: SimulatedFleet, result: str, expected: list[str]
) -> None:
    learn(sim, 1883, test="db")
    deserted = ServiceChange(kind="port", name="tcp/1883", how="deserted", lost=True, text="it has no clients")
    sim.machines["db"].reported = {"watch": Watch(result="degraded"), "service_changes": [deserted]}
    key = night(sim, lambda: result, select={"names": ["db"]})
    assert codes(sim, key, "db") == expected
    assert bool(sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM))) == bool(expected)
    assert ("db" in sim.get(key).reason) == bool(expected)


def test_the_recheck_does_not_blame_a_client_that_its_server_has_left_failing(sim: SimulatedFleet) -> None:
    def result() -> str:
        sim.later(1, lambda _: setattr(sim.machines["test"], "probed", BROKEN))
        return "unwell"

    learn(sim, test="db")
    key = night(sim, result, rings=CANARY, recheck_minutes=5, select={"names": ["test", "db"]})
    assert (sim.get(key).state, codes(sim, key, "test")) == ("completed", [])


@pytest.mark.safeguard
def test_the_client_of_a_broken_database_is_not_patched(sim: SimulatedFleet) -> None:
    learn(sim, test="db")
    sim.machines["db"].outcome = "unhealthy"
    key = night(sim, rings=[{"max_failures": 1}], select={"names": ["test", "db"]})
    assert sim.begun() == ["db"]
    assert "depends on db, which has been broken" in sim.targets(key)["test"].reason


@pytest.mark.parametrize(("connected", "state"), [("mail", "needs_repair"), ("test", "works")])
def test_a_server_that_broke_its_client_is_repaired_only_when_that_client_is_connected(
    sim: SimulatedFleet, connected: str, state: str
) -> None:
    learn(sim, test="db")
    night(sim, lambda: "broken", policy=POLICY | {"undo_losses": False}, select={"names": ["db"]})
    sim.machines["db"].packages = {}
    learn(sim, **{connected: "db"})
    key = night(sim, select={"names": ["db"]}, after_failure="continue")
    assert sim.targets(key)["db"].condition.state == state
