"""Each route, module, playbook and source file that can start a patch is in the test of all entry points."""

import re
from collections.abc import Iterator
from typing import Any

from tests.e2e.test_entry_points import WAYS
from tests.support import openapi_document
from tests.support.tree import PACKAGE, ROOT

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
#: What that test cannot start, each with the reason.
OTHERS = {
    "POST /api/rollouts/plan": "changes nothing",
    "POST /api/maintenances": "patches only nodes, which have no snapshot",
    "control/investigations/action.py": "needs a diagnosed fault; tests/unit/control/investigations/test_action.py",
    "control/rollouts/action.py": "repeats the stored request of a rollout",
    "playbook site": "adds its schedules with the module schedule",
}
STARTS_ROLLOUT = re.compile(r"\brollout_kind\.create\(|\brollout_api\.create_rollout\(")


def fields_of(schema: Any, named: dict[str, Any], seen: set[str]) -> Iterator[str]:
    """Yield the names of all fields of a schema, at any depth."""
    if isinstance(schema, dict):
        yield from schema.get("properties", ())
        name = str(schema.get("$ref", "")).rpartition("/")[2]
        if name in named and name not in seen:
            seen.add(name)
            yield from fields_of(named[name], named, seen)
    for part in schema.values() if isinstance(schema, dict) else schema if isinstance(schema, list) else ():
        yield from fields_of(part, named, seen)


def routes() -> Iterator[str]:
    document = openapi_document.document()
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            fields = set(fields_of(operation.get("requestBody"), document["components"]["schemas"], set()))
            if {"mode", "protect"} <= fields:
                yield f"{method.upper()} {path}"


def in_collection() -> Iterator[str]:
    plugins = {path.stem: path.read_text() for path in COLLECTION.glob("plugins/modules/*.py")}
    modules = [name for name, text in plugins.items() if re.search(r"(?m)^ +- nanny\.ops\.(patch|rollout)$", text)]
    yield from (f"module {name}" for name in modules)
    for path in COLLECTION.glob("playbooks/*.yml"):
        text = path.read_text()
        text += "".join(one.read_text() for one in COLLECTION.glob("playbooks/tasks/*.yml") if one.name in text)
        if any(f"nanny.ops.{name}:" in text for name in modules):
            yield f"playbook {path.stem}"


def sources() -> Iterator[str]:
    for path in PACKAGE.rglob("*.py"):
        if STARTS_ROLLOUT.search(path.read_text()):
            yield str(path.relative_to(PACKAGE))


def test_each_way_to_install_is_in_the_test_of_all_entry_points() -> None:
    tested = {name for covered in WAYS.values() for name in covered}
    found = {*routes(), *in_collection(), *sources()}
    assert found == tested | OTHERS.keys(), "add the new way to tests/e2e/test_entry_points.py"
