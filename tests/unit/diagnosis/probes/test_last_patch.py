"""An investigation blames the update that the regression check names, and otherwise lists those that a service uses."""

from dataclasses import replace

import msgspec
import pytest

from nanny_ops.diagnosis.sources.recent_patches import OBSERVED, RecentPatch, RecentPatches
from nanny_ops.protocol.regression import Regression, ServiceUpdates, SuspectedUpdate
from tests.diagnosis_faults.replay import CONTAINER, Replay, replay

RULE = "regression-after-patch"
UPDATE = SuspectedUpdate(name="libshop", version="2", why="module", patch_id="p")
FOUND = Regression(key="k", signal="job", subject="shop", service="shop.service", text="It fails.", suspects=[UPDATE])


def ask(*found: Regression, base: str = CONTAINER, question: str = "The shop shows an error") -> Replay:
    patch = RecentPatch(id="p", age=90_000, users=[ServiceUpdates(service="shop.service", packages=["libshop"])])
    answer = msgspec.json.encode(RecentPatches(patches=[patch], regressions=list(found), current=["k"])).decode()
    return replay(base, {"^profile kept": OBSERVED, "^profile patches": answer}, question=question)


def test_the_update_of_a_failed_service_comes_first_and_leads_to_its_downgrade() -> None:
    unit = replay("service-failed").rows("service")[0]["unit"]
    played = ask(replace(FOUND, service=unit), base="service-failed", question=f"{unit} is down")
    assert played.causes == [RULE]
    assert "libshop" in played.diagnosis.root_cause
    assert "nanny-ops patch downgrade" in played.diagnosis.resolution_plan


@pytest.mark.parametrize(
    "doubt",
    [
        {"key": "of an earlier check"},
        {"suspects": [replace(UPDATE, why="dependency")]},
        {"suspects": [UPDATE, replace(UPDATE, name="libcart", version="3")]},
    ],
)
def test_a_doubtful_update_is_only_a_lead(doubt: dict) -> None:
    played = ask(replace(FOUND, **doubt))
    assert played.causes == []
    assert RULE in [lead.rule for lead in played.diagnosis.leads]


def test_without_a_cause_the_updates_of_the_service_are_named() -> None:
    played = ask()
    assert played.causes == []
    assert "libshop" in played.diagnosis.root_cause
    assert "nanny-ops patch downgrade" in played.diagnosis.resolution_plan


def test_the_update_of_another_symptom_is_no_cause_of_a_failed_service() -> None:
    played = ask(
        replace(FOUND, subject="export", service="export.service"),
        base="service-failed",
        question="Something is broken",
    )
    assert played.causes
    assert RULE not in played.causes
    assert not [step for lead in played.diagnosis.leads for step in lead.plan if "prints the command" in step.text]


def test_a_symptom_with_another_cause_names_no_update() -> None:
    assert "libshop" not in repr(ask(replace(FOUND, is_defect=False, other_cause="The disk is full.")).diagnosis)
