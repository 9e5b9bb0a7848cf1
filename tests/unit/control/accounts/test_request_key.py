"""Idempotency-Keys: one person's, for one request."""

from dataclasses import dataclass, field

import pytest

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.errors import Conflict
from nanny_ops.protocol.patch import PatchRequest


@dataclass(frozen=True)
class Asked:
    name: str


def of(person_id: str, key: str, name: str = "x") -> request_key.RequestKey:
    return request_key.read(Person(person_id, "a@example.com", "a", False, {}), key, Asked(name))


def test_request_key_is_hashed_per_user() -> None:
    assert of("user-1", "k") == of("user-1", "k")
    assert of("user-1", "k").name != of("user-2", "k").name
    assert of("user-1", "k").name != "k"
    assert of("user-1", "").name is None


def test_another_request_with_the_same_key_is_refused() -> None:
    first = of("user-1", "k")
    of("user-1", "k").require_same(first.digest)
    with pytest.raises(Conflict, match="another request"):
        of("user-1", "k", "y").require_same(first.digest)


def test_request_keys_are_scoped_by_team() -> None:
    def key(team_id: str, scopes: list[str] | None, chosen: str = "") -> str | None:
        roles = {team_id: "operator"}
        who = Person("user-1", "a@example.com", "a", False, roles, scopes=scopes, chosen=chosen)
        return request_key.read(who, "k", Asked("x")).name

    assert key("team-1", ["patch"]) == key("team-1", None, "team-1") != key("team-2", ["patch"])
    assert key("team-1", None) == key("team-default", ["patch"]) == of("user-1", "k").name


def test_a_new_field_with_its_default_changes_no_digest() -> None:
    @dataclass(frozen=True)
    class Extended(Asked):
        tags: list[str] = field(default_factory=list)
        force: bool = True

    person = Person("user-1", "a@example.com", "a", False, {})
    assert request_key.read(person, "k", Extended("x")) == of("user-1", "k")
    assert request_key.read(person, "k", Extended("x", force=False)) != of("user-1", "k")


def test_an_added_field_counts_once_it_is_used() -> None:
    person, plain = Person("user-1", "a@example.com", "a", False, {}), PatchRequest(agent_id="a", mode="apply")
    other = PatchRequest(agent_id="a", mode="apply", restart_services=True)
    assert request_key.read(person, "k", plain).digest != request_key.read(person, "k", other).digest
