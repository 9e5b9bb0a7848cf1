"""Each field that a request has gained is in ``newer_fields.ADDED``, for older clients and control planes."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from ansible_collections.nanny.ops.plugins.module_utils.rollout import RING, SELECTION
from ansible_collections.nanny.ops.plugins.modules.schedule import MAINTENANCE, SPEC

import nanny_ops
from nanny_ops.control.http import user_agent
from nanny_ops.protocol.logic import careful, newer_fields
from nanny_ops.protocol.option import Release
from tests.support import request_fields

#: No client has a default for these: another way to give a time, a URL or a guest, a rollback, a second factor.
ONLY_IF_GIVEN = {"time", "time_zone", "duration_seconds", "blackouts", "careful", "snapshot", "code", "mail", "guest"}


class Gained(NamedTuple):
    method: str
    route: str
    path: list[str]
    since: Release
    default: Any


def gained() -> Iterator[Gained]:
    """Yield each field that the first release of its route did not have."""
    this_release = request_fields.release_of(nanny_ops.__version__)
    for route, fields in request_fields.today().items():
        known = request_fields.released().get(route, {})
        first = min(known.values(), default=this_release)
        for path, schema in fields.items():
            since = known.get(path, this_release)
            if path in newer_fields.ALWAYS_SENT.get(route.split()[1], ()):
                continue
            if since > first and path.partition(".")[0] not in ONLY_IF_GIVEN:
                default = [] if schema.get("type") == "array" else schema.get("default")
                method, address = route.split()
                yield Gained(method, address, path.split("."), since, default)


def nested(path: list[str], values: dict[str, Any]) -> dict[str, Any]:
    """Return a request with values in the record at a path."""
    for name in reversed(path):
        values = {name: [values] if name == "rings" else values}
    return values


def test_each_gained_field_is_listed_with_its_release_and_default() -> None:
    for field in gained():
        assert (field.path[-1], field.default) in newer_fields.ADDED[field.since].items(), field


def test_a_listed_name_has_one_default_in_all_requests_that_lose_it() -> None:
    for route in newer_fields.PATHS:
        for path, schema in request_fields.today()[f"POST {route}"].items():
            name = path.rpartition(".")[2]
            if (
                name in newer_fields.DEFAULTS.keys() - newer_fields.ALWAYS_SENT.get(route, set())
                and "default" in schema
            ):
                assert schema["default"] == newer_fields.DEFAULTS[name], (route, path)


def test_a_gained_field_is_sent_only_if_it_is_set() -> None:
    careful_fields = careful.POLICY | careful.ROLLOUT | careful.SCHEDULE | careful.SCHEDULE_POLICY | careful.MAINTENANCE
    fields = [field for field in gained() if field.method == "POST"]
    assert {field.route for field in fields} == newer_fields.PATHS
    for field in fields:
        *parents, name = field.path
        plain, chosen = nested(parents, {name: field.default}), nested(parents, {name: "chosen"})
        is_choice = field.route == "/api/schedules" and name in careful_fields
        assert newer_fields.to_create(field.route, plain) == (plain if is_choice else nested(parents, {})), field
        assert newer_fields.to_create(field.route, chosen) == chosen, field


def test_a_default_replaces_a_stored_value_and_is_not_sent_otherwise() -> None:
    fields = [field for field in gained() if field.method == "PUT"]
    # Another route that replaces a record needs ``older_client.Sent`` once it gains a field.
    assert {field.route for field in fields} == {"/api/schedules/{schedule_id}"}
    for field in fields:
        *parents, name = field.path
        plain = nested(parents, {name: field.default})
        assert newer_fields.to_replace(plain, stored=plain) == nested(parents, {}), field
        assert newer_fields.to_replace(plain, stored=nested(parents, {name: "chosen"})) == plain, field


def test_the_collection_has_no_default_for_a_newer_field_and_names_a_release_that_knows_its_options() -> None:
    options = SPEC | MAINTENANCE | RING | SELECTION
    assert not [name for name in newer_fields.DEFAULTS if "default" in options.get(name, ())]
    unknown = newer_fields.added_after(max(user_agent.COLLECTIONS.values()))
    assert not unknown & options.keys(), "Raise the number in the collection's user agent."
