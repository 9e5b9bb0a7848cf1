"""The page that confirms a rollback offers the downgrade as a button."""

from fastapi.testclient import TestClient

from tests.unit.control.downgrades.conftest import node  # noqa: F401  a fixture
from tests.unit.control.downgrades.test_golden_messages import Debian, fail_later, web1  # noqa: F401


def test_the_downgrade_is_a_button_on_the_page_and_a_command_in_the_api(web1: Debian, console: TestClient) -> None:  # noqa: F811
    fail_later(web1, "openssl")
    path = f"snapshots/{web1.http.get('/api/snapshots').json()['items'][0]['id']}/rollback"
    button = '<a class="button small" href="/console/search?q=web1&amp;to=downgrade">Downgrade…</a>'
    assert f"without a rollback, choose {button}." in console.get(f"/console/{path}").text
    assert "without a rollback, run 'nanny-ops patch downgrade web1'." in web1.http.get(f"/api/{path}").text
