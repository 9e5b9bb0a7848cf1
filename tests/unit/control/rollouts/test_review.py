"""Only what a person has reviewed is patched, and only within one team."""

from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.rollouts import as_shown
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import request
from tests.unit.control.cluster_site import guest
from tests.unit.control.rollouts.stored_run import Orders

pytestmark = pytest.mark.safeguard
CHOSEN = {"exclude": ["vim"], "security_only": True}
REQUEST = request(policy={"mode": "dry-run", "only": ["app"]} | CHOSEN, select={"tags": ["a"]}, exclude={"tags": ["b"]})


def apply(orders: Orders, monkeypatch: pytest.MonkeyPatch, **changed: Any) -> dict[str, Any]:
    """Apply a dry run of three guests, the first of which has failed."""
    case = {"state": "completed", "chosen": {}, "seen": 2, "counts": [0, 1]} | changed
    tasks = [orders.add("failed", status="failed")]
    tasks += [orders.add("done", result={"package_count": count}) for count in case["counts"]]
    monkeypatch.setattr(as_shown, "dry_runs", lambda *_: dict(enumerate(tasks)))
    dry_run = SimpleNamespace(id="shown", team_id="blue", state=case["state"], request=REQUEST)
    return patch_review.patch_as_shown(None, dry_run, CHOSEN | case["chosen"], case["seen"])


def test_the_patch_has_the_team_the_selection_and_the_options_of_its_dry_run(
    orders: Orders, monkeypatch: pytest.MonkeyPatch
) -> None:
    patch = request(**apply(orders, monkeypatch))
    assert (patch.as_shown, patch.team_id) == ("shown", "blue")
    assert (patch.select, patch.exclude) == (REQUEST.select, REQUEST.exclude)
    assert (patch.policy.mode, patch.policy.only, patch.policy.exclude) == ("apply", ["app"], ["vim"])


@pytest.mark.parametrize(
    "changed",
    [
        {"state": "running"},
        {"chosen": {"exclude": []}},
        {"chosen": {"exclude": ["vim", "zsh"]}},
        {"chosen": {"security_only": False}},
        {"seen": 1},
        {"seen": 3},
        {"counts": [0, 0]},
    ],
    ids=str,
)
def test_a_patch_that_would_differ_from_the_review_is_refused(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, changed: dict[str, Any]
) -> None:
    with pytest.raises(Conflict):
        apply(orders, monkeypatch, **changed)


def test_a_dry_run_names_its_guests_by_id_and_they_have_one_team() -> None:
    guests = [guest(vmid, "web", "pve1", EPOCH, team_id="blue") for vmid in (100, 101)]
    found = patch_review.of_guests(guests)
    assert (found["select"], found["team_id"]) == ({"guest_ids": ["guest-100", "guest-101"]}, "blue")
    for refused in ([], [*guests, guest(102, "web", "pve1", EPOCH)], guests * patch_review.MAX_GUESTS):
        with pytest.raises(ValidationFailed):
            patch_review.of_guests(refused)
