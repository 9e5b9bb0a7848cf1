"""The supply catalog over HTTP and from the command line."""

import json

import httpx
import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.assistant.supply import app
from nanny_ops.client.supply import PATH
from tests.support.conversation import error_of, token_of

GPU = {
    "name": "H100",
    "type": "GPU",
    "specifications": {"memory": "80GB", "compute_capability": "9.0"},
    "pricing": {"hourly_rate": 4.5, "currency": "USD"},
}


@pytest.mark.rows("S-01", "S-02", "S-03")
def test_an_option_is_kept_as_sent_for_its_team(
    operator: httpx.Client, viewer: httpx.Client, stranger: httpx.Client, anonymous: httpx.Client
) -> None:
    added = operator.post(f"{PATH}/", json=GPU)
    option, path = added.json(), added.headers["Location"]
    assert (added.status_code, json.dumps(option)) == (201, json.dumps({"id": int(option["id"]), **GPU}))
    assert viewer.get(path).json() == option
    assert option in viewer.get(f"{PATH}/").json()
    assert error_of(operator.post(PATH, json=GPU)) == (409, "DB_RECORD_EXISTS")
    refused = [anonymous.get(PATH), viewer.post(PATH, json=GPU), viewer.delete(path), stranger.get(path)]
    assert [answer.status_code for answer in refused] == [401, 403, 403, 404]
    assert (
        operator.put(path, json={**GPU, "type": "card"}).json()
        == operator.delete(path).json()
        == {**option, "type": "card"}
    )
    assert operator.get(path).status_code == 404


@pytest.mark.rows("S-02")
def test_invalid_options_are_400(operator: httpx.Client) -> None:
    changes = [{"name": name} for name in ("", " ", "\0", "\ud800", None)]
    changes += [
        {"pricing": {"hourly_rate": rate, "currency": "USD"}} for rate in (-1, "1", True, float("nan"), 10**400)
    ]
    changes += [{"pricing": {"hourly_rate": 1, "currency": "dollars"}}]
    changes += [{"specifications": {"a": value}} for value in ("\ud800", "x" * 9000, json.loads("[" * 50 + "]" * 50))]
    for change in changes:
        answer = operator.post(PATH, content=json.dumps(GPU | change), headers={"Content-Type": "application/json"})
        assert answer.status_code == 400, change


def test_the_command_line_adds_lists_and_removes(operator: httpx.Client) -> None:
    runner = CliRunner(env={"NANNY_URL": str(operator.base_url), "NANNY_TOKEN": token_of(operator)})
    assert "Give --hourly-rate" in str(runner.invoke(app, "add rack --type node --currency eur").exception)
    runner.invoke(app, "add rack --type node --currency eur --monthly-rate 90", catch_exceptions=False)
    assert "monthly_rate=90" in runner.invoke(app, "list").output
    assert runner.invoke(app, "remove rack").stdout == "Removed rack.\n"
