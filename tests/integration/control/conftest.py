"""A control plane as people start it, in a process of its own, and clients that speak to it over HTTP."""

import contextlib
import os
import re
import ssl
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx
import pytest
from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

from nanny_ops import __version__
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import memberships
from nanny_ops.control.db.tables.core import teams as team_table
from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import load
from nanny_ops.protocol.text.clock import now
from tests.support import forked_program
from tests.support.processes import TIME_LIMIT
from tests.unit.control.sqlite_store import FILE, with_store

PASSWORD = "correct horse battery staple"
ROLES = ("admin", "operator", "viewer")
#: Signs in with a role in another team: must see nothing of the default team.
STRANGER = "stranger"
#: Seconds until it is ready: eight on a quiet core, many more where others keep all cores busy.
START = TIME_LIMIT
#: Seconds for an answer on a busy machine.
ANSWER = 60
#: For clients of plain HTTP: by default httpx loads all public authorities for each client, which takes 40 ms.
NO_AUTHORITIES = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


@dataclass
class Server:
    """``nanny-ops serve`` on a port of the system's choice; the address stays over a restart."""

    data_dir: Path
    env: dict[str, str] = field(default_factory=dict)
    port: int = 0
    #: Start the installed program even where a fork would do.
    installed: bool = False
    #: What to trust, if ``env`` gives it a certificate.
    authorities: ssl.SSLContext | None = None
    _process: forked_program.Process | None = None

    @property
    def url(self) -> str:
        """The address to talk to."""
        return f"{'https' if self.authorities else 'http'}://127.0.0.1:{self.port}"

    @property
    def log_file(self) -> Path:
        """Where the process writes what it has to say."""
        return self.data_dir.parent / f"{self.data_dir.name}.log"

    @property
    def pid(self) -> int:
        """The number of the running process."""
        assert self._process is not None
        return self._process.pid

    @property
    def settings(self) -> Settings:
        """What the process is told."""
        return load({"NANNY_DATA_DIR": str(self.data_dir), **self.env}, {})

    def start(self) -> None:
        """Start and wait until it is ready."""
        env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")}
        env["NANNY_INVESTIGATION_AFTER_PATCH"] = "off"  # a real agent would check this machine's network
        env["NANNY_SURVEY_HOURS"] = "0"  # a real agent would fetch this machine's package lists
        env |= {"NANNY_DATA_DIR": str(self.data_dir), "NANNY_RATE_LIMITS": "off", **self.env}
        began = self.log_file.stat().st_size if self.log_file.exists() else 0
        argv = ["nanny-ops", "serve", "--port", str(self.port)]
        self._process = forked_program.start(argv, env, self.log_file, installed=self.installed)
        deadline = time.monotonic() + START
        while not self._is_ready(began):
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the control plane did not start: {self.log_file.read_text()[-4000:]}")
            time.sleep(0.05)

    def stop(self, seconds: float = TIME_LIMIT) -> None:
        """End it as a service manager does."""
        if self._process is None:
            return
        self._process.terminate()
        try:
            self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.kill()
            raise
        self._process = None

    def kill(self) -> None:
        """End it as a power cut does."""
        if self._process is not None:
            self._process.kill()
            self._process.wait(TIME_LIMIT)
            self._process = None

    def log(self) -> str:
        """Return all it has said."""
        return self.log_file.read_text(errors="replace")

    def in_store(self, run: Callable[[Tx], Any]) -> Any:
        """Run a function in the store from outside, as the command line does."""
        database = open_database(self.settings)
        try:
            return database.write_now(run)
        finally:
            database.close()

    def _is_ready(self, began: int) -> bool:
        found = re.search(rb"listens on 127\.0\.0\.1 port (\d+)", self.log_file.read_bytes()[began:])
        if found is None:
            return False
        self.port = int(found.group(1))
        with contextlib.suppress(httpx.TransportError):
            trusted = self.authorities or NO_AUTHORITIES
            return httpx.get(f"{self.url}/health", timeout=5, verify=trusted).status_code == 200
        return False


def make_server(data_dir: Path, **env: str) -> Server:
    """Fill a data directory with one person per role and one of another team; nothing runs yet."""
    server = Server(data_dir, env)
    if "NANNY_DATABASE_URL" not in env and not (data_dir / FILE).exists():
        with_store(data_dir)
    database = open_database(server.settings)
    try:
        prepare(database)
        database.write_now(_people)
    finally:
        database.close()
    return server


