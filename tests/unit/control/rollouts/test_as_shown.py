"""A rollout as shown installs on each target only what that target's own dry run has listed."""

from typing import Any

import pytest

from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.rollouts import as_shown
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.patch import PatchRequest
from tests.fakes.simulated_fleet import TEAM, request
from tests.unit.control.rollouts.stored_run import Orders, having, target

pytestmark = pytest.mark.safeguard
SHOWN = {"mode": "dry-run", "exclude": ["vim"]}
#: The dry runs of the guests with the VMID 100 in several clusters, by cluster.
DRY_RUNS: dict[str, dict[str, Any] | None] = {
    "idle": {"result": {"package_count": 0}},
    "due": {"result": {"package_count": 2}},
    "failed": {"status": "failed", "result": {"package_count": 2}},
    "foreign": {"team_id": "other", "result": {"package_count": 0}},
    "deleted": None,
}


@pytest.fixture
def clusters(orders: Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    targets = [having(target(scope=scope), patch=scope) for scope in DRY_RUNS]
    monkeypatch.setattr(rollout_store, "targets_among", lambda *_: targets)
    for key, fields in DRY_RUNS.items():
        if fields is not None:
            orders.add(key, **fields)


@pytest.mark.parametrize(
    ("dry_run", "policy", "error"),
    [
        ({"team_id": "other"}, {}, NotFound),
        ({"kind": "maintenance"}, {}, NotFound),
        (None, {}, NotFound),
        ({"request": {"policy": SHOWN | {"mode": "apply"}}}, {}, ValidationFailed),
        ({}, {"mode": "dry-run"}, ValidationFailed),
        ({}, {"exclude": []}, ValidationFailed),
        ({}, {"only": ["app"]}, ValidationFailed),
        ({}, {"security_only": True}, ValidationFailed),
        ({}, {"cves": ["CVE-2027-0001"]}, ValidationFailed),
    ],
)
def test_a_request_can_apply_only_a_dry_run_of_its_team_with_the_same_options(
    orders: Orders, dry_run: dict[str, Any] | None, policy: dict[str, Any], error: type[Exception]
) -> None:
    fitting, applying = {"kind": "rollout", "request": {"policy": SHOWN}}, SHOWN | {"mode": "apply"}
    orders.add("fitting", **fitting)
    as_shown.check(None, TEAM, request(as_shown="fitting", policy=applying))
    if dry_run is not None:
        orders.add("named", **fitting | dry_run)
    with pytest.raises(error):
        as_shown.check(None, TEAM, request(as_shown="named", policy=applying | policy))


@pytest.mark.usefixtures("clusters")
def test_only_a_completed_dry_run_of_the_team_shows_updates_or_their_absence() -> None:
    found = {place.scope: as_shown.has_updates(order) for place, order in as_shown.dry_runs(None, "rollout").items()}
    assert found == {"idle": False, "due": True, "failed": False}
    assert {place.scope for place in as_shown.places(None, "rollout")} == DRY_RUNS.keys() - {"idle"}


@pytest.mark.usefixtures("clusters")
def test_a_patch_follows_the_dry_run_of_its_own_cluster_and_is_refused_without_one() -> None:
    patch = PatchRequest(agent_id="pve1", vmid="100", mode="apply", exclude=["vim"], protect="require-snapshot")
    bound = as_shown.bind(None, "rollout", TargetId("due", "lxc:100"), patch)
    assert (bound.as_shown, bound.exclude, bound.protect) == ("due", [], "require-snapshot")
    for scope in ("deleted", "unplanned"):
        with pytest.raises(Conflict):
            as_shown.bind(None, "rollout", TargetId(scope, "lxc:100"), patch)
