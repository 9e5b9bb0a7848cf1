"""Where the demo plays: a control plane, and a lab cluster with an agent for each node."""

import contextlib
import os
import secrets
import shlex
import socket
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

import httpx

from nanny_ops.diagnosis.catalogue.entry import entries
from nanny_ops.errors import MachineError, ProgramTimeout
from nanny_ops.lab import cleanup
from nanny_ops.lab.child_process import Children, nursery, show
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.node import agents, investigation, job_server
from nanny_ops.lab.demo.node.guest_node import GuestNode
from nanny_ops.lab.guests.demo_guest import list_base_system, make_simulated
from nanny_ops.lab.guests.sealed import system
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.isolation import isolated
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.machine.launch import fork_client
from nanny_ops.protocol.operation import ENDED
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, FOR_CLONES, FOR_JOBS, FOR_SOURCES, privilege_names

EMAIL = "admin@example.com"
#: What the nodes' policy allows; without one only dry runs would be allowed.
POLICY = """operations = ["patch", "reboot", "prune", "investigation", "restart", "release-upgrade", "drain"]
images = true
updaters = true
"""
#: Timeout of each wait in seconds; it is enough for a machine that is busy with other work.
TIMEOUT = 600
#: Seconds between two looks of a wait, and seconds that the simulated patch or reboot of a node takes.
PAUSE, NODE_SECONDS = 0.5, 3.0
PROGRAMS = Path(sys.executable).parent


@dataclass(frozen=True)
class Stage:
    """The running control plane, and its admin's credentials."""

    home: Path
    url: str
    http: httpx.Client
    token: str
    password: str
    children: Children

    def show(self, line: str) -> None:
        """Run ``nanny-ops`` with its output on the screen. Raises MachineError."""
        say(f"\n$ nanny-ops {line}")
        if show(_operator(line), self._environ(), TIMEOUT):
            raise MachineError(f"'nanny-ops {line}' has failed.")

    def run(self, line: str) -> None:
        """Run ``nanny-ops``, and show its output only if it fails. Raises MachineError."""
        say(f"$ nanny-ops {line}")
        self.children.run("nanny-ops", _operator(line), self._environ(), TIMEOUT)

    def get(self, path: str, **parameters: str) -> Any:
        """Return the answer of the API."""
        return self.http.get(path, params=parameters).raise_for_status().json()

    def post(self, path: str, body: Mapping[str, Any]) -> Any:
        """Send a request to the API, and return its answer."""
        return self.http.post(path, json=body).raise_for_status().json()

    def items(self, path: str) -> list[dict[str, Any]]:
        """Return the rows of a list of the API."""
        items: list[dict[str, Any]] = self.get(path, limit="500")["items"]
        return items

    def wait(self, what: str, is_done: Callable[[], object]) -> None:
        """Wait until a condition holds. Raises MachineError if a program ends meanwhile, and ProgramTimeout."""
        deadline = time.monotonic() + TIMEOUT
        while not is_done():
            self.children.check()
            if time.monotonic() > deadline:
                raise ProgramTimeout(f"Waited {TIMEOUT} seconds for {what}. {self.children.last_words()}")
            time.sleep(PAUSE)

    def wait_for_orders(self, what: str, order_ids: Sequence[str]) -> None:
        """Wait until these orders have ended; those of the user may go on. Raises as :meth:`wait`."""
        self.wait(what, lambda: all(self.get(f"/api/orders/{one}")["status"] in ENDED for one in order_ids))

    def check_for_updates(self, select: Mapping[str, Any]) -> None:
        """Make a dry run on the selected targets. Raises MachineError."""
        rollout = self.post("/api/rollouts", {"policy": {"mode": "dry-run"}, "select": select, "by_hand": True})
        self.wait_for_orders("the check for updates", [rollout["id"]])

    def _environ(self) -> dict[str, str]:
        return isolated(os.environ, self.home) | {"NANNY_URL": self.url, "NANNY_TOKEN": self.token}


@contextlib.contextmanager
def control_plane(home: Path, port: int, settings: Mapping[str, str]) -> Iterator[Stage]:
    """Run a control plane with these variables, on that port or the next free one. Raises MachineError."""
    password = secrets.token_urlsafe(12)
    # The demo checks the guests and nodes itself.
    environ = isolated(os.environ, home) | {"NANNY_SURVEY_HOURS": "0", **settings}
    environ["NANNY_DATA_DIR"] = str(home / "control")
    environ.setdefault("NANNY_PACKAGE_DIR", str(_example_package(home / "packages")))
    secret = home / "password"
    secret.write_text(password + "\n")
    with nursery(home) as children:
        add = _operator(f"user add --local --email {EMAIL} --role admin --password-stdin")
        children.run("user-add", add, environ, TIMEOUT, secret)
        server = children.start("control-plane", _operator(f"serve --port {_free(port)}"), environ)
        line = server.await_line("nanny-ops listens on", TIMEOUT)
        url = f"http://127.0.0.1:{line.split()[-1]}"
        server.await_line("ready", TIMEOUT)
        with httpx.Client(base_url=url, timeout=TIMEOUT, trust_env=False) as http:
            try:
                answer = http.post("/api/auth/login", json={"email": EMAIL, "password": password}).raise_for_status()
                token = answer.json()["access_token"]
                http.headers["Authorization"] = f"Bearer {token}"
                yield Stage(home, url, http, token, password, children)
            except httpx.HTTPError as error:
                raise MachineError(server.failure(f"has failed a request: {error}")) from error


