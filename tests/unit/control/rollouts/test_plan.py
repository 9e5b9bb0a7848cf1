"""Plans."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch_report import NOT_SAVED, REPOSITORY_MISSING, Caution
from nanny_ops.protocol.rollout import RolloutPlan
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import SimulatedFleet, request
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.cost import cost_of


def plan(sim: SimulatedFleet, **fields: Any) -> RolloutPlan:
    return sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request(**fields), sim.now))


def test_rings_and_the_estimated_end(sim: SimulatedFleet) -> None:
    found = plan(sim, rings=[{"names": ["TE*"], "bake_seconds": 300}, {"percent": 50}, {"tags": ["none"]}])
    assert [(ring.name, len(ring.targets)) for ring in found.rings] == [("TE*", 1), ("50%", 2), ("rest", 3)]
    assert found.estimated_end == stamp(sim.now + timedelta(seconds=600 + 300 + 2 * 600 + 600))
    assert plan(sim, until=stamp(sim.now + timedelta(seconds=700))).estimated_end is None


def test_plan_lists_packages_reboots_and_protection_gaps(sim: SimulatedFleet) -> None:
    sim.machines["db"].packages |= {"libc6": "2.0", "vim": "9.0"}
    sim.report("db", body={"mp0": "/srv,mp=/srv"})
    sim.start(policy={"mode": "dry-run"}, select={"names": ["db"]})
    sim.run()
    policy = {"mode": "apply", "exclude": ["vim"], "protect": "prefer-snapshot"}
    db, mail = plan(sim, policy=policy, reboot="if-required").rings[0].targets[3:5]
    assert ([item.name for item in db.packages], db.reboot, db.dry_run_at) == (
        ["libc6", "openssl"],
        "yes",
        stamp(sim.jobs[0].end),
    )
    assert "bind mount" in db.protection_gap
    assert (mail.packages, mail.reboot, mail.protection_gap) == (None, "unknown", "Its disks are unknown.")
    assert [item.name for item in plan(sim, policy=policy | {"security_only": True}).packages()] == ["openssl"]


def test_only_the_named_packages_are_planned(sim: SimulatedFleet) -> None:
    sim.machines["db"].packages |= {"libc6:i386": "2.0", "libc6-dev": "2.0"}
    sim.start(policy={"mode": "dry-run"}, select={"names": ["db"]})
    sim.run()
    for others in ([], [f"other{number}" for number in range(30)]):
        found = plan(sim, policy={"mode": "apply", "only": ["libc6", *others]})
        assert [item.name for item in found.packages()] == ["libc6:i386"]


def test_the_hash_follows_the_content_only(sim: SimulatedFleet) -> None:
    digest = plan(sim).hash
    sim.run()
    sim.report("db", node="pve3")
    assert sim.get(sim.start(plan_hash=digest[:12], name="May")).plan_hash == digest
    with pytest.raises(Conflict):
        sim.start(plan_hash=digest, reboot="always")


def test_mistakes_are_refused_with_advice(sim: SimulatedFleet) -> None:
    for fields, advice in (
        ({"all": False}, "all: true"),
        ({"select": {"tags": ["none"]}}, "change the selection"),
        ({"rings": [{"tags": ["canry"]}]}, "another canary"),
        ({"rings": [{"percent": 50}, {"percent": 50}]}, "more than 50"),
        ({"rings": [{}, {}]}, "give it a percentage"),
        ({"rings": [{"accept": ["unknown"]}]}, "cannot count as success"),
        ({"rings": [{"name": "\0"}]}, "NUL"),
        ({"policy": {"mode": "dry-run"}, "reboot": "always"}, "mode apply"),
        ({"until": "2001-01-01"}, "next 30 days"),
    ):
        with pytest.raises(ValidationFailed, match=advice):
            sim.start(**fields)
    assert sim.events() == []


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_plan_has_no_query_for_each_target_or_service(sim: SimulatedFleet) -> None:
    sim.add_cluster("big", ["big1"], {f"app{number}": f"service-{number}" for number in range(80)})
    wanted = request(policy={"mode": "apply", "protect": "prefer-snapshot"})
    assert cost_of(sim.database, lambda tx: rollout_kind.preview(tx, PERSON, wanted, sim.now)).queries < 80


def test_members_of_many_services_are_found_in_other_clusters(sim: SimulatedFleet) -> None:
    sim.add_cluster("near", ["near1"], {f"app{number}": f"service-{number}" for number in range(20)})
    sim.add_cluster("far", ["far1"], {"twin": "prod;Service-1,Service-19"})
    sim.report("twin", status="stopped")
    targets = plan(sim, select={"clusters": ["near"]}).rings[0].targets
    assert [target.name for target in targets if target.warning] == ["app1", "app19"]


def test_a_plan_repeats_the_cautions_of_the_last_check_about_its_updates(sim: SimulatedFleet) -> None:
    caution = Caution(code="major_version", subject="OpenSSL 3", package="openssl", text="OpenSSL goes from 1 to 3.")
    sim.machines["db"].probed = {"cautions": [caution]}
    only_db: dict[str, Any] = {"select": {"names": ["db"]}}
    sim.start(policy={"mode": "dry-run"}, **only_db)
    sim.run(600)
    assert caution.text in " ".join(plan_words.exceptions(plan(sim, **only_db)))
    without = plan(sim, policy={"mode": "apply", "exclude": ["openssl"]}, **only_db)
    assert without.rings[0].targets[0].cautions == []


def test_a_missing_repository_is_a_doubt_in_its_own_words(sim: SimulatedFleet) -> None:
    caution = Caution(code=REPOSITORY_MISSING, text="The security repository is missing.")
    sim.machines["db"].probed = {"cautions": [caution]}
    sim.start(policy={"mode": "dry-run"}, select={"names": ["db"]})
    sim.run(600)
    assert plan(sim, select={"names": ["db"]}).rings[0].targets[0].doubt == caution.text


@pytest.mark.parametrize("saves", [True, False])
def test_a_plan_that_saves_packages_names_those_without_room(sim: SimulatedFleet, saves: bool) -> None:
    caution = Caution(code=NOT_SAVED, subject="openssl", text="A patch would not save openssl.")
    sim.machines["db"].probed = {"cautions": [caution]}
    only_db: dict[str, Any] = {"select": {"names": ["db"]}}
    sim.start(policy={"mode": "dry-run"}, **only_db)
    sim.run(600)
    found = plan(sim, policy={"mode": "apply", "probes": [{"kind": "services"}], "save_packages": saves}, **only_db)
    assert (caution.text in " ".join(plan_words.exceptions(found))) is saves
