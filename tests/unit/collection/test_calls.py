"""What the collection asks is what the control plane offers: each address, each name that is sent or read."""

import ast
import re
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.calls import CALLS, Call

from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.readiness import Check, ReadinessReport, ReadinessRequest
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.rollout import PlannedTarget
from tests.support import openapi_document
from tests.support.tree import ROOT

PLUGINS = ROOT / "ansible" / "collections" / "ansible_collections" / "nanny" / "ops" / "plugins"
#: What may be sent and is not offered, with the reason.
NOT_OFFERED = {
    # lxc_id is the guide's name for what vmid says of both kinds; the control plane sets optional_safeguards.
    "place patch": {"lxc_id", "optional_safeguards"},
    "place reboot": {"lxc_id"},
    # A task with blackouts names a window, whose module compares calendars. It resets a field by naming its default.
    "add schedule": {"blackouts", "reset"},
    "change schedule": {"blackouts", "reset"},
    # A play has its own ways to start a guest, to run steps around the task, to pause and to give up.
    # No person is there whose repair it could wait for.
    "place release upgrade": {"start_stopped", "hooks", "bake_seconds", "expires_at", "wait_for_repair_seconds"},
    "start rollout": {"by_hand", "accept_loss", "as_shown"},  # no person watches a play, or reviews its dry run
    "plan rollout": {"by_hand", "accept_loss", "as_shown"},
    "place downgrade": {"ask", "run_timeout"},  # no person answers the questions of a search in a play
    "plan downgrade": {"ask", "run_timeout"},
    "place order": {"expires_at"},
    "sign script": {"algorithm"},  # there is one
    "set password": {"current"},  # of one's own account alone, which no program changes
}
TEXT = {"patch stdout", "patch stderr"}


@pytest.fixture(scope="module")
def document() -> dict[str, Any]:
    """The control plane's description of itself."""
    return openapi_document.document()


def resolved(document: dict[str, Any], schema: dict[str, Any]) -> dict[str, Any]:
    """Follow references, and go from a list to its items."""
    while True:
        if "$ref" in schema:
            schema = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
        elif "anyOf" in schema:  # an optional body
            schema = schema["anyOf"][0]
        elif {"items", "total"} <= schema.get("properties", {}).keys():
            schema = schema["properties"]["items"]["items"]
        else:
            return schema


def _unnamed(path: str) -> str:
    """Return a path template without the names of its parameters, which do not travel."""
    return re.sub(r"{\w+}", "{}", path)


@pytest.mark.parametrize("name", sorted(CALLS))
def test_every_call_matches_the_openapi_document(document: dict[str, Any], name: str) -> None:
    call: Call = CALLS[name]
    paths = {_unnamed(path): operations for path, operations in document["paths"].items()}
    operation = paths[_unnamed(call.path)][call.method.lower()]
    known = {one["name"] for one in operation.get("parameters", []) if one["in"] == "query"}
    assert set(call.query) <= known
    sent = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
    taken = set(resolved(document, sent).get("properties", {}))
    if name == "investigate":  # the address takes turns as well, so its body is documented as any object
        taken = set(document["components"]["schemas"]["NewInvestigation"]["properties"]) - {"kind"}
    if name == "place order":  # its body depends on the kind, and the collection orders only readiness checks
        taken = {"kind", *(field.name for field in fields(ReadinessRequest))}
    taken -= {"guest"}  # the modules look a guest up themselves, within their option cluster
    what_to_do = "add it to plugins/module_utils/calls.py and to the module, or to NOT_OFFERED with the reason"
    assert set(call.sends) == taken - NOT_OFFERED.get(name, set()), what_to_do
    answer = next(answer for status, answer in operation["responses"].items() if status.startswith("2"))
    if name not in TEXT and "204" not in operation["responses"]:
        told = resolved(document, answer["content"]["application/json"]["schema"])["properties"]
        assert set(call.reads) <= set(told)


def test_module_choices_match_the_api_schema(document: dict[str, Any]) -> None:
    spec = _literal(PLUGINS / "module_utils" / "terms.py", "TERMS")
    order = document["paths"]["/api/patches"]["post"]["requestBody"]["content"]["application/json"]["schema"]
    offered = resolved(document, order)["properties"]
    for name, option in spec.items():
        chosen = offered.get(name, {}).get("enum")
        assert set(option.get("choices", [])) == set(chosen or []), name


def test_plugins_contain_no_hard_coded_api_paths() -> None:
    for file in PLUGINS.rglob("*.py"):
        if file.stem not in {"calls", "control_plane"}:
            assert '"/api/' not in file.read_text(), file


def test_fields_used_by_modules_are_declared_in_the_call_catalogue() -> None:
    known = {name for call in CALLS.values() for name in (*call.reads, *call.sends)}
    asking = [
        file for file in (PLUGINS / "modules").glob("*.py") if "module_utils.arguments import" in file.read_text()
    ]
    looked = {(file.name, name) for file in asking for name in _subscripts(file)}
    assert looked
    # These are inside the result of an order, whose form the document leaves open.
    nested = {("release_upgrade.py", field.name) for record in (ReadinessReport, Check) for field in fields(record)}
    nested |= {("rollout.py", field.name) for field in fields(ReportItem)}  # inside the summary of a report
    nested |= {("rollout.py", field.name) for field in fields(PlannedTarget)}  # inside the rings of a plan
    nested |= {("downgrade.py", field.name) for field in fields(RecentUpdate)}  # inside the list of a plan
    assert {use for use in looked - nested if use[1] not in known} == set()


def _subscripts(file: Path) -> Iterator[str]:
    """Yield what is looked up in things that are not options, bodies or results of the module itself."""
    for node in ast.walk(ast.parse(file.read_text())):
        if (
            isinstance(node, ast.Subscript)
            and isinstance(node.slice, ast.Constant)
            and isinstance(node.slice.value, str)
            and isinstance(node.value, ast.Name)
            and node.value.id not in {"options", "body", "result"}
        ):
            yield node.slice.value


def _literal(file: Path, name: str) -> dict[str, dict[str, Any]]:
    for node in ast.parse(file.read_text()).body:
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name) and node.targets[0].id == name:
            assert isinstance(node.value, ast.Dict)
            keys = [key.value for key in node.value.keys if isinstance(key, ast.Constant)]
            plain = [_without_names(value) for value in node.value.values]
            return dict(zip(map(str, keys), plain, strict=True))
    raise AssertionError(f"{file.name} has no {name}")


def _without_names(value: ast.expr) -> dict[str, Any]:
    assert isinstance(value, ast.Dict)
    pairs = zip(value.keys, value.values, strict=True)
    return {ast.literal_eval(key): ast.literal_eval(one) for key, one in pairs if key and not isinstance(one, ast.Name)}
