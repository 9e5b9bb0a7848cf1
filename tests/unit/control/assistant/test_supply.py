from datetime import datetime

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.assistant import supply
from nanny_ops.control.db.database import Database
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.supply import SupplyRequest

PERSON, PRICE = Person("user", "", "", False, {DEFAULT: "operator"}), {"hourly_rate": 1, "currency": "EUR"}


def test_sizes_are_read_in_binary_units() -> None:
    assert list(map(supply.gibibytes, ["80GB", "512 MiB", "2t", 1.5, "lots", None, -1])) == [
        80,
        0.5,
        2048,
        1.5,
        None,
        None,
        None,
    ]


def test_a_catalog_has_a_limit_and_ids_are_not_reused(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    def add(name: str) -> int:
        return database.write_now(
            lambda tx: supply.add(tx, PERSON, SupplyRequest(name=name, type="node", pricing=PRICE), now)
        ).id

    monkeypatch.setattr(supply, "MAX_OPTIONS", 1)
    first = add("a")
    with pytest.raises(Conflict):
        add("b")
    database.write_now(lambda tx: supply.remove(tx, PERSON, first, now))
    assert add("b") > first
    with pytest.raises(NotFound):
        database.read_now(lambda tx: supply.visible(tx, PERSON, 10**30))
