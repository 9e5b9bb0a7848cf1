"""The default safeguards: every route fills them in, and a default only adds protection."""

import random
from copy import deepcopy
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest
from fastapi.testclient import TestClient
from sqlalchemy import update

from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.patching import safeguards
from nanny_ops.protocol.agents.dialect import API_V1, NANNYAGENT
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutTerms
from tests.fakes.simulated_fleet import request

pytestmark = pytest.mark.safeguard
Json = dict[str, Any]
WEB1 = {"agent_id": "a1", "vmid": 100, "mode": "apply"}
APPLY = {"all": True, "policy": {"mode": "apply"}}
TCP = {"kind": "tcp", "port": 80}
POLICY: dict[str, list[Any]] = {
    "protect": ["none", "prefer-snapshot", "require-snapshot", "require-backup"],
    "backup_storage": ["", "pbs"],
    "probes": [[], [TCP], [{"kind": "services"}]],
    "rollback": ["auto", "never"],
    **{name: [False, True] for name in ("restart_services", "save_packages", "undo_losses")},
}
TERMS: dict[str, list[Any]] = {
    "reboot": ["never", "if-required", "always"],
    "rings": [[], [{"tags": ["test"], "concurrency": 1}]],
    "versions": ["newest", "tested"],
    "after_failure": ["wait", "continue"],
    "recheck_minutes": [0, 5],
    "careful": [False, True],
    "by_hand": [False, True],
    "offline": [False, True],
    "time": ["sun 02:00"],
    "select": [{"tags": ["web"]}, {"kinds": ["host"]}],
}


def some(choices: dict[str, list[Any]], rng: random.Random) -> Json:
    return {name: rng.choice(values) for name, values in choices.items() if rng.random() < 0.3}


@pytest.mark.parametrize("fill", [safeguards.rollout, safeguards.schedule])
def test_a_default_only_adds_protection(fill: Any) -> None:
    rng = random.Random(7)
    for _ in range(500):
        policy = some(POLICY, rng) | {"mode": rng.choice(["apply", "dry-run"])}
        given = some(TERMS, rng) | {"policy": policy}
        before, found = deepcopy(given), fill(given)
        terms = msgspec.convert(found, RolloutTerms)
        assert (given, fill(found)) == (before, found)
        for name in given.keys() - {"policy", "rings"}:
            assert found[name] == given[name], given
        for name in policy.keys() - {"probes"}:
            assert found["policy"][name] == policy[name], given
        if "rings" in given:
            assert terms.rings == msgspec.convert(before, RolloutTerms).rings, given
        is_short = given.get("careful", fill is safeguards.schedule and "time" in given)
        if "reboot" not in given and not (is_short and policy["mode"] == "apply"):
            assert terms.reboot == "never", given
        if policy["mode"] == "apply":
            assert terms.compares_services is (policy.get("probes") != []), given
            assert (terms.policy.protect == "none") is (policy.get("protect") == "none"), given
            assert (TCP in found["policy"]["probes"]) is (policy.get("probes") == [TCP]), given


def post(fleet: TestClient, path: str, body: Json) -> Json:
    answer = fleet.post(path, json=body)
    assert answer.is_success, answer.text
    found: Json = answer.json()
    return found


def safeguards_of(policy: Json) -> tuple[str, list[str], bool]:
    return policy["protect"], [probe["kind"] for probe in policy["probes"]], policy["undo_losses"]


def test_every_route_gives_a_guest_the_same_safeguards(fleet: TestClient) -> None:
    post(fleet, "/api/windows", {"name": "night", "cron": "0 2 * * sun", "duration_seconds": 7200})
    order = post(fleet, "/api/orders", WEB1 | {"kind": "patch"})
    runs = [post(fleet, path, APPLY)["request"] for path in ("/api/rollouts/plan", "/api/rollouts")]
    runs.append(post(fleet, "/api/schedules", {"name": "weekly", "window": "night"}))
    policies = [post(fleet, "/api/patches", WEB1), fleet.get(f"/api/patches/{order['id']}").json()]
    for policy in (*policies, *(run["policy"] for run in runs)):
        assert safeguards_of(policy) == ("prefer-snapshot", ["services"], True)
    assert [(run["rings"][0]["canary"], run["recheck_minutes"]) for run in runs] == [(True, 15)] * 3
    assert [run["reboot"] for run in runs] == ["never", "never", "if-required"]


def test_a_host_and_a_dry_run_get_no_snapshot(fleet: TestClient) -> None:
    host = post(fleet, "/api/patches", {"agent_id": "a1", "mode": "apply"})
    assert safeguards_of(host) == ("none", ["services"], False)
    assert safeguards_of(post(fleet, "/api/patches", WEB1 | {"mode": "dry-run"})) == ("none", [], False)


def test_a_patch_as_shown_leaves_the_choice_of_packages_to_its_dry_run() -> None:
    found = safeguards.patch(WEB1 | {"as_shown": "patch-1"})
    assert (safeguards_of(found), found["replace_packages"]) == (("prefer-snapshot", ["services"], True), False)


