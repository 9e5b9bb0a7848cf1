"""``nanny-ops ask`` and ``nanny-ops chat`` against a control plane."""

import json

import httpx
import pytest
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.main import app
from tests.integration.control.conftest import Server
from tests.support.conversation import CHANGE, GREETING, QUESTION, token_of


@pytest.fixture(autouse=True)
def signed_in(plane: Server, asker: httpx.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NANNY_URL", plane.url)
    monkeypatch.setenv("NANNY_TOKEN", token_of(asker))


def run(*words: str, typed: str | bytes = "", code: int = 0) -> Result:
    result = CliRunner().invoke(app, words, input=typed)
    assert result.exit_code == code, (result.output, result.exception)
    return result


def test_a_conversation_is_continued_listed_shown_and_archived() -> None:
    assert "no conversation yet" in str(run("ask", "-c", "x", code=1).exception)
    assert "web1" in run("ask", *QUESTION.split()).stdout
    short = json.loads(run("ask", "-c", "--json", "-", typed="Hello\r\n".encode("utf-8-sig")).stdout)["thread_id"][:15]
    assert short in run("chat", "list").stdout
    assert [line for line in run("chat", "show", short).stdout.splitlines() if line.startswith("> ")] == [
        f"> {QUESTION}",
        "> Hello",
    ]
    title = next(row["title"] for row in json.loads(run("chat", "list", "--json").stdout) if short in row["id"])
    assert "> Hello" in run("chat", "show", title).stdout
    run("chat", "archive", short)
    assert "archived" in run("chat", "--thread", short, typed="Hello\n", code=1).stderr


def test_the_commands_for_orders_take_runs() -> None:
    run_id = json.loads(run("ask", "--json", GREETING).stdout)["run_id"]
    for words in (["history"], ["show", run_id], ["watch", run_id]):
        assert "thread-" in run("task", *words, "--wide").output


def test_ask_leaves_the_approval_to_its_own_command(asker: httpx.Client) -> None:
    run_id = run("ask", CHANGE, typed="yes\n").stderr.split()[-1]
    assert "web1" in run("chat", "approve", run_id, typed="n\n", code=1).stderr
    assert "choose from" in str(run("chat", "deny", run_id, "Z9", code=1).exception)
    [outcome] = json.loads(run("chat", "approve", run_id, "--yes", "--json").stdout)["outcomes"]
    assert asker.post(f"/api/orders/{outcome['ids'][0]}/cancel").json()["kind"] == "reboot"


def test_only_the_reply_right_after_a_plan_approves_or_denies_it(asker: httpx.Client) -> None:
    run("chat", typed="\n".join([GREETING, "/new", CHANGE, "no", CHANGE, GREETING, "yes", CHANGE, "yes", "/quit", "x"]))
    thread, _ = asker.get("/api/threads").json()
    messages = asker.get(f"/api/threads/{thread['id']}/messages").json()["messages"]
    denied, done = (outcome for message in messages for outcome in message["metadata"].get("outcomes", []))
    assert (denied["status"], done["status"]) == ("denied", "done")
    asker.post(f"/api/orders/{done['ids'][0]}/cancel").raise_for_status()
