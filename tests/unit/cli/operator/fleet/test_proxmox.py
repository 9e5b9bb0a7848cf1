"""What a reported thing is called, and how its release is written."""

import pytest

from nanny_ops.cli.operator.support.name_lookup import GUEST_NAMES, pick
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.text.units import release

KNOWN = [{"id": "guest-1", "name": "web"}, {"id": "guest-2", "name": "web"}]


def test_release_extracts_the_version_number() -> None:
    told = [release(text) for text in ("pve-manager/8.4.21/2606ac850d46da29", "9.0", None)]
    assert told == ["8.4.21", "9.0", ""]


def test_ambiguous_or_unknown_name_suggests_the_list_command() -> None:
    assert pick(KNOWN, "guest-2", ("id", "name"), "guest") == KNOWN[1]
    with pytest.raises(Conflict, match="guest list --json"):
        pick(KNOWN, "web", ("id", "name"), "guest")
    with pytest.raises(NotFound, match="'nanny-ops guest list' shows all"):
        pick(KNOWN, "db", ("id", "name"), "guest")


def test_the_beginning_of_an_id_is_enough() -> None:
    ids = ("guest-2229c96b-e613-4150-9ad4-cf53c7303385", "guest-1f7c7703-0501-4c78-a710-360eaf0a0710")
    known = [{"id": key, "name": "web"} for key in ids]
    assert [pick(known, typed, ("id", "name"), "guest")["id"] for typed in ("guest-2", "1f7c")] == list(ids)
    with pytest.raises(Conflict, match=ids[1]):
        pick(known, "guest-", ("id", "name"), "guest")


def test_the_number_of_a_missing_guest_selects_no_guest_by_its_id() -> None:
    other = {"id": "guest-999a1c2e-0b7d-4c53-9a41-5d6e7f8a9b0c", "vmid": 101, "name": "web"}
    with pytest.raises(NotFound, match="There is no guest '999'"):
        pick([other], "999", GUEST_NAMES, "guest")
    assert [pick([other], typed, GUEST_NAMES, "guest") for typed in ("101", "999a", "guest-999")] == [other] * 3
