"""The Python client's conversations."""

from collections.abc import Iterator

import httpx
import pytest

from nanny_ops.client import Client
from nanny_ops.client import thread as thread_calls
from nanny_ops.client.run import RunCalls
from nanny_ops.errors import RunFailed
from tests.integration.control.conftest import Server
from tests.support.conversation import CHANGE, QUESTION, holding, token_of


@pytest.fixture
def client(plane: Server, asker: httpx.Client) -> Iterator[Client]:
    with Client(plane.url, token_of(asker)) as opened:
        yield opened


def test_threads_are_read_across_pages(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thread_calls, "PAGE", 2)
    first, *_ = (client.create_thread(title, {"a": 1}) for title in "abcde")
    assert client.update_thread(first.id, "z") == client.thread(first.id)
    client.archive_thread(first.id)
    assert "".join(thread.title for thread in client.threads(archived=True)) == "edcbz"
    assert "".join(thread.title for thread in client.threads(3)) == "edc"


def test_an_answer_has_its_plan_and_stopping_denies_it(client: RunCalls) -> None:
    answer = client.ask(CHANGE)
    assert answer.pending_actions == client.run_status(answer.run_id).pending_actions != []
    assert client.stop_run(answer.run_id).pending_actions == []
    assert [outcome.status for outcome in client.run_state(answer.run_id).outcomes] == ["denied"]


def test_a_failed_run_raises(plane: Server, client: RunCalls) -> None:
    with holding(plane, "failure"), pytest.raises(RunFailed, match="The test has failed this step"):
        client.ask(QUESTION)
