"""Commands that stand for fixed scripts."""

from nanny_ops.diagnosis.catalogue import parse
from nanny_ops.diagnosis.catalogue.builtin import expand
from tests.support.steps import NODE


def test_a_database_name_is_an_argument_and_the_session_is_read_only() -> None:
    *call, database = expand(["sql", "postgres", "sessions", "shop"])
    assert database == "shop"
    assert "shop" not in str(call)
    assert "default_transaction_read_only=on" in str(call)


def test_older_agents_query_a_name_server_with_dig() -> None:
    assert parse("dns ::1 example.com A", NODE).to_shell() == "dig +time=2 +tries=1 @::1 example.com A"
