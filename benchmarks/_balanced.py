"""Two control planes on one PostgreSQL behind nginx, all on loopback, with a fleet that has been there for a month."""

import contextlib
import getpass
import os
import secrets
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

import httpx
from sqlalchemy import insert, text

from benchmarks._crowd import KNOWN_ORDERS, known_order
from benchmarks._plane import BIN, EMAIL, END, free_port
from nanny_ops import __version__
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.app import make_keyring, open_database, prepare
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus, host_key
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import micros, now
from tests.support import nginx

#: Seconds that PostgreSQL and the control planes have to become ready.
START = 180
#: Agents for each worker of nginx. An agent needs three descriptors there, and a process may have only 20,000.
PER_WORKER = 3500
_PAST_ORDERS = """
INSERT INTO operations (id, team_id, agent_id, kind, status, outcome, reason, target, request, result, created_by,
    created_at, updated_at, expires_at, finished_at, outputs_dropped_at, lease_token)
SELECT left(prefix, -12) || lpad(to_hex(day), 12, '0'), :team, agent, 'patch', 'completed', 'ok', '', 'host',
    '{"mode": "dry-run"}', '{}', 'survey', at, at, at, at, at, 1
FROM unnest(CAST(:agents AS text[]), CAST(:prefixes AS text[])) AS fleet (agent, prefix),
    (SELECT day, :now - (day + 1) * 86400000000 AS at FROM generate_series(0, :days - 1) AS day) AS days
"""


@dataclass(frozen=True)
class Site:
    """What runs; ``identities`` has the number, the id and the token of each agent."""

    home: Path
    database: Database
    postgres: int
    planes: Sequence["subprocess.Popen[bytes]"]
    balancer: nginx.Nginx
    identities: list[tuple[int, str, str]]
    user_id: str
    user_token: str
    #: Empty without TLS.
    ca_file: str


