"""The OpenAPI document is fit to write a client against: readable names, and an answer with a type for every route."""

import re
from collections import Counter
from typing import Any

import pytest
from fastapi.routing import APIRoute

from nanny_ops.cli.operator.support.short_id import LISTS
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.patching import safeguards
from nanny_ops.control.routes import ROUTERS
from tests.support import openapi_document

VERBS = re.compile(
    "acknowledge|append|cancel|create|delete|download|endorse|enroll|export|fail|find|get|ingest|list|login|logout|move"
    "|open|preview|refresh|release|remove|rename|renew|report|resume|retire|revoke|set|sign|stream|subscribe|update"
    "|approve|upload|validate|abort|add|change|clear|generate|halt|issue|pause|plan|replace|retry|run|search|send"
    "|skip|toggle|confirm|end|recover|mute|unmute|continue|roll|exclude|include|restore|mark|answer"
)


@pytest.fixture(scope="module")
def document() -> dict[str, Any]:
    """What ``/openapi.json`` answers."""
    return openapi_document.document()


@pytest.fixture(scope="module")
def operations(document: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Every operation by its method and address."""
    return {f"{method} {path}": one for path, held in document["paths"].items() for method, one in held.items()}


def test_operation_ids_are_unique_and_begin_with_a_verb(operations: dict[str, dict[str, Any]]) -> None:
    names = [one["operationId"] for one in operations.values()]
    assert len(names) > 100
    assert sorted(set(names)) == sorted(names)
    assert [name for name in names if not re.fullmatch(r"[a-z0-9]+(_[a-z0-9]+)*", name)] == []
    assert [name for name in names if not VERBS.fullmatch(name.partition("_")[0])] == []


def test_every_answer_has_a_type(document: dict[str, Any], operations: dict[str, dict[str, Any]]) -> None:
    untyped = [
        name
        for name, operation in operations.items()
        for status, answer in operation["responses"].items()
        if status < "300" and status != "204"
        for held in answer.get("content", {"no content": {}}).values()
        if not is_typed(held.get("schema", {}), document)
    ]
    assert untyped == []


def is_typed(schema: dict[str, Any], document: dict[str, Any]) -> bool:
    """Return whether a schema says more than that there is an object; a page must say of what."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        page = document["components"]["schemas"][name].get("properties", {})
        return not {"items", "total"} <= page.keys() or is_typed(page["items"]["items"], document)
    if "anyOf" in schema:
        return all(is_typed(one, document) for one in schema["anyOf"])
    if schema.get("type") == "array":
        return is_typed(schema["items"], document)
    return schema.get("type") == "string" or isinstance(schema.get("additionalProperties"), dict)


def test_schema_names_are_plain_camel_case(document: dict[str, Any]) -> None:
    names = document["components"]["schemas"]
    assert [name for name in names if not re.fullmatch(r"[A-Z][A-Za-z]+", name)] == []


def test_records_and_the_choices_of_their_fields_have_unique_titles(document: dict[str, Any]) -> None:
    """A generator names its classes by them, and drops each answer that contains a second class of one name."""
    titles: Counter[str] = Counter()
    for schema in document["components"]["schemas"].values():
        titles[schema["title"]] += 1
        for name, field in schema.get("properties", {}).items():
            if "enum" in field:
                titles[schema["title"] + field.get("title", name).replace(" ", "")] += 1
    assert [title for title, count in titles.items() if count > 1] == []


def test_a_safeguard_shows_its_true_default_where_no_generated_client_sends_it(document: dict[str, Any]) -> None:
    """A value that is sent counts as the user's choice, and NannyAgent or an offline schedule would refuse it."""
    schemas, filled = document["components"]["schemas"], safeguards.rollout({"policy": {"mode": "apply"}})
    usual = {name: value for name, value in (filled | filled["policy"]).items() if name not in {"policy", "mode"}}
    for request in ("ScheduleDefinition", "RolloutOrder", "PatchTermsInput", "PatchRequest", "NewPatch"):
        fields = schemas[request]["properties"]
        assert (names := fields.keys() & usual.keys()), request
        assert {name: fields[name]["x-default"] for name in names} == {name: usual[name] for name in names}
        assert [name for name in names if "default" in fields[name]] == [], request
    assert (usual["protect"], usual["rings"][0]["canary"]) == ("prefer-snapshot", True)


def test_a_generated_client_resets_no_field_of_a_schedule(document: dict[str, Any]) -> None:
    for request in ("ScheduleDefinition", "PatchTermsInput", "SelectInput"):
        schema = document["components"]["schemas"][request]
        assert [name for name, field in schema["properties"].items() if "default" in field] == [], request
        assert not schema.get("required"), request


def test_the_form_of_errors_is_documented_as_its_route_declares_it(operations: dict[str, dict[str, Any]]) -> None:
    declared = {
        f"{method.lower()} {route.path}"
        for router in ROUTERS
        for route in router.routes
        if isinstance(route, APIRoute) and FLAT.keys() <= route.responses.keys()
        for method in route.methods
    }
    forms = {name: form_of(operation["responses"]["503"]) for name, operation in operations.items()}
    assert {name for name, form in forms.items() if form == "FlatError"} == declared


def test_lists_find_ids_by_their_beginning(operations: dict[str, dict[str, Any]]) -> None:
    """A shortened id on the command line must not need the whole list."""
    lists = {place: operations[f"get /api/{place}"].get("parameters", []) for place in LISTS.values()}
    assert [place for place, given in lists.items() if "id" not in {one["name"] for one in given}] == []


def form_of(refusal: dict[str, Any]) -> str:
    """Return the schema that is named first: that of whoever the address is for."""
    schema = refusal["content"]["application/json"]["schema"]
    reference: str = (schema["anyOf"][0] if "anyOf" in schema else schema)["$ref"]
    return reference.rpartition("/")[2]
