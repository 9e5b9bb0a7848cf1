"""Stored schedules that install gain the snapshot and the health check, and keep their owners' choices."""

from dataclasses import asdict
from importlib import import_module
from typing import Any

import pytest
from alembic import command
from sqlalchemy import update

from nanny_ops.control.db import schema
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.schedules.store import schedule_store
from tests.unit.control.schedules.site import ScheduledFleet, schedule_request

CANARY = [{"canary": True}]
WATCHED = {"mode": "apply", "restart_services": True, "probes": [{"kind": "services"}]}
CHECKED = {"mode": "apply", "protect": "require-backup", "probes": [{"kind": "tcp", "port": 80}]}


def migrated(night: ScheduledFleet, request: dict[str, Any]) -> schedule_store.Schedule:
    night.add()
    key, database = night.show().id, night.database
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0065")
        connection.execute(update(schedules).values(request=request))
    schema.upgrade(database)
    return database.write_now(lambda tx: schedule_store.get(tx, key))


@pytest.mark.parametrize(
    ("terms", "halt_on", "protect", "probes"),
    [
        ({"reboot": "always"}, "outcome", "prefer-snapshot", ["services"]),
        ({"rings": CANARY}, "outcome", "prefer-snapshot", ["services"]),
        ({"offline": True}, "outcome", "prefer-snapshot", ["services"]),
        ({"policy": CHECKED}, "verdict", "require-backup", ["tcp", "services"]),
        ({"maintenance": {}}, "verdict", "none", ["services"]),
        ({"maintenance": {"remove_snapshots": True}}, "verdict", "none", []),
        ({"rings": CANARY}, "verdict", "none", []),
        ({"rings": [{"percent": 50}], "versions": "tested"}, "verdict", "none", []),
        ({"offline": True, "policy": WATCHED}, "outcome", "none", ["services"]),
        ({"policy": {"mode": "dry-run"}}, "outcome", "none", []),
    ],
)
def test_a_schedule_gains_what_its_owner_has_not_switched_off(
    night: ScheduledFleet, terms: dict[str, Any], halt_on: str, protect: str, probes: list[str]
) -> None:
    before = asdict(schedule_request(**terms))
    stored = migrated(night, before | {"halt_on": halt_on})
    after = stored.definition
    assert (after.policy.protect, [probe.kind for probe in after.policy.probes]) == (protect, probes)
    assert asdict(after) | {"policy": None} == before | {"policy": None}
    changed = {name for name, value in asdict(after.policy).items() if value != before["policy"][name]}
    assert changed <= {"protect", "backup_storage", "probes", "optional_safeguards"}
    assert after.policy.optional_safeguards is (probes == ["services"] and bool(changed))
    assert ("upgrade" in str(schedule_view.with_gains(stored, night.show()).warnings)) is bool(changed)


@pytest.mark.parametrize(
    ("terms", "auto_downgrade", "saves", "warns"),
    [
        ({"rings": CANARY}, False, False, "--save-packages"),
        ({"rings": CANARY}, True, True, ""),
        ({"rings": CANARY, "policy": WATCHED | {"rollback": "never"}}, False, True, ""),
        ({"maintenance": {"remove_snapshots": True}}, False, True, ""),
        ({}, False, True, "automatic downgrades to this schedule"),
    ],
)
def test_a_schedule_without_automatic_downgrades_keeps_that_choice_or_says_that_it_has_gained_them(
    night: ScheduledFleet, terms: dict[str, Any], auto_downgrade: bool, saves: bool, warns: str
) -> None:
    before = asdict(schedule_request(**terms)) | {"halt_on": "verdict"}
    before["policy"] |= {"auto_downgrade": auto_downgrade, "save_packages": True}
    stored = migrated(night, before)
    assert stored.definition.policy.save_packages is saves
    said = [one for one in schedule_view.with_gains(stored, night.show()).warnings or () if "downgrade" in one]
    assert [warns in one for one in said] == [True] * bool(warns)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("terms", "gains"),
    [
        ({"rings": [{}, *CANARY]}, ""),
        ({"rings": CANARY, "halt_on": "outcome"}, "protect backup_storage probes"),
        ({"rings": [{}]}, "protect backup_storage probes"),
        ({"versions": "tested"}, ""),
        ({"policy": CHECKED}, "probes"),
        ({"policy": {"mode": "dry-run"}}, ""),
        ({"policy": {"mode": "apply", "probes": [{"kind": "tcp"}, {"kind": "services"}]}}, "protect backup_storage"),
        ({"policy": CHECKED | {"probes": [{"kind": "tcp"}] * 63}}, "probes"),
        ({"policy": CHECKED | {"probes": [{"kind": "tcp"}] * 64}}, ""),
        ({"maintenance": {}}, "probes"),
        ({"maintenance": {"remove_snapshots": True}}, ""),
        ({"offline": True, "policy": WATCHED}, ""),
        ({"offline": True, "policy": WATCHED | {"restart_services": False}}, "protect backup_storage"),
        ({"offline": True, "policy": WATCHED | {"probes": []}}, "protect backup_storage probes"),
    ],
)
def test_only_a_schedule_that_never_had_the_defaults_gains_what_it_lacks(terms: dict[str, Any], gains: str) -> None:
    revision = import_module("nanny_ops.control.db.migrations.versions.0066_safeguards_of_schedules")
    request = {"policy": {"mode": "apply"}, "halt_on": "verdict"} | terms
    assert ([] if revision._had_defaults(request) else list(revision._gains(request))) == gains.split()