def _example_package(folder: Path) -> Path:
    """Let the console show a join command. No real node has this architecture, so the command changes nothing."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "nanny-agent_0_demo.deb").touch()
    return folder


@contextlib.contextmanager
def cluster(stage: Stage, lab: Lab, policy: str = POLICY) -> Iterator[None]:
    """Run a lab that is not ``whole``, and its agents; yield once all guests are reported. Raises MachineError."""
    cleanup.purge(cache_dir(dict(os.environ)))
    with lab:
        lab.cluster.storages["local"].kind = "btrfs"  # a directory has no snapshots
        _grant_privileges(lab)
        (stage.home / "policy.toml").write_text(f"{policy}commands = {_offline_commands()}\n")
        _seal_guests(lab)
        if lab.real_vmids():
            _add_containers(lab)
        nodes = [GuestNode(lab, node, NODE_SECONDS) for node in lab.nodes]
        # An agent whose job server has failed starts its jobs itself, and they must not find a real pct.
        lab_first = mock.patch.dict(os.environ, PATH=_path(lab.nodes[0].bin_dir))
        with _job_servers(stage, lab), lab_first, agents.running(stage.http, nodes, stage.home):
            stage.wait("the agents to report their guests", lambda: _is_reported(stage, lab))
            yield


def allow_rehearsals(stage: Stage) -> None:
    """Let the nodes clone their containers from now on. Raises MachineError."""
    with (stage.home / "policy.toml").open("a") as policy:
        policy.write("rehearsals = true\n")

    def is_reported() -> bool:
        hosts = (stage.get(f"/api/agents/{agent['agent_id']}") for agent in stage.items("/api/agents"))
        return all((host["policy"] or {}).get("rehearsals") for host in hosts)

    stage.wait("the agents to report their policy", is_reported)


def _operator(line: str) -> list[str]:
    return [str(PROGRAMS / "nanny-ops"), *shlex.split(line)]


def _add_containers(lab: Lab) -> None:
    # Without the flag, LXC leaves loopback down, and the health check could ask no server.
    lab.add_containers("lxc.net.0.flags = up")
    for vmid in lab.real_vmids():
        list_base_system(lab.guest(vmid).rootfs)
        (lab.guest(vmid).rootfs / "var/log/syslog").touch()  # their init starts no logger, and no job that would log


def _grant_privileges(lab: Lab) -> None:
    """Give the agents the privileges of a join with rehearsals: these agents have no helper, and one token."""
    user = lab.token_id.partition("!")[0]
    lab.access.custom["NannyAgent"] = frozenset(privilege_names(lab.plan.version, (*FOR_JOBS, *FOR_SOURCES)))
    lab.access.custom["NannyClone"] = frozenset(FOR_CLONES)
    lab.cluster.pools[CLONE_POOL] = Pool(CLONE_POOL)
    lab.access.grants += [Grant("/", user, "NannyAgent"), Grant(f"/pool/{CLONE_POOL}", user, "NannyClone")]


def _seal_guests(lab: Lab) -> None:
    for guest in lab.cluster.list_guests():
        if guest.real:
            continue
        simulated = lab.power.simulated(guest.vmid)
        if guest.kind == "qemu":  # its files would be made at their first use
            make_simulated(simulated, guest.name)
        system.seal(simulated)
        if lab.power.read(guest).running:
            simulated.start()
    for node in lab.nodes:
        investigation.make_system(lab, node)


@contextlib.contextmanager
def _job_servers(stage: Stage, lab: Lab) -> Iterator[None]:
    """Run the job server of each node. Its jobs end with it, so that none starts a guest of a lab that closes."""
    servers = []
    for node in lab.nodes:
        folder = agents.state_dir(stage.home, node.name) / fork_client.FOLDER
        argv = [sys.executable, "-m", job_server.__name__, str(folder), str((lab.home / "simulated").resolve())]
        environ = isolated(os.environ, stage.home) | {"PATH": _path(node.bin_dir, PROGRAMS)}
        servers.append(stage.children.start(f"jobs-{node.name}", argv, environ))
    try:
        for server in servers:
            server.await_line(job_server.READY, TIMEOUT)
        yield
    finally:
        for server in servers:
            server.kill_with_descendants()


def _is_reported(stage: Stage, lab: Lab) -> bool:
    seen = {guest["vmid"] for guest in stage.items("/api/proxmox/guests")}
    if seen != set(lab.cluster.guests):
        return False
    # One agent reports all guests of the cluster, but a guest gets orders only once that of its own node has.
    preview = {"policy": {"mode": "dry-run"}, "select": {"kinds": ["host", "lxc", "qemu"]}}
    return all(one["why"] in {"stopped", "template"} for one in stage.post("/api/rollouts/plan", preview)["skipped"])


def _offline_commands() -> list[str]:
    """Return the commands that contact no host or database: the node of a real container is this machine."""
    offline = {program for program, group in entries().items() if not any(entry.uses_network for entry in group)}
    return sorted(offline - {"sql", "mysqladmin", "redis-cli", "docker"})


def _free(port: int) -> int:
    for candidate in range(port, port + 50):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", candidate)):
                return candidate
    return 0


def _path(*first: Path) -> str:
    return os.pathsep.join([*map(str, first), os.environ.get("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")])