@pytest.fixture
def nannyagent(fleet: TestClient) -> TestClient:
    change = update(agents).values(dialect=NANNYAGENT)
    fleet.app.state.control.database.write_now(lambda tx: tx.connection.execute(change))
    return fleet


def test_nannyagent_patches_without_the_defaults_and_warns(nannyagent: TestClient) -> None:
    plan = post(nannyagent, "/api/rollouts/plan", APPLY)
    targets = [target for ring in plan["rings"] for target in ring["targets"] if target["name"] == "web1"]
    assert [target["protection"] for target in targets] == ["none"]
    assert safeguards.LACKING in str(targets)
    patch = post(nannyagent, "/api/patches", WEB1)
    assert (safeguards_of(patch), patch["warnings"][0]) == (("none", [], False), safeguards.LACKING)


@pytest.mark.parametrize("named", [{"protect": "prefer-snapshot"}, {"probes": [{"kind": "services"}]}])
def test_nannyagent_refuses_a_safeguard_that_is_named(nannyagent: TestClient, named: Json) -> None:
    assert nannyagent.post("/api/patches", json=WEB1 | named).status_code == 409
    assert nannyagent.post("/api/rollouts", json=APPLY | {"policy": {"mode": "apply"} | named}).status_code == 422


@pytest.mark.parametrize(
    ("select", "reboots"),
    [
        (None, True),
        ({"tags": ["web"]}, True),
        ({"kinds": ["lxc"], "agents": ["a1"]}, True),
        ({"kinds": ["lxc", "host"]}, False),
        ({"kinds": [], "agents": ["a1"]}, False),
    ],
)
def test_a_careful_rollout_that_may_select_a_host_does_not_reboot(select: Json | None, reboots: bool) -> None:
    assert ("reboot" in safeguards.rollout({"careful": True} | ({"select": select} if select else {}))) is reboots


@pytest.mark.parametrize(
    ("target", "protect"),
    [({"vmid": 100}, "prefer-snapshot"), ({"vmid": "", "lxc_id": "100"}, "prefer-snapshot"), ({"vmid": ""}, "none")],
)
def test_a_guest_gets_a_snapshot_by_either_field_that_names_it(target: Json, protect: str) -> None:
    assert safeguards.patch({"mode": "apply"} | target)["protect"] == protect


@pytest.mark.parametrize(
    ("named", "is_optional", "storage"),
    [
        ({}, True, "@auto"),
        ({"protect": "none"}, True, ""),
        ({"protect": "none", "probes": []}, False, ""),
        ({"protect": "require-snapshot"}, False, ""),
        ({"protect": "require-backup"}, False, "@auto"),
        ({"probes": [TCP]}, False, "@auto"),
    ],
)
def test_a_named_safeguard_is_required_and_no_backup_replaces_a_required_snapshot(
    named: Json, is_optional: bool, storage: str
) -> None:
    found = safeguards.patch(WEB1 | named)
    assert (found["optional_safeguards"], found["backup_storage"]) == (is_optional, storage)


@pytest.mark.parametrize(
    ("dialect", "changed", "are_left_out"),
    [
        (NANNYAGENT, {}, True),
        (API_V1, {}, False),
        (NANNYAGENT, {"optional_safeguards": False}, False),
        (NANNYAGENT, {"protect": "require-snapshot"}, False),
        (NANNYAGENT, {"probes": [{"kind": "services"}, TCP]}, False),
    ],
)
def test_only_nannyagent_goes_without_safeguards_and_only_without_the_defaults(
    dialect: str, changed: Json, are_left_out: bool
) -> None:
    terms = msgspec.convert(safeguards.patch(WEB1) | changed, PatchTerms)
    assert safeguards.are_left_out(terms, SimpleNamespace(dialect=dialect)) is are_left_out


@pytest.mark.parametrize(
    ("mode", "by_hand", "targets", "has_canary"),
    [("apply", True, 2, True), ("apply", False, 1, True), ("apply", True, 1, False), ("dry-run", False, 2, False)],
)
def test_only_a_dry_run_and_one_named_guest_lose_the_default_canary(
    mode: str, by_hand: bool, targets: int, has_canary: bool
) -> None:
    def rings(*given: Any) -> list[Any]:
        terms = request(policy={"mode": mode}, by_hand=by_hand, rings=msgspec.to_builtins(given))
        return safeguards.rings_for(terms, targets)

    assert (safeguards.CANARY in rings(safeguards.CANARY, safeguards.REST)) is has_canary
    assert rings(safeguards.CANARY) == [safeguards.CANARY]


@pytest.mark.parametrize("mode", ["apply", "dry-run"])
def test_a_maintenance_and_its_plan_have_the_safeguards_of_a_node(mode: str) -> None:
    assert safeguards_of(safeguards.maintenance({"policy": {"mode": mode}})["policy"]) == ("none", ["services"], False)


def test_a_schedule_for_nodes_removes_no_snapshots_if_it_says_so() -> None:
    found = [safeguards.schedule({"maintenance": given})["maintenance"] for given in ({}, {"remove_snapshots": False})]
    assert [one["remove_snapshots"] for one in found] == [True, False]
