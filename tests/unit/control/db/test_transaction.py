"""Rows of many orders are written together, and what only reads asks for nothing twice."""

from typing import Any

import pytest
from sqlalchemy import JSON, Boolean, Column, Integer, MetaData, String, Table, bindparam, func, insert, select

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import revoked_tokens
from nanny_ops.protocol.text.clock import EPOCH

ADD = insert(revoked_tokens).values(jti=bindparam("jti"), expires_at=EPOCH)


def count(tx: Tx) -> int:
    return tx.connection.execute(select(func.count()).select_from(revoked_tokens)).scalar_one()


def test_rows_are_held_back_and_the_last_step_runs_once(database: Database) -> None:
    steps: list[int] = []

    def write(tx: Tx) -> None:
        with tx.together():
            for number in range(3):
                tx.execute(ADD, {"jti": f"token-{number}"})
                tx.finish("head", lambda number=number: steps.append(number))  # type: ignore[misc]
            assert (count(tx), steps) == (0, [])
        assert (count(tx), steps) == (3, [2])
        tx.execute(ADD, {"jti": "alone"})
        assert count(tx) == 4

    database.write_now(write)


def test_rows_of_a_step_that_failed_are_not_written(database: Database) -> None:
    def fail(tx: Tx) -> None:
        with tx.together():
            tx.execute(ADD, {"jti": "token"})
            raise KeyError

    def write(tx: Tx) -> None:
        with pytest.raises(KeyError):
            fail(tx)
        assert count(tx) == 0

    database.write_now(write)


def test_lookups_are_cached_only_in_read_transactions(database: Database) -> None:
    def looks(tx: Tx) -> int:
        found: list[int] = []
        for _ in range(2):
            tx.found(("key",), lambda: found.append(1))
        return len(found)

    assert (database.read_now(looks), database.write_now(looks)) == (1, 2)


def test_only_missing_keys_are_read_and_only_where_nothing_is_written(database: Database) -> None:
    def reads(tx: Tx) -> list[list[tuple[int]]]:
        calls: list[list[tuple[int]]] = []

        def find(keys: list[tuple[int]]) -> dict[tuple[int], str]:
            calls.append(keys)
            return {(1,): "one", (3,): "three"}

        assert tx.found_all("number", [(1,), (2,)], find) == {(1,): "one"}
        assert tx.found_all("number", [(1,), (2,), (3,)], find) == {(1,): "one", (3,): "three"}
        return calls

    assert database.read_now(reads) == [[(1,), (2,)], [(3,)]]
    assert database.write_now(reads) == [[(1,), (2,)], [(1,), (2,), (3,)]]


def test_the_cache_outlives_a_block_only_where_nothing_is_written(database: Database) -> None:
    def cached(tx: Tx) -> list[str | None]:
        with tx.together():
            tx.read_ahead({("inside",): "kept"})
        tx.read_ahead({("outside",): "kept"})
        return [tx.cached(("inside",)), tx.cached(("outside",))]

    assert (database.read_now(cached), database.write_now(cached)) == (["kept", "kept"], [None, None])


@pytest.mark.parametrize("default", [None, "given"])
def test_many_rows_are_stored_as_single_ones_are(database: Database, default: str | None) -> None:
    columns = Column("number", Integer), Column("flag", Boolean), Column("body", JSON)
    table = Table("many", MetaData(), *columns, Column("word", String(8), default=default))
    add = insert(table)

    def write(tx: Tx) -> list[tuple[Any, ...]]:
        table.create(tx.connection)
        with tx.together():
            for number in range(100):
                tx.execute(add, {"body": {"a": [number]} if number else None, "number": number, "flag": number > 1})
        found = [tuple(row) for row in tx.connection.execute(select(table).order_by(table.c.number))]
        table.drop(tx.connection)
        return found

    expected = [(number, number > 1, {"a": [number]} if number else None, default) for number in range(100)]
    assert database.write_now(write) == expected
