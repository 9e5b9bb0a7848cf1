"""The start of the control plane stays cheap: it loads and builds nothing that a small installation does without."""

import json
import subprocess
import sys
from dataclasses import is_dataclass
from pathlib import Path
from typing import Any, get_args, get_type_hints

import pytest
from starlette.routing import Route, WebSocketRoute

from nanny_ops.control.app import create_app, open_database, prepare
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.rollout import Ring
from tests.support.processes import TIME_LIMIT
from tests.support.routers import ROUTES
from tests.support.tree import ROOT

#: Libraries that serve one feature each, and are loaded when it is used.
HEAVY = {
    "alembic",
    "ansible",
    "ansible_runner",
    "apprise",
    "authlib",
    "holidays",
    "icalendar",
    "markdown_it",
    "mcp",
    "psycopg",
    "recurring_ical_events",
    "segno",
    "univers",
}
#: The same for large parts of the product and of a library.
LATER = {"sqlalchemy.dialects.postgresql", "nanny_ops.diagnosis.probes", "nanny_ops.control.assistant.registry"}
#: Starts on a database that exists, and lists what is loaded and the validators that are not built yet.
PROGRAM = """
import gc, json, sys
from pydantic import TypeAdapter
from nanny_ops.control.app import create_app, prepare
from nanny_ops.control.settings import Settings

prepare(create_app(Settings(data_dir=sys.argv[1])).state.control.database)
adapters = [one for one in gc.get_objects() if type(one) is TypeAdapter]
waiting = [repr(one) for one in adapters if not one.pydantic_complete]
print(json.dumps({"modules": sorted(sys.modules), "waiting": waiting}))
"""


@pytest.mark.process
def test_a_start_leaves_heavy_libraries_and_large_answers_until_they_are_used(tmp_path: Path) -> None:
    database = open_database(Settings(data_dir=tmp_path))
    prepare(database)
    database.close()
    words = [sys.executable, "-c", PROGRAM, str(tmp_path)]
    started = json.loads(subprocess.run(words, cwd=ROOT, check=True, capture_output=True, timeout=TIME_LIMIT).stdout)
    libraries = {name.partition(".")[0] for name in started["modules"]}
    assert "sqlalchemy" in libraries
    assert libraries & HEAVY == set()
    assert LATER.isdisjoint(started["modules"])
    for record in ("[PatchOperation,", "[Rollout,", "[Schedule,", "[Listed[Rollout],"):
        assert any(record in adapter for adapter in started["waiting"]), record


def test_no_router_is_included_and_so_built_twice(tmp_path: Path) -> None:
    routes = create_app(Settings(data_dir=tmp_path)).routes
    assert [route for route in routes if not isinstance(route, Route | WebSocketRoute)] == []


def _collect_records(kind: Any, records: set[type]) -> None:
    parts = get_args(kind)
    if isinstance(kind, type) and is_dataclass(kind) and kind not in records:
        records.add(kind)
        parts = tuple(get_type_hints(kind).values())
    for part in parts:
        _collect_records(part, records)


def test_no_request_has_a_record_that_is_built_on_use() -> None:
    """With a configuration of its own, it would accept the unknown fields that its request refuses."""
    records: set[type] = set()
    for route in ROUTES:
        if route.body_field:
            _collect_records(route.body_field.field_info.annotation, records)
    assert Ring in records
    assert [record for record in records if getattr(record, "__pydantic_config__", None) == BUILT_ON_USE] == []