@contextlib.contextmanager
def balanced(count: int, *, tls: bool, limits: bool = True) -> Iterator[Site]:
    """Run everything with its default settings, except for the ``limits`` of requests, and end it afterwards."""
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="nanny-bench-")))
        url, postgres = stack.enter_context(_postgres())
        secret = secrets.token_hex(32)
        settings = Settings.model_validate({"data_dir": home / "setup", "database_url": url, "secret_key": secret})
        keyring, database = make_keyring(settings), open_database(settings)
        stack.callback(database.close)
        prepare(database)
        user = database.write_now(lambda tx: users.add(tx, EMAIL, "admin", users.hash_password(secret), now()))
        environ = {"NANNY_DATABASE_URL": url, "NANNY_SECRET_KEY": secret, "NANNY_LOG_LEVEL": "warning"}
        environ["NANNY_RATE_LIMITS"] = "on" if limits else "off"
        ports = [free_port(), free_port()]
        ids = [f"agent-{number:08x}-0000-4000-8000-000000000000" for number in range(count)]
        environ |= {name: value for name, value in nginx.certify(home).items() if tls or "_TLS_" not in name}
        planes = [stack.enter_context(_plane(home, port, environ)) for port in ports]
        database.write_now(lambda tx: _fill(tx, ids, now()))
        workers, example = max(2, -(-count // PER_WORKER)), nginx.BALANCER if tls else _without_tls(home)
        balancer = stack.enter_context(nginx.running(example, home, ports, connections=19_000, workers=workers))
        for port in ports:
            _await_ready(f"http{'s' * tls}://127.0.0.1:{port}", balancer)
        identities = [(number, key, keyring.access_token(key, "agent", now())) for number, key in enumerate(ids)]
        token = keyring.access_token(user.id, "user", now())
        yield Site(home, database, postgres, planes, balancer, identities, user.id, token, str(balancer.ca_file) * tls)


def _without_tls(home: Path) -> Path:
    """Write the shipped example with plain HTTP on both sides."""
    example = nginx.BALANCER.read_text().replace("443 ssl", "443").replace("proxy_pass https:", "proxy_pass http:")
    (home / "plain.conf").write_text(example)
    return home / "plain.conf"


def _fill(tx: Tx, ids: Sequence[str], at: datetime) -> None:
    """Write agents whose last checks are spread over a day, so that the next ones fall due at their usual rate."""
    facts = "debian", "debian", __version__, "", "6.8.12-4-pve", "linux"
    since, day = at - timedelta(days=KNOWN_ORDERS + 1), timedelta(days=0.9)
    fleet = [Agent(key, DEFAULT, f"pve{number}", *facts, [], "active", since) for number, key in enumerate(ids)]
    tx.connection.execute(insert(agents), [vars(agent) for agent in fleet])
    checks = [PatchStatus(key, host_key(key), DEFAULT, at - day * number / len(ids)) for number, key in enumerate(ids)]
    tx.connection.execute(insert(upkeep), [vars(row) for row in checks])
    prefixes = [known_order(number, 0) for number in range(len(ids))]
    values = {"team": DEFAULT, "agents": list(ids), "prefixes": prefixes, "now": micros(at), "days": KNOWN_ORDERS}
    tx.connection.execute(text("SET LOCAL session_replication_role = replica"))  # foreign keys take most of the time
    tx.connection.execute(text(_PAST_ORDERS), values)
    tx.connection.execute(text("ANALYZE agents, upkeep, operations"))


@contextlib.contextmanager
def _running(argv: Sequence[str | Path], environ: dict[str, str], log: Path) -> Iterator["subprocess.Popen[bytes]"]:
    with log.open("wb") as output:
        child = subprocess.Popen(argv, env=os.environ | environ, stdout=output, stderr=subprocess.STDOUT)
    try:
        yield child
    finally:
        child.send_signal(signal.SIGINT)
        try:
            child.wait(END)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait(END)


def _plane(
    home: Path, port: int, environ: dict[str, str]
) -> contextlib.AbstractContextManager["subprocess.Popen[bytes]"]:
    own = {"NANNY_DATA_DIR": str(home / f"plane-{port}")}
    return _running([BIN / "nanny-ops", "serve", "--port", str(port)], environ | own, home / f"plane-{port}.log")


def _await_ready(url: str, balancer: nginx.Nginx) -> None:
    deadline = time.monotonic() + START
    while time.monotonic() < deadline:
        with contextlib.suppress(httpx.TransportError):
            if httpx.get(f"{url}/health/ready", verify=balancer.trust, timeout=5).status_code == 200:
                return
        time.sleep(0.5)
    logs = "".join(log.read_text()[-2000:] for log in balancer.home.glob("plane-*.log"))
    raise SystemExit(f"{logs}\nthe control plane was not ready after {START} s")


@contextlib.contextmanager
def _postgres() -> Iterator[tuple[str, int]]:
    """Run a server whose commits are as durable as by default; yield its address and its process."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parent.name))
    if not found:
        raise SystemExit("PostgreSQL is not installed; ./run setup installs it")
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as home:
        user, become = getpass.getuser(), []
        if os.geteuid() == 0:  # the server refuses to be run by root
            user, become = "postgres", ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
            shutil.chown(home, user, user)
        initdb = [*become, f"{found[-1]}/initdb", "-D", f"{home}/data", "-A", "trust", "-E", "UTF8", "--locale=C", "-N"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, cwd=home, timeout=START)
        server = [*become, f"{found[-1]}/postgres", "-D", f"{home}/data", "-k", home, "-c", "listen_addresses="]
        with _running(server, {}, Path(home) / "log") as child:
            deadline = time.monotonic() + START
            while subprocess.run([found[-1] / "pg_isready", "-q", "-h", home], check=False).returncode:
                if time.monotonic() > deadline:
                    raise SystemExit(f"PostgreSQL did not start: {(Path(home) / 'log').read_text()[-2000:]}")
                time.sleep(0.2)
            yield f"postgresql://{user}@/postgres?host={home}", child.pid
