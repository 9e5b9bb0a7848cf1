"""The client that holds the exchanges, where no real server shows its limits."""

import ast
import json
import socket
import threading
from pathlib import Path

from nanny_ops.machine.procedure.health.asking import caller, client
from nanny_ops.machine.procedure.health.asking.client import Exchange, Step
from nanny_ops.machine.procedure.health.asking.protocols import PROTOCOLS
from nanny_ops.machine.targets.target import MAX_ARGUMENTS_OF_VM


def test_a_server_that_never_stops_talking_is_left() -> None:
    def talk() -> None:
        with server.accept()[0] as connection:
            connection.sendall(b"x" * 2 * client.MAX_REPLY)

    with socket.create_server(("127.0.0.1", 0)) as server:
        talker = threading.Thread(target=talk)
        talker.start()
        result = client.hold(Exchange("127.0.0.1", server.getsockname()[1], [Step("greets", "", "220")]))
        talker.join()
    assert result.steps == [("greets", "it refuses", "x" * client.MAX_SAID)]


def test_a_closed_port_fails_the_first_step() -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        result = client.hold(Exchange("127.0.0.1", unused.getsockname()[1], [Step("greets", "", "220")]))
    assert result.steps == [("greets", "the connection fails (connection refused)", "")]


def test_the_client_and_its_longest_exchanges_fit_into_one_call_of_a_virtual_machine() -> None:
    source = Path(client.__file__).read_text()
    ast.parse(source, feature_version=(3, 8))
    longest = max(len(json.dumps(Exchange("::1", 1, list(one.steps), one.goodbye))) for one in PROTOCOLS)
    assert len(source) + caller.PER_CALL * longest < MAX_ARGUMENTS_OF_VM


def test_a_server_name_that_is_none_fails_only_its_own_exchange() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        exchange = Exchange("127.0.0.1", server.getsockname()[1], [], is_tls=True, server_name="www..example.org")
        ((_step, problem, _said),) = client.hold(exchange).steps
    assert problem.startswith("the connection fails")
