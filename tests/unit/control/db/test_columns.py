"""What declarations of tables are made of."""

from sqlalchemy import JSON, cast, literal, select

from nanny_ops.control.db.columns import JsonText, JsonValues, instants
from nanny_ops.control.db.database import Database


def test_keys_of_a_json_value_are_read_as_they_were_stored(database: Database) -> None:
    body = {"mode": "apply", "flag": True, "number": 1, "text": "1", "empty": None, "nested": {"id": ["é"]}}
    value = literal(body, JSON) if database.sqlite else cast(body, JSON)
    stored = select(value.label("body")).subquery().c.body
    query = select(JsonText(stored, "mode"), JsonText(stored, "absent"), JsonValues(stored, "absent", *body))
    mode, absent, values = database.read_now(lambda tx: tx.connection.execute(query).one())
    assert (mode, absent) == ("apply", None)
    assert repr(values) == repr([None, *body.values()])  # True equals 1


def test_instants_may_be_absent() -> None:
    assert [(column.name, column.nullable) for column in instants("from_at", "to_at")] == [
        ("from_at", True),
        ("to_at", True),
    ]
