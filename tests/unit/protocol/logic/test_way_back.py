"""A finished patch is rolled back unattended only to an existing snapshot, and only if no other data suffers."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.protocol.logic import way_back
from nanny_ops.protocol.outside_state import OutsideState
from nanny_ops.protocol.patch_report import PatchReport, Protection

pytestmark = pytest.mark.safeguard
SNAPSHOT = Protection(kind="snapshot", name="nanny-1", ours=True, kept=True)


@pytest.mark.parametrize(
    ("fields", "is_allowed"),
    [
        ({}, True),
        ({"outside_state": OutsideState(files=["/srv/app.db"])}, True),
        ({"outside_state": OutsideState(changed=["/srv/app.db"])}, False),
        ({"outside_state": OutsideState(unknown=["/srv/app.db"])}, False),
        ({"outside_data": ["shop"]}, False),
        ({"served_storages": ["nas"]}, False),
        ({"protection": None}, False),
        ({"protection": replace(SNAPSHOT, kind="backup")}, False),
        ({"protection": replace(SNAPSHOT, kept=False)}, False),
    ],
)
def test_a_rollback_after_the_job_needs_the_snapshot_and_unchanged_outside_data(
    fields: dict[str, Any], is_allowed: bool
) -> None:
    report = PatchReport(**{"protection": SNAPSHOT} | fields)
    assert (way_back.Way.ROLLBACK in way_back.after(Plan(rollback="auto"), report)) is is_allowed
