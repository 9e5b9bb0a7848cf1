"""A control plane that answers the agent's commands."""

import threading
from collections.abc import Iterator

import pytest

from tests.unit.cli.node.test_main import STATUS, Server


@pytest.fixture
def server() -> Iterator[Server]:
    made = Server()
    thread = threading.Thread(target=made.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    made.answers["/health"] = lambda _body: (200, {"status": "healthy"})
    made.answers["/api/agent/agent-1"] = lambda _body: (200, STATUS)
    yield made
    made.hang.set()
    made.shutdown()
    thread.join()
    made.server_close()