def _people(tx: Tx) -> None:
    hashed = PasswordHasher.from_parameters(CHEAPEST).hash(PASSWORD)  # a real one costs each sign-in 0.2 s
    for role in ROLES:
        users.add(tx, email(role), role, hashed, now())
    stranger = users.add(tx, email(STRANGER), "operator", hashed, now())
    tx.connection.execute(team_table.insert().values(id="team-other", name="other", created_at=now()))
    tx.connection.execute(memberships.delete().where(memberships.c.user_id == stranger.id))
    team_store.join(tx, stranger.id, "team-other", "operator")


def email(role: str) -> str:
    """Return the address with which the person of a role signs in."""
    return f"{role}@example.com"


def sign_in(server: Server, role: str) -> httpx.Client:
    """Return a client that is signed in as the person of a role; close it after use."""
    login = {"email": email(role), "password": PASSWORD}
    answer = httpx.post(f"{server.url}/api/auth/login", json=login, timeout=ANSWER, verify=NO_AUTHORITIES)
    answer.raise_for_status()
    return client_of(server, answer.json()["access_token"])


def client_of(server: Server, token: str) -> httpx.Client:
    """Return a client that carries a token; close it after use."""
    return httpx.Client(
        base_url=server.url, headers={"Authorization": f"Bearer {token}"}, timeout=ANSWER, verify=NO_AUTHORITIES
    )


@dataclass(frozen=True)
class Agent:
    """An enrolled agent: a client that speaks for it, its id, and the whole answer to its registration."""

    client: httpx.Client
    id: str
    tokens: dict[str, Any]


def enrol_by(server: Server, person: httpx.Client, hostname: str, **fields: Any) -> Agent:
    """Take an agent through the device flow; ``fields`` go into the register request."""
    with httpx.Client(base_url=server.url, timeout=ANSWER, verify=NO_AUTHORITIES) as http:
        started = http.post("/api/auth", json={"action": "device-auth-start", "hostname": hostname}).json()
        allow = {"action": "authorize", "user_code": started["user_code"]}
        person.post("/api/auth", json=allow).raise_for_status()
        claim = {"action": "register", "device_code": started["device_code"], "hostname": hostname}
        claim |= {"version": __version__, **fields}
        answer = http.post("/api/auth", json=claim)
        answer.raise_for_status()
    tokens = answer.json()
    return Agent(client_of(server, tokens["access_token"]), tokens["agent_id"], tokens)


@pytest.fixture(scope="session")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """One control plane for all tests of this process; tests keep apart by enrolling agents of their own."""
    running = make_server(tmp_path_factory.mktemp("control") / "data")
    running.start()
    yield running
    running.stop()


@pytest.fixture(scope="session")
def admin(server: Server) -> Iterator[httpx.Client]:
    """A client signed in as admin of the installation."""
    with sign_in(server, "admin") as client:
        yield client


@pytest.fixture(scope="session")
def operator(server: Server) -> Iterator[httpx.Client]:
    """A client signed in as operator of the default team."""
    with sign_in(server, "operator") as client:
        yield client


@pytest.fixture(scope="session")
def viewer(server: Server) -> Iterator[httpx.Client]:
    """A client signed in as viewer of the default team."""
    with sign_in(server, "viewer") as client:
        yield client


@pytest.fixture(scope="session")
def stranger(server: Server) -> Iterator[httpx.Client]:
    """A client signed in as operator of another team."""
    with sign_in(server, STRANGER) as client:
        yield client


@pytest.fixture(scope="session")
def anonymous(server: Server) -> Iterator[httpx.Client]:
    """A client without a token."""
    with httpx.Client(base_url=server.url, timeout=ANSWER, verify=NO_AUTHORITIES) as client:
        yield client


@pytest.fixture
def enrol(server: Server, operator: httpx.Client) -> Iterator[Callable[..., Agent]]:
    """A function that enrols a fresh agent: ``enrol(hostname="pve1", platform="debian")``."""
    made: list[Agent] = []

    def one(hostname: str = "", **fields: Any) -> Agent:
        made.append(enrol_by(server, operator, hostname or f"host-{uuid.uuid4().hex[:8]}", **fields))
        return made[-1]

    yield one
    for agent in made:
        agent.client.close()
