"""Idempotency-Keys: one person's, for one request."""

from dataclasses import dataclass

import pytest

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.errors import Conflict


@dataclass(frozen=True)
class Asked:
    name: str


def of(person_id: str, key: str, name: str = "x") -> request_key.RequestKey:
    return request_key.read(Person(person_id, "a@example.com", "a", False, {}), key, Asked(name))


def test_a_key_is_a_persons_own_and_is_not_kept_itself() -> None:
    assert of("user-1", "k") == of("user-1", "k")
    assert of("user-1", "k").name != of("user-2", "k").name
    assert of("user-1", "k").name != "k"
    assert of("user-1", "").name is None


def test_another_request_with_the_same_key_is_refused() -> None:
    first = of("user-1", "k")
    of("user-1", "k").require_same(first.digest)
    with pytest.raises(Conflict, match="another request"):
        of("user-1", "k", "y").require_same(first.digest)


def test_a_key_of_one_team_is_none_of_another() -> None:
    def key(team_id: str, scopes: list[str] | None, chosen: str = "") -> str | None:
        roles = {team_id: "operator"}
        who = Person("user-1", "a@example.com", "a", False, roles, scopes=scopes, chosen=chosen)
        return request_key.read(who, "k", Asked("x")).name

    assert key("team-1", ["patch"]) == key("team-1", None, "team-1") != key("team-2", ["patch"])
    assert key("team-1", None) == key("team-default", ["patch"]) == of("user-1", "k").name
