"""The symptoms that the verdict benchmark recorded on real containers name no unrelated update as their cause."""

import importlib
import json
import lzma

import msgspec
import pytest

from benchmarks._verdicts import recordings
from benchmarks._verdicts.scenario import TEMPLATE_SETS, load_all
from nanny_ops.diagnosis import failure_cause
from tests.support.tree import ROOT

SCENARIOS = {one.name: one for one in load_all() if one.set in TEMPLATE_SETS}
RECORDINGS = ROOT / "tests/recorded_checks"
NAMES = sorted(path.name.removesuffix(recordings.CHECKS_SUFFIX) for path in RECORDINGS.iterdir())
MIGRATION = importlib.import_module("nanny_ops.control.db.migrations.versions.0067_one_stored_shape")


def recorded(name: str) -> recordings.RecordedChecks:
    """Return a recording, converted like stored symptoms if its agent did not yet send ``how_ended``."""
    found = json.loads(lzma.decompress((RECORDINGS / f"{name}{recordings.CHECKS_SUFFIX}").read_bytes()))
    for day in found["checks"]:
        symptoms = day["check"]["regressions"]
        symptoms[:] = [MIGRATION._with_evidence({"symptom": symptom})["symptom"] for symptom in symptoms]
    return msgspec.convert(found, recordings.RecordedChecks)


def causes(name: str) -> set[tuple[str, str]]:
    found = (failure_cause.direct(symptom) for day in recorded(name).checks for symptom in day.check.regressions)
    return {(update.name, cause.evidence) for cause in found if cause for update in cause.updates}


@pytest.mark.parametrize("name", NAMES)
def test_each_event_has_a_recorded_check_and_each_night_a_recorded_watch(name: str) -> None:
    assert tuple(day.event for day in recorded(name).checks if day.event) == SCENARIOS[name].events
    assert (ROOT / "tests/recorded_watches" / f"{name}{recordings.SUFFIX}").is_file()


@pytest.mark.parametrize("name", NAMES)
def test_only_a_faulty_update_is_named_as_a_cause(name: str) -> None:
    assert {package for package, _ in causes(name)} <= set(recorded(name).guilty)


def test_a_real_crash_of_an_updated_server_is_direct_evidence() -> None:
    assert ("bind9", "crash") in causes("dns-forwarders")
