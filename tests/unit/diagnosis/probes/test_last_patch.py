"""An investigation names an update only with direct evidence, and otherwise proposes the search."""

from dataclasses import replace

import msgspec
import pytest

from nanny_ops.diagnosis.sources.counters import now
from nanny_ops.diagnosis.sources.recent_patches import OBSERVED, RecentPatch, RecentPatches
from nanny_ops.protocol.regression import Regression, ServiceUpdates, SuspectedUpdate
from tests.diagnosis_faults.replay import CONTAINER, Replay, replay

RULE = "regression-after-patch"
UPDATE = SuspectedUpdate(name="libshop", version="2", why="named", patch_id="p")
FOUND = Regression(key="k", signal="job", subject="shop", service="shop.service", text="It fails.", suspects=[UPDATE])
FOUND = replace(FOUND, quote="shop: symbol lookup error: /usr/lib/libshop.so.1: undefined symbol: add")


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


@pytest.mark.parametrize("found", [[], [replace(FOUND, quote="duplicate key")]])
def test_without_direct_evidence_the_search_is_proposed_and_no_package_is_named(found: list[Regression]) -> None:
    played = ask(*found)
    assert played.causes == []
    assert "libshop" not in repr(played.diagnosis)
    assert "--search" in played.diagnosis.resolution_plan


def test_the_timing_of_a_recent_patch_does_not_name_the_package_of_a_failed_service() -> None:
    rule = "service-broken-by-upgrade"
    assert rule in replay(rule).causes
    played = ask(base=rule, question="Something is broken")
    assert played.causes
    assert rule not in played.causes


@pytest.mark.parametrize(
    ("path", "is_lead"),
    [
        ("/etc/apt/preferences.d/local", True),
        ("/etc/apt/preferences.d/00-nanny-ops-downgrades", False),
        ("/etc/sysctl.d/60-nanny-ops-ping.conf", False),
    ],
)
def test_a_file_that_nanny_ops_wrote_is_no_lead(path: str, is_lead: bool) -> None:
    time = now(replay("file-edited").survey) - 1
    outputs = {"^find /etc /usr/local/etc": path, "^stat -c '%Y %Z %n'": f"{time} {time} {path}"}
    played = replay("file-edited", outputs)
    assert (path in repr(played.diagnosis)) is is_lead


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
    assert "update of libshop" not in repr(ask(replace(FOUND, is_weak=True)).diagnosis)
