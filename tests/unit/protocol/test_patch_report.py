"""Reports as they travel: everything has a default, every list and text a bound."""

from dataclasses import asdict, is_dataclass
from typing import get_args, get_origin, get_type_hints

import msgspec
import pytest
from pydantic import TypeAdapter, ValidationError

from nanny_ops.protocol.patch_report import LockHolder, PatchReport, Protection, RemainingPackage, Step, restored

EDGE = TypeAdapter(PatchReport)


def test_an_empty_report_says_that_nothing_is_known() -> None:
    report = EDGE.validate_python({})
    assert (report.reboot_required, report.lock, report.rolled_back, report.left_in) == (None, None, None, "")


def test_patch_report_round_trips_and_ignores_unknown_fields() -> None:
    report = PatchReport(
        left=[RemainingPackage(name="a", why="held")],
        lock=LockHolder(pid=4, name="apt-get"),
        protection=Protection(kind="snapshot", name="nanny-1"),
        steps=[Step(name="script", outcome="failed", duration_ms=5)],
    )
    assert EDGE.validate_json(msgspec.json.encode(report)) == report
    assert restored({**asdict(report), "from_a_later_release": 1}) == report


def filled(kind):
    """Return a value of a type with one of each record that it can contain, and None for all else."""
    if is_dataclass(kind):
        return kind(**{name: filled(hint) for name, hint in get_type_hints(kind).items()})
    records = [value for value in map(filled, get_args(kind)) if value]
    if get_origin(kind) is list:
        return records
    return records[0] if records else None


def test_each_record_within_a_report_is_restored_as_a_record() -> None:
    report = filled(PatchReport)
    assert report.release_upgrade.readiness.trials
    assert restored(asdict(report)) == report


@pytest.mark.parametrize("wrong", [{"left": [{"name": "x" * 256}]}, {"found": "asleep"}, {"lock": {"pid": -1}}])
def test_patch_report_rejects_out_of_range_values(wrong: dict[str, object]) -> None:
    with pytest.raises(ValidationError):
        EDGE.validate_python(wrong)
