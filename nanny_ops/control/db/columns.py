"""Column types and helpers for table declarations."""

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any

from sqlalchemy import (
    JSON,
    BigInteger,
    Column,
    ColumnElement,
    Dialect,
    ForeignKey,
    Index,
    Integer,
    MetaData,
    String,
    Table,
    TypeDecorator,
    case,
    literal_column,
    text,
    type_coerce,
)
from sqlalchemy.dialects import sqlite
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.functions import FunctionElement

from nanny_ops.protocol.text.clock import from_micros, micros

if TYPE_CHECKING:
    from sqlalchemy.dialects import postgresql

#: SQLite auto-increments only a column of exactly the type INTEGER.
Sequence = BigInteger().with_variant(Integer, "sqlite")
Id = String(64)

metadata = MetaData(
    naming_convention={
        "ix": "ix_%(table_name)s_%(column_0_N_name)s",
        "uq": "uq_%(table_name)s_%(column_0_N_name)s",
        "fk": "fk_%(table_name)s_%(column_0_N_name)s",
        "pk": "pk_%(table_name)s",
    }
)


class Instant(TypeDecorator[datetime]):
    """A time with its zone, stored as microseconds since 1970 and read in UTC.

    A value gets this type from the column that it is compared with or stored in. As an argument of an SQL function it
    needs ``literal(value, Instant)``.
    """

    impl = BigInteger
    cache_ok = True

    def process_bind_param(self, value: datetime | None, _dialect: Dialect) -> int | None:
        """Write a time as a number."""
        return None if value is None else micros(value)

    def result_processor(self, _dialect: Dialect, _coltype: Any) -> Callable[[Any], datetime | None]:
        """Return :meth:`read` itself; ``process_result_value`` would take another call for each value."""
        return self.read

    @staticmethod
    def read(value: int | None) -> datetime | None:
        """Read a number as a time."""
        return None if value is None else from_micros(value)


class OptionalId(TypeDecorator[str]):
    """An id that may be empty, which is stored as NULL so that the column can be a foreign key."""

    impl = Id
    cache_ok = True

    def process_bind_param(self, value: str | None, _dialect: Dialect) -> str | None:
        """Write an empty id as NULL."""
        return value or None

    def process_result_value(self, value: str | None, _dialect: Dialect) -> str:
        """Read NULL as an empty id."""
        return value or ""


class JsonText(FunctionElement[str]):
    """The string under a key of a JSON column, in the form that the condition of a partial index can match.

    ``column[key]`` passes the key as a parameter, so the database would not choose such an index.
    """

    type = String()
    inherit_cache = True

    def __init__(self, column: ColumnElement[Any], key: str) -> None:
        """Take a key that is a constant of the code."""
        super().__init__(column, literal_column(key))


@compiles(JsonText)
def _json_text(element: JsonText, compiler: SQLCompiler, **options: Any) -> str:
    column, key = (compiler.process(part, **options) for part in element.clauses)
    return f"json_extract({column}, '$.{key}')" if compiler.dialect.name == "sqlite" else f"({column} ->> '{key}')"


class JsonValues(FunctionElement[list[Any]]):
    """The values under two or more keys of a JSON column, as a list; SQLite finds them in one pass over the text."""

    type = JSON()
    inherit_cache = True

    def __init__(self, column: ColumnElement[Any], first: str, second: str, *more: str) -> None:
        """Take keys that are constants of the code."""
        super().__init__(column, *map(literal_column, (first, second, *more)))


@compiles(JsonValues)
def _json_values(element: JsonValues, compiler: SQLCompiler, **options: Any) -> str:
    column, *keys = (compiler.process(part, **options) for part in element.clauses)
    if compiler.dialect.name == "sqlite":
        return "json_extract({}, {})".format(column, ", ".join(f"'$.{key}'" for key in keys))
    return "json_build_array({})".format(", ".join(f"{column} -> '{key}'" for key in keys))


def team() -> "Column[str]":
    """Return the column with the team of a row."""
    return Column("team_id", Id, ForeignKey("teams.id"), nullable=False)


def instants(*names: str) -> "list[Column[datetime]]":
    """Return nullable timestamp columns."""
    return [Column(name, Instant) for name in names]


def as_number(time: ColumnElement[Any]) -> ColumnElement[int]:
    """Return the microseconds of a timestamp column, to calculate with them in SQL."""
    return type_coerce(time, BigInteger)


def unindexed(condition: ColumnElement[bool]) -> ColumnElement[bool]:
    """Return a condition for which the database takes no index, so that a narrower condition leads the search.

    SQLite has no statistics here, and may take the index of a team, which has that team's whole history.
    """
    return case((condition, 1)) == 1


def pack_times(values: Mapping[str, Any]) -> dict[str, Any]:
    """Replace the times among values that go into a JSON column by microseconds since 1970."""
    return {name: micros(value) if isinstance(value, datetime) else value for name, value in values.items()}


def unpack_times(values: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Undo :func:`pack_times` for the values with these names."""
    return {**values, **{name: from_micros(values[name]) for name in names if values.get(name) is not None}}


def partial_index(name: str, *columns: str, where: str) -> Index:
    """Return an index of the rows that match a condition; a query must repeat the condition literally.

    Migrations create it on both databases.
    """
    return Index(name, *columns, sqlite_where=text(where))


def upsert(table: Table, dialect: str) -> "sqlite.Insert | postgresql.Insert":
    """Return an INSERT with the ON CONFLICT clauses of a dialect, which are the same for both."""
    if dialect == "sqlite":
        return sqlite.insert(table)
    from sqlalchemy.dialects import postgresql  # takes 2 MB, which an installation with SQLite does without

    return postgresql.insert(table)
