"""The socket's loop: who may not ask is not listened to, nobody holds it up, and it ends when nobody asks."""

import contextlib
import itertools
import logging
import os
import socket
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import DiskFull, HelperAway, MachineError, SettingsError, VerbRefused
from nanny_ops.helper.server import AllowedUser, Peer, Server, find_allowed_user, inherited_listener, peer_of
from nanny_ops.machine.interface.frame import HEAD, VERB_CAP, read_reply, write_verb
from nanny_ops.machine.interface.verbs import GetJob, JobPhase, JobState
from tests.support.processes import TIME_LIMIT

ASK = write_verb(GetJob(job_id="a"))
STATE = JobState(job_id="a", phase=JobPhase.ABSENT)


class Queue:
    """A listener whose connections are there already; afterwards nobody comes, until ``more`` are put in."""

    def __init__(self, *connections: socket.socket) -> None:
        self.more = list(connections)

    def settimeout(self, _seconds: float) -> None:
        """No one waits here."""

    def accept(self) -> tuple[socket.socket, str]:
        if not self.more:
            time.sleep(0.001)
            raise TimeoutError
        return self.more.pop(0), ""


def make(*connections: socket.socket, do: Any = lambda _verb: STATE, uid: int = 1000, **more: Any) -> Server:
    given = {"idle": 0.01, "timeout": 20.0, "peer_of": lambda _connection: Peer(7, uid, uid), **more}
    return Server(Queue(*connections), do, lambda peer: peer.uid == 1000, **given)  # type: ignore[arg-type]


def heard(connection: socket.socket) -> bytes:
    """Return what came back, up to an end that may say that our own bytes were not all read."""
    found = b""
    with connection:
        connection.settimeout(TIME_LIMIT)
        with contextlib.suppress(ConnectionResetError):
            while piece := connection.recv(65536):
                found += piece
    return found


def ask(content: bytes, **more: Any) -> JobState:
    near, far = socket.socketpair()
    near.sendall(content)
    near.shutdown(socket.SHUT_WR)
    make(far, **more).serve()
    return read_reply(heard(near)[HEAD.size :])


def test_a_verb_is_answered() -> None:
    asked: list[Any] = []
    assert ask(ASK, do=lambda verb: asked.append(verb) or STATE) == STATE
    assert asked == [GetJob(job_id="a")]


def test_another_user_is_not_listened_to(caplog: pytest.LogCaptureFixture) -> None:
    near, far = socket.socketpair()
    near.sendall(ASK)
    make(far, uid=1001, do=lambda _verb: pytest.fail("was asked")).serve()
    assert heard(near) == b""
    assert "event=peer_refused pid=7 uid=1001" in caplog.text


@pytest.mark.parametrize(
    ("content", "word"),
    [
        (b"", "Request truncated"),
        (b"\0\0", "Request truncated"),
        (ASK[:-1], "Request truncated"),
        (HEAD.pack(VERB_CAP + 1), "too large"),
        (HEAD.pack(2**32 - 1) + b"x", "too large"),
        (b"GET / HTTP/1.1\r\n\r\n", "too large"),
        (HEAD.pack(3) + b"abc", "malformed"),
    ],
)
def test_server_rejects_and_logs_a_malformed_request(
    content: bytes, word: str, caplog: pytest.LogCaptureFixture
) -> None:
    with pytest.raises(VerbRefused, match=word):
        ask(content, do=lambda _verb: pytest.fail("was asked"))
    assert "event=verb_refused pid=7 uid=1000" in caplog.text


def test_newline_in_a_refusal_cannot_forge_a_log_line(caplog: pytest.LogCaptureFixture) -> None:
    def refuse(_verb: Any) -> JobState:
        raise VerbRefused("a\nevent=job_begun")

    with pytest.raises(VerbRefused):
        ask(ASK, do=refuse)
    assert all("\n" not in record.getMessage() for record in caplog.records)


@pytest.mark.parametrize("kind", [DiskFull, MachineError])
def test_verb_errors_reach_the_client_with_their_type(kind: type[MachineError]) -> None:
    def fail(_verb: Any) -> JobState:
        raise kind("So it is.")

    with pytest.raises(kind, match="So it is"):
        ask(ASK, do=fail)


def test_trickled_request_still_hits_the_timeout() -> None:
    near, far = socket.socketpair()
    ticks = iter(range(0, 1000, 3))
    with near:
        near.sendall(ASK)
        server = make(timeout=5.0, clock=lambda: float(next(ticks)))
        with far, pytest.raises(VerbRefused, match="Request truncated"):
            server._frame(_Drop(far))  # type: ignore[arg-type]


