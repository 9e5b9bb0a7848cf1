"""Rings, holds, minimum age, approvals, suspects and the expiry of snapshots apply to images as to packages."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.failures import failure_history
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.snapshots import prune
from nanny_ops.control.snapshots.prune import PruneSpec
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.application import OutsideData
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch import script_argv
from nanny_ops.protocol.rollout import RolloutPlan
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.support import careful
from tests.unit.control.applications.site import APP, IMAGES, ONE, THREE, TWO, Site, image_id
from tests.unit.control.rollouts.site import CANARY, codes


def plan_of(site: Site, **fields: Any) -> RolloutPlan:
    request = simulated_fleet.request(**{"policy": IMAGES} | fields)
    return site.sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request, site.sim.now))


def hold(site: Site, pattern: str) -> str:
    request = ExceptionRequest(package=pattern, reason="by hand")
    return site.sim.database.write_now(
        lambda tx: hold_admin.hint(tx, hold_admin.add(tx, PERSON, request, site.sim.now)[0])
    )


@pytest.mark.parametrize(("versions", "later"), [("tested", TWO), ("newest", THREE)])
def test_a_tag_that_moves_after_the_canary_reaches_later_rings_only_with_newest(
    site: Site, versions: str, later: str
) -> None:
    site.check()
    site.sim.later(300, lambda _tx: setattr(site, "newest", THREE))
    site.patch(rings=[{**CANARY[0], "bake_seconds": 600}], versions=versions)
    assert site.runs == {"test": TWO, "db": later, "wiki": later}


@pytest.mark.safeguard
def test_an_image_that_no_canary_runs_is_left_with_skip_and_the_verdict_says_so(site: Site) -> None:
    del site.runs["test"]
    site.with_packages.add("test")
    key = site.patch(rings=CANARY, versions="tested", if_untested="skip", select={"names": ["test", "db"]}, all=False)
    assert (site.runs["db"], codes(site.sim, key, "db")) == (ONE, ["images_left"])


def test_a_guest_with_only_an_image_update_is_chosen_as_the_canary(site: Site) -> None:
    site.runs = {"wiki": ONE}
    site.check()
    plan = plan_of(site, rings=[{"canary": True}])
    assert [target.name for target in plan.rings[0].targets] == ["wiki"]
    assert "wiki (1 image)" in plan_words.describe(plan)[0]


def test_a_minimum_age_gives_the_newest_digest_that_is_old_enough(site: Site) -> None:
    site.check()
    site.patch(min_age_hours=24)
    assert site.runs["db"] == ONE
    site.wait(24)
    site.newest = THREE
    site.ask()
    site.patch(min_age_hours=24)
    assert site.runs["db"] == TWO


@pytest.mark.safeguard
def test_a_minimum_age_without_asking_registries_updates_nothing_and_says_so(site: Site) -> None:
    key = site.patch(min_age_hours=24)
    assert (site.runs["db"], codes(site.sim, key, "db")) == (ONE, ["images_left"])


@pytest.mark.safeguard
@pytest.mark.parametrize("name", ["app", "app:latest", APP])
def test_a_hold_by_the_listed_name_leaves_an_image(site: Site, name: str) -> None:
    site.check()
    assert "matches no" not in hold(site, name)
    assert f"Images not updated: {APP} on " in " ".join(plan_words.describe(plan_of(site)))
    key = site.patch()
    assert site.runs["db"] == ONE
    assert codes(site.sim, key, "db") == []


@pytest.mark.safeguard
def test_a_hold_leaves_an_image_and_does_not_reach_the_script(site: Site) -> None:
    site.check()
    assert "matches no image" in hold(site, "image:other")
    assert hold(site, "image:images.test/app") == ""
    key = site.patch()
    assert (site.runs["db"], codes(site.sim, key, "db")) == (ONE, [])
    assert not any("image:" in word for word in script_argv(site.record(site.sim.jobs[-1]), []))
    with pytest.raises(ValidationFailed, match="image:postgres"):
        hold(site, "image:a,b")


@pytest.mark.safeguard
def test_a_digest_that_was_rolled_back_is_held_for_all_until_there_is_a_newer_one(site: Site) -> None:
    site.bad = TWO
    site.check()
    terms = {"rings": CANARY, "versions": "tested", "after_failure": "continue"}
    first = site.patch(**terms)
    assert site.sim.targets(first)["test"].outcome == "rolled_back"
    if site.sim.get(first).state == "halted":
        site.sim.act(first, "abort")
    assert f"Images not updated: {APP} on " in " ".join(plan_words.describe(plan_of(site, **terms)))
    second = site.patch(**terms)
    assert {target.outcome for target in site.sim.targets(second).values()} == {"nothing_to_do"}
    site.newest = THREE
    site.patch(**terms)
    assert set(site.runs.values()) == {THREE}


def test_a_rollback_for_damage_of_the_recreation_holds_neither_an_image_nor_a_package(site: Site) -> None:
    site.damages, site.with_packages = True, set(site.runs)
    site.check()
    first = site.patch(after_failure="continue")
    assert site.sim.targets(first)["test"].outcome == "rolled_back"
    histories = site.sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM)).values()
    assert {(item.in_a_row, len(item.held)) for item in histories} == {(1, 0)}


@pytest.mark.safeguard
def test_data_outside_the_snapshot_is_named_and_needs_acceptance(site: Site) -> None:
    site.project = {"outside": [OutsideData(service="web", path="/mnt/photos", kind="nfs4")]}
    site.check()
    assert "/mnt/photos (nfs4). To update it without a rollback, give --accept" in " ".join(plan_of(site).warnings())
    key = site.patch()
    assert (site.runs["db"], codes(site.sim, key, "db")) == (ONE, ["images_left"])
    accepted = IMAGES | {"accept_outside_data": ["shop"]}
    assert "is not rolled back automatically" in " ".join(plan_of(site, policy=accepted).warnings())
    site.patch(policy=accepted)
    assert site.runs["db"] == TWO


def test_a_plan_hash_binds_the_images_also_of_a_guest_without_package_updates(site: Site) -> None:
    site.runs["wiki"] = TWO
    site.check()
    key = site.sim.start(policy=IMAGES, plan_hash=plan_of(site).hash)
    site.newest = THREE
    site.sim.run()
    assert site.runs == {"test": THREE, "db": THREE, "wiki": TWO}
    assert site.sim.get(key).outcome == "ok"


@pytest.mark.safeguard
def test_replaced_images_are_removed_with_their_snapshot_and_not_before(site: Site) -> None:
    site.runs = {"db": ONE}
    site.patch()
    site.patch()
    plan = site.record(next(job for job in reversed(site.sim.jobs) if job.machine.name == "db")).images
    assert plan is not None
    assert plan.remove == []
    (order,) = site.sim.database.write_now(lambda tx: prune.sweep(tx, site.sim.now + timedelta(days=4)))
    assert [item.images for item in order.request_as(PruneSpec).snapshots] == [[image_id(ONE)]]


def test_an_agent_that_may_not_update_images_still_patches_packages(site: Site) -> None:
    site.check()
    hold(site, "image:other")
    agent = HostAgent("pve1", TEAM, "pve1")
    site.sim.database.write_now(lambda tx: policies.ingest(tx, agent, PolicyReport(), site.sim.now))
    assert "nanny-agent allow images" in " ".join(plan_of(site).warnings())
    assert "The images of Docker Compose projects are updated too; not on " in " ".join(
        plan_words.describe(plan_of(site))
    )
    site.patch()
    record = site.record(next(job for job in reversed(site.sim.jobs) if job.machine.name == "db"))
    assert (record.mode, record.update_images, site.runs) == ("apply", False, {"test": ONE, "db": ONE, "wiki": TWO})
    assert record.exclude == ["image:other"]


@pytest.mark.safeguard
def test_an_image_that_an_admin_has_undone_waits_for_its_successor(site: Site) -> None:
    site.check()
    site.patch()
    assert site.runs["db"] == TWO
    site.runs["db"] = ONE
    site.patch()
    assert site.runs["db"] == ONE
    site.newest = THREE
    site.wait(25)
    site.check()
    site.patch()
    assert site.runs["db"] == THREE


def test_a_stored_schedule_leaves_portainers_stacks_and_a_new_one_updates_them(site: Site) -> None:
    site.project = {"in_portainer": True}
    site.check()
    assert "--portainer-stacks" in " ".join(plan_of(site).warnings())
    site.patch()
    assert set(site.runs.values()) == {ONE}
    site.patch(policy=careful.schedule({"policy": IMAGES})["policy"])
    assert set(site.runs.values()) == {TWO}
