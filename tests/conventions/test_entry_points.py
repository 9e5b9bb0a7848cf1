"""Each route, module, playbook and source file that can start a change is in a test of all entry points."""

import ast
import re
from collections.abc import Iterator
from typing import Any

from nanny_ops.control.orders import order_kind
from tests.e2e.test_entry_points import WAYS
from tests.support import openapi_document
from tests.support.tree import PACKAGE, ROOT
from tests.unit.control.gate import ways

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
#: What that test cannot start, each with the reason.
OTHERS = {
    "POST /api/rollouts/plan": "changes nothing",
    "POST /api/maintenances": "patches only nodes; tests/unit/control/gate/ways.py",
    "control/investigations/action.py": "needs a diagnosed fault; tests/unit/control/investigations/test_action.py",
    "control/rollouts/action.py": "repeats the stored request of a rollout",
    "playbook site": "adds its schedules with the module schedule",
}
STARTS_ROLLOUT = re.compile(r"\brollout_kind\.create\(|\brollout_api\.create_rollout\(")
#: The kinds of tasks that are not in tests/unit/control/gate/ways.py, by the reason.
OTHER_KINDS = {
    "tests/e2e/test_entry_points.py": "patch rollout",
    "it changes no host or guest": "generation investigation readiness run synthetic",
    "it interrupts no service": "unpin update",
    "it is a step of another kind": "drain",
    "its tasks are the admin's own, and only the pause applies": "playbook",
}
#: The functions that place a task and are not in that file, each with the reason.
OTHER_FUNCTIONS = {
    "describe/orders:remove_snapshots": "describes a removal without placing it",
    "modules/release_upgrade:_check": "places a readiness check",
}
#: A call that places a task, with the kind if the call names one.
PLACES = re.compile(
    r"""(?:order_service\.(?:place|draft)|place_order)\((?:[\w., ()]*'(?P<kind>\w+)')?
    | (?:maintenance|downgrade)_kind\.(?:start|place)\( | prune\.place\(
    | _api\.create_(?:maintenance|downgrade|prune)\(
    | client\.(?:place_reboot|place_downgrade|start_maintenance|roll_back|prune)\(
    | ["']place\ (?:order|reboot|downgrade)["']""",
    re.VERBOSE,
)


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


def placing_functions() -> Iterator[str]:
    others = " ".join(OTHER_KINDS.values()).split()
    for path in (*PACKAGE.glob("control/**/*.py"), *PACKAGE.glob("cli/**/*.py"), *COLLECTION.glob("plugins/**/*.py")):
        text = path.read_text()
        for part in ast.parse(text).body if PLACES.search(text) else ():
            if hasattr(part, "name") and any(call["kind"] not in others for call in PLACES.finditer(ast.unparse(part))):
                yield f"{path.parent.name}/{path.stem}:{part.name}"


def test_each_kind_of_task_is_in_a_test_of_all_entry_points() -> None:
    known = {way.kind for way in ways.WAYS}.union(" ".join(OTHER_KINDS.values()).split())
    assert set(order_kind.NAMES) == known, "add the new kind to tests/unit/control/gate/ways.py"


def test_each_way_to_start_another_change_is_in_the_test_of_all_entry_points() -> None:
    tested = {name for way in ways.WAYS for name in way.covers.split()}
    found = set(placing_functions())
    assert found == tested | OTHER_FUNCTIONS.keys(), "add the new way to tests/unit/control/gate/ways.py"


def test_each_way_to_install_is_in_the_test_of_all_entry_points() -> None:
    tested = {name for covered in WAYS.values() for name in covered}
    found = {*routes(), *in_collection(), *sources()}
    assert found == tested | OTHERS.keys(), "add the new way to tests/e2e/test_entry_points.py"