class _Drop:
    """A connection that gives one byte at a time."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection

    def settimeout(self, seconds: float) -> None:
        self._connection.settimeout(seconds)

    def recv(self, _size: int) -> bytes:
        return self._connection.recv(1)


def test_request_beyond_the_concurrency_limit_is_rejected(caplog: pytest.LogCaptureFixture) -> None:
    pairs = [socket.socketpair() for _ in range(3)]
    release = threading.Event()

    def hang(_verb: Any) -> JobState:
        release.wait(60)
        return STATE

    for near, _ in pairs:
        near.sendall(ASK)
    server = make(*(far for _, far in pairs), do=hang, room=2)
    thread = threading.Thread(target=server.serve)
    thread.start()
    assert heard(pairs[2][0]) == b""
    assert thread.is_alive(), "it waits for what is under way"
    release.set()
    for near, _ in pairs[:2]:
        assert read_reply(heard(near)[HEAD.size :]) == STATE
    thread.join(60)
    assert not thread.is_alive()
    assert "too many concurrent requests" in caplog.text


def test_client_disconnect_does_not_abort_the_verb(caplog: pytest.LogCaptureFixture) -> None:
    near, far = socket.socketpair()
    near.sendall(ASK)
    done: list[str] = []

    def do(_verb: Any) -> JobState:
        near.close()
        done.append("done")
        return STATE

    with caplog.at_level(logging.INFO):
        make(far, do=do).serve()
    assert done == ["done"]
    assert "event=peer_gone" in caplog.text


def test_helper_away_is_not_a_verb_refusal() -> None:
    assert not issubclass(HelperAway, VerbRefused)


def test_replaced_helper_answers_pending_requests_and_exits() -> None:
    near, far = socket.socketpair()
    near.sendall(ASK)
    ticks = itertools.count()
    make(far, idle=3600.0, timeout=20_000.0, clock=lambda: next(ticks) / 10, replaced=lambda: True).serve()
    assert read_reply(heard(near)[HEAD.size :]) == STATE
    assert next(ticks) < 36_000


@pytest.fixture
def handed_over() -> Iterator[int]:
    """The number of a listening socket, on a path short enough for one."""
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as made:
        made.bind(str(Path(folder) / "s"))
        made.listen(1)
        yield os.dup(made.fileno())


def words(pid: int = 7, count: str = "1") -> dict[str, str]:
    return {"LISTEN_PID": str(pid), "LISTEN_FDS": count, "LISTEN_FDNAMES": "x", "PATH": "/bin"}


def test_inherited_listener_takes_the_socket_and_clears_its_variables(handed_over: int) -> None:
    environ = words()
    os.set_inheritable(handed_over, True)
    with inherited_listener(environ, 7, handed_over) as found:
        assert not found.get_inheritable()
    assert environ == {"PATH": "/bin"}


@pytest.mark.parametrize("environ", [{}, words(8), words(7, "2"), words(7, "")])
def test_inherited_listener_rejects_a_socket_meant_for_another_process(
    handed_over: int, environ: dict[str, str]
) -> None:
    with pytest.raises(SettingsError, match="started by its socket"):
        inherited_listener(environ, 7, handed_over)
    os.close(handed_over)


def test_only_a_listening_unix_socket_will_do(tmp_path: Path) -> None:
    number = os.open(tmp_path / "file", os.O_CREAT | os.O_RDWR)
    with pytest.raises(SettingsError, match="not a socket"):
        inherited_listener(words(), 7, number)
    os.close(number)
    one, two = socket.socketpair()
    with two, pytest.raises(SettingsError, match="not a listening unix stream socket"):
        inherited_listener(words(), 7, one.detach())


def test_peer_of_returns_the_socket_peer_credentials() -> None:
    one, two = socket.socketpair()
    with one, two:
        found = peer_of(one)
        assert (found.pid, found.uid, found.gid) == (os.getpid(), os.geteuid(), os.getegid())


@pytest.mark.parametrize(("uid", "may"), [(1000, True), (0, True), (1001, False), (65534, False), (-1, False)])
def test_only_the_configured_user_and_root_are_permitted(uid: int, may: bool) -> None:
    assert AllowedUser(1000, 1000).permits(Peer(1, uid, 1000)) is may


def test_a_user_has_a_name_or_a_number() -> None:
    assert find_allowed_user("root") == find_allowed_user("0") == AllowedUser(0, 0)
    for unknown in ("no-such-user", "4294967294"):
        with pytest.raises(SettingsError, match="not known"):
            find_allowed_user(unknown)
