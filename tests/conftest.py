"""What every test may use: a throwaway PostgreSQL server, a browser, labs, and the control plane's app."""

import contextlib
import functools
import gc
import getpass
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST
from fastapi import Request
from fastapi.testclient import TestClient
from hypothesis import HealthCheck, settings

from nanny_ops.cli.terminal import losses
from nanny_ops.client import Client
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import HostAgent, Principal
from nanny_ops.control.app import create_app, prepare
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.scripts import signature
from nanny_ops.control.settings import Settings
from nanny_ops.errors import NotFound
from nanny_ops.lab.isolation import isolated
from nanny_ops.protocol.loss import Loss, Losses, LossRequest
from tests.support import without_netlink
from tests.support.memory_disk import in_memory
from tests.support.operator_client import EMAIL, PASSWORD
from tests.support.processes import TIME_LIMIT
from tests.unit.control import cluster_site
from tests.unit.control.sqlite_store import FILE, NOW, with_store

# ./run test does not install Playwright, so only the fixtures of the browser import it.
if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytest_plugins = ["tests.spec.plugin", "tests.support.failure_list", "tests.support.stopwatch", "tests.support.tiers"]

#: Read here, since tests.support.tiers is a plugin, which pytest must be the first to import.
FULL = os.environ.get("NANNY_TEST_FULL") == "true"
# No test may depend on how busy the machine is, or on chance. Only `./run test full` explores new examples.
settings.register_profile(
    "unhurried", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=not FULL
)
settings.load_profile("unhurried")
# With the default of 700, a tenth of the quick tests' time goes into searching the collected tests for garbage.
gc.set_threshold(20_000)

#: The variables with which a person steers the tests.
TEST_VARIABLES = ("NANNY_TEST_", "NANNY_GOLDEN", "NANNY_ROOT")
#: Pages of tests are gone before optimizing their scripts in the background pays.
SHORT_LIVED = "--js-flags=--no-maglev --no-turbofan --single-threaded"
CHEAP = PasswordHasher.from_parameters(CHEAPEST)


def pytest_configure(config: pytest.Config) -> None:
    """Hide the user's login and settings from the tests and from all programs that they start."""
    home = tempfile.TemporaryDirectory(prefix="nanny-config-")
    config.add_cleanup(home.cleanup)
    ours = {name: value for name, value in os.environ.items() if name.startswith(TEST_VARIABLES)}
    environ = isolated(os.environ, Path(home.name)) | ours
    os.environ.clear()
    os.environ.update(environ)


@pytest.fixture(autouse=True)
def cheap_passwords() -> Iterator[None]:
    """Hash with the lowest cost: the real one is a fifth of a second for each test that signs in."""
    # Not the fixture monkeypatch, which would then be undone only after all other fixtures have ended.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(users, "_hasher", CHEAP)
        yield


@pytest.fixture(autouse=True)
def unknown_losses() -> Iterator[list[str]]:
    """Fail a test in whose process a command succeeds although its losses could not be described.

    A test that expects this empties the list. A control plane without the route, as most fakes are, does not count.
    """
    unknown: list[str] = []
    announced, ask, no_route = losses.announced, Client.losses, "The fake has no route for losses."

    @functools.wraps(ask)  # a test calls each method of the client by its signature
    def asked(client: Client, request: LossRequest) -> Losses:
        try:
            return ask(client, request)
        except NotFound:
            raise NotFound(no_route) from None

    @contextlib.contextmanager
    def watched(found: list[Loss]) -> Iterator[None]:
        with announced(found):
            yield
        unknown.extend(loss.text for loss in found if loss.code == "unknown" and no_route not in loss.text)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(losses, "announced", watched)
        patch.setattr(Client, "losses", asked)
        yield unknown
    assert not unknown


@pytest.fixture(scope="session")
def anyio_backend() -> str:
    """Run asynchronous tests on asyncio, which is what the product runs on."""
    return "asyncio"


@pytest.fixture(scope="session")
def postgres_url() -> Iterator[str]:
    """Return the SQLAlchemy address of an empty database on a server that lives as long as this process's tests.

    Each worker of a parallel run has a server of its own, on a unix socket only, so that two never meet. Skips where
    no server is installed; with CI=true that is a failure.
    """
    programs = _postgres_programs()
    if programs is None:
        why = "no PostgreSQL server under /usr/lib/postgresql; ./run setup installs one"
        pytest.skip(why)
    # Not pytest's own temporary directory: the server's user must be able to walk into it.
    home = Path(tempfile.mkdtemp(prefix="nanny-pg-", dir=in_memory()))
    try:
        with _postgres(programs, home) as user:
            yield f"postgresql+psycopg://{user}@/nanny?host={home}"
    finally:
        shutil.rmtree(home)


