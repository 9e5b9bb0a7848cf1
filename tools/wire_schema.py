"""The JSON schema of everything on the wire; ``./run snapshot-wire`` writes it beside this file."""

import json
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from nanny_ops import __version__
from nanny_ops.control.manual.pages.api_tables import CATALOGUE
from nanny_ops.protocol.agents.version import MIN_AGENT, MIN_AGENT_TEXT, release_of

FILE = Path(__file__).parents[1] / "tests" / "conventions" / "wire.schema.json"
#: The fields of tasks that an agent of ``MIN_AGENT`` knows. Only the release that is the minimum itself writes it.
MIN_AGENT_FILE = FILE.with_name("min_agent.json")
#: The records that tell an agent what to do.
TASK_RECORDS = (
    "AckAnswer",
    "DrainSpec",
    "InvestigationRecord",
    "OrderRecord",
    "PatchRecord",
    "PruneRecord",
    "RebootRecord",
)


def wire_schema() -> dict[str, Any]:
    """Return each record's schema by its name; defaults are part of it, descriptions are not."""
    return {record.__name__: _without_prose(TypeAdapter(record).json_schema()) for record in CATALOGUE}


def task_fields(schema: dict[str, Any]) -> list[str]:
    """Return the fields of the records of tasks and of their parts, as ``Record.field``."""
    records = {name: schema[name] for name in TASK_RECORDS}
    records |= {name: part for record in records.values() for name, part in record.get("$defs", {}).items()}
    return sorted(f"{name}.{field}" for name, record in records.items() for field in record.get("properties", ()))


def _without_prose(schema: Any) -> Any:
    """Drop docstrings and titles: a better sentence is no change of the wire."""
    if isinstance(schema, list):
        return [_without_prose(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    prose = {key for key in ("title", "description") if isinstance(schema.get(key), str)}
    return {key: _without_prose(value) for key, value in schema.items() if key not in prose}


def render() -> str:
    """Return the snapshot's text."""
    return json.dumps(wire_schema(), indent=1, sort_keys=True) + "\n"


if __name__ == "__main__":
    FILE.write_text(render())
    if release_of(__version__) == MIN_AGENT:
        known = {"min_agent": MIN_AGENT_TEXT, "fields": task_fields(wire_schema())}
        MIN_AGENT_FILE.write_text(json.dumps(known, indent=1) + "\n")
