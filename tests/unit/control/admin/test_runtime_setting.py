"""Settings that change at run time."""

import asyncio
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.admin import account, runtime_setting
from nanny_ops.control.admin.store import runtime_setting_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, ValidationFailed


def change(database: Database, now: datetime, **values: Any) -> None:
    database.write_now(lambda tx: runtime_setting.change(tx, account.local(tx), Settings(survey_hours=1), values, now))


def test_other_processes_follow_unless_their_configuration_has_the_setting(database: Database, now: datetime) -> None:
    other = Settings(snapshot_keep=3)
    for value, expected in ((2, 2), ("7", 7), (None, 4)):
        change(database, now, patch_node_limit=value, snapshot_keep=9)
        asyncio.run(runtime_setting.refresh(database, other))
        assert (other.patch_node_limit, other.snapshot_keep) == (expected, 3)


def test_one_refused_value_changes_nothing(database: Database, now: datetime) -> None:
    for wrong in (
        {"environment": "development"},
        {"snapshot_prune": "maybe"},
        {"output_retention_days": 10**6},
        {"survey_hours": 2},
    ):
        with pytest.raises((ValidationFailed, Conflict)):
            change(database, now, patch_node_limit=2, **wrong)
    assert database.read_now(runtime_setting_store.read) == {}