def _postgres_programs() -> Path | None:
    found = [path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/initdb")]
    return max(found, key=lambda path: int(path.parent.name), default=None)


@contextlib.contextmanager
def _postgres(programs: Path, home: Path) -> Iterator[str]:
    """Run a server in ``home`` and yield the name of its superuser; the server refuses to be run by root."""
    user, become = getpass.getuser(), []
    if os.geteuid() == 0:
        # The death signal ends the server when the tests are killed and cannot.
        user, become = "postgres", ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        become += ["--pdeathsig=INT"]
        shutil.chown(home, "postgres", "postgres")
    data = home / "data"
    initdb = [programs / "initdb", "-D", data, "-U", user, "-A", "trust", "-E", "UTF8", "--locale=C", "-N"]
    subprocess.run([*become, *initdb], check=True, stdout=subprocess.DEVNULL, timeout=TIME_LIMIT)
    fast = ["fsync=off", "synchronous_commit=off", "full_page_writes=off", "shared_buffers=32MB", "max_wal_size=96MB"]
    quiet = ["listen_addresses=", f"unix_socket_directories={home}", "log_min_messages=fatal"]
    options = [word for setting in fast + quiet for word in ("-c", setting)]
    with (home / "log").open("wb") as log:
        server = subprocess.Popen([*become, programs / "postgres", "-D", data, *options], stdout=log, stderr=log)
    try:
        _create_database(programs, home, user, server)
        yield user
    finally:
        _end(server)


def _create_database(programs: Path, home: Path, user: str, server: "subprocess.Popen[bytes]") -> None:
    """Create the database as soon as the server answers."""
    deadline = time.monotonic() + TIME_LIMIT
    create = [programs / "createdb", "-h", home, "-U", user, "nanny"]
    while subprocess.run(create, check=False, stderr=subprocess.DEVNULL, timeout=TIME_LIMIT).returncode:
        if server.poll() is not None or time.monotonic() > deadline:
            raise RuntimeError(f"PostgreSQL did not start: {(home / 'log').read_text()[-2000:]}")
        time.sleep(0.05)


def _end(server: "subprocess.Popen[bytes]") -> None:
    """Ask for the fast shutdown, which cuts connections, and wait."""
    server.send_signal(signal.SIGINT)
    try:
        server.wait(15)
    except subprocess.TimeoutExpired:
        server.kill()
        server.wait(15)


@pytest.fixture(scope="module")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator["Browser"]:
    """Return the browser of this module. Skips where there is none; with CI=true that is a failure.

    Playwright occupies the event loop of the thread, so a module that uses it has no asynchronous tests.
    """
    from tests.support import browser

    if (program := browser.find()) is None:
        pytest.skip(browser.MISSING)
    wrapper = tmp_path_factory.mktemp("browser") / "chromium"
    command = shlex.join([sys.executable, "-I", without_netlink.__file__, program])
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    wrapper.chmod(0o700)
    with browser.launch(SHORT_LIVED, program=str(wrapper)) as running:
        yield running


@pytest.fixture
def tab(chromium: "Browser") -> Iterator["Page"]:
    """Return an empty tab with cookies of its own."""
    from tests.support import browser

    with chromium.new_context() as context:
        context.set_default_timeout(browser.PATIENCE)
        yield context.new_page()


@pytest.fixture
def open_console(chromium: "Browser") -> Iterator[Callable[..., "Page"]]:
    """Return ``open_console(url, email)``: a tab; an empty address does not sign in.

    An error of a script, a violation of the CSP or a status 500 fails the test.
    """
    from tests.support import browser

    problems: list[str] = []

    def open_tab(url: str, email: str = "admin@example.com", password: str = PASSWORD, **options: Any) -> "Page":
        context = stack.enter_context(chromium.new_context(base_url=url, viewport=browser.WIDE, **options))
        context.set_default_timeout(browser.PATIENCE)
        context.on("weberror", lambda event: problems.append(str(event.error)))
        context.on("console", lambda line: "Content Security Policy" in line.text and problems.append(line.text))
        context.on("response", lambda response: response.status == 500 and problems.append(f"500 {response.url}"))
        if email:
            form = {"email": email, "password": password}
            assert context.request.post("/console/sign-in", form=form, max_redirects=0).status == 303
        return context.new_page()

    with contextlib.ExitStack() as stack:
        yield open_tab
    assert not problems


@pytest.fixture
def now() -> datetime:
    """Return the instant at which the test begins."""
    return NOW


@pytest.fixture(scope="session")
def empty_store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the file of a migrated, empty SQLite store, to be copied: to migrate anew for each test takes longer."""
    return with_store(tmp_path_factory.mktemp("store")) / FILE


async def _agent_or_caller(request: Request) -> Principal:
    """Let the agent call the routes that only agents may call."""
    needs = request.scope["route"].dependant.dependencies if "route" in request.scope else ()
    if any(needed.call is http_caller.host_agent for needed in needs):
        return HostAgent("a1", cluster_site.TEAM, "pve1")
    return (await http_caller.session(request))[0]


@pytest.fixture
def fleet(tmp_path: Path, now: datetime, empty_store: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[TestClient]:
    """Return an operator's client of the app, whose store has a cluster with the agent ``a1`` on its node pve1."""
    shutil.copy(empty_store, tmp_path)
    app = create_app(Settings(data_dir=tmp_path))
    control = app.state.control
    control.phase, control.clock = "ready", lambda: now
    prepare(control.database)
    control.database.write_now(lambda tx: signature.adopt(tx, control.signer, now))
    cluster_site.build(control.database, now)
    control.database.start()
    monkeypatch.setattr(http_caller, "principal", _agent_or_caller)
    hashed = users.hash_password(PASSWORD)
    control.database.write_now(lambda tx: users.add(tx, EMAIL, "operator", hashed, now))
    client = TestClient(app, raise_server_exceptions=False)
    token = client.post("/api/auth/login", json={"email": EMAIL, "password": PASSWORD}).json()["access_token"]
    client.headers["Authorization"] = f"Bearer {token}"
    yield client
    control.database.close()
