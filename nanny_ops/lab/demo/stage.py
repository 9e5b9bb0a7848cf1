"""Where the demo plays: a control plane, and a lab cluster with an agent for each node."""

import contextlib
import os
import secrets
import shlex
import socket
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from nanny_ops.diagnosis.catalogue.entry import entries
from nanny_ops.errors import MachineError, ProgramTimeout
from nanny_ops.lab import cleanup
from nanny_ops.lab.child_process import Children, nursery, show
from nanny_ops.lab.fleet import LabPlan, draw_guests
from nanny_ops.lab.guests.demo_guest import list_base_system
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.isolation import isolated
from nanny_ops.lab.lab import Lab, LabNode
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.protocol.agents.enrollment import USER_CODE_ALPHABET, USER_CODE_LENGTH
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, FOR_CLONES, FOR_JOBS, FOR_SOURCES, privilege_names

EMAIL = "admin@example.com"
#: What the nodes' policy allows; without one only dry runs would be allowed.
POLICY = """operations = ["patch", "reboot", "prune", "investigation", "restart", "release-upgrade"]
images = true
updaters = true
"""
#: With this line the nodes run only the scripts that nanny-ops ships.
STRICT = "own_scripts = []\n"
#: Timeout of each wait in seconds; it is enough for a machine that is busy with other work.
TIMEOUT = 600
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
        print(f"\n$ nanny-ops {line}", flush=True)
        if show(_operator(line), self._environ(), TIMEOUT):
            raise MachineError(f"'nanny-ops {line}' has failed.")

    def run(self, line: str) -> None:
        """Run ``nanny-ops``, and show its output only if it fails. Raises MachineError."""
        print(f"$ nanny-ops {line}", flush=True)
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
            time.sleep(1)

    def check_for_updates(self, select: Mapping[str, Any]) -> None:
        """Make a dry run on the selected guests. Raises MachineError."""
        batch = self.post("/api/patch-batches", {"order": {"mode": "dry-run"}, "select": select})
        self.wait("the check for updates", lambda: self.get(f"/api/patch-batches/{batch['id']}")["state"] == "ended")

    def _environ(self) -> dict[str, str]:
        return isolated(os.environ, self.home) | {"NANNY_URL": self.url, "NANNY_TOKEN": self.token}


@contextlib.contextmanager
def control_plane(home: Path, port: int, settings: Mapping[str, str]) -> Iterator[Stage]:
    """Run a control plane with these variables, on that port or the next free one. Raises MachineError."""
    password = secrets.token_urlsafe(12)
    # The demo checks the guests itself, and the hosts are this machine.
    environ = isolated(os.environ, home) | {"NANNY_SURVEY_HOURS": "0", **settings}
    environ["NANNY_DATA_DIR"] = str(home / "control")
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


@contextlib.contextmanager
def cluster(stage: Stage, lab: Lab, policy: str = POLICY + STRICT) -> Iterator[None]:
    """Run a lab that is not ``whole``, and its agents; yield once all guests are reported. Raises MachineError."""
    cleanup.purge(cache_dir(dict(os.environ)))
    with lab:
        lab.cluster.storages["local"].kind = "btrfs"  # a directory has no snapshots
        _grant_privileges(lab)
        _write_policy(stage, lab.plan, policy)
        if lab.real_vmids():
            _add_containers(lab)
        _enrol(stage, lab)
        stage.wait("the agents to report their guests", lambda: _is_reported(stage, lab))
        yield


def allow_rehearsals(stage: Stage) -> None:
    """Let the nodes clone their containers from now on. Raises MachineError."""
    with (stage.home / "policy.toml").open("a") as policy:
        policy.write("rehearsals = true\n")

    def is_reported() -> bool:
        agents = (stage.get(f"/api/agents/{agent['agent_id']}") for agent in stage.items("/api/agents"))
        return all((agent["policy"] or {}).get("rehearsals") for agent in agents)

    stage.wait("the agents to report their policy", is_reported)


def _operator(line: str) -> list[str]:
    return [str(PROGRAMS / "nanny-ops"), *shlex.split(line)]


def _add_containers(lab: Lab) -> None:
    # Without the flag, LXC leaves loopback down, and the health check could ask no server.
    lab.add_containers("lxc.net.0.flags = up")
    for vmid in lab.real_vmids():
        list_base_system(lab.guest(vmid).rootfs)


def _grant_privileges(lab: Lab) -> None:
    """Give the agents the privileges of a join with rehearsals: these agents have no helper, and one token."""
    user = lab.token_id.partition("!")[0]
    lab.access.custom["NannyAgent"] = frozenset(privilege_names(lab.plan.version, (*FOR_JOBS, *FOR_SOURCES)))
    lab.access.custom["NannyClone"] = frozenset(FOR_CLONES)
    lab.cluster.pools[CLONE_POOL] = Pool(CLONE_POOL)
    lab.access.grants += [Grant("/", user, "NannyAgent"), Grant(f"/pool/{CLONE_POOL}", user, "NannyClone")]


def _write_policy(stage: Stage, plan: LabPlan, policy: str) -> None:
    # The nodes are this machine, which a click in the console must not patch or reboot.
    guests = [guest.vmid for guest in draw_guests(plan)]
    (stage.home / "policy.toml").write_text(f"{policy}targets = {guests}\ncommands = {_offline_commands()}\n")


def _enrol(stage: Stage, lab: Lab) -> None:
    """Enrol one agent per node through the device flow and start it."""
    token_file = stage.home / "pve-token"
    token_file.write_text(f"{lab.token_id}={lab.token_secret}\n")
    token_file.chmod(0o600)
    program, children = str(PROGRAMS / "nanny-agent"), stage.children
    environs = {node.name: _agent_environ(stage, lab, node, token_file) for node in lab.nodes}
    polling = {
        name: children.start(f"register-{name}", _on(name, [program, "register", "--name", name]), environ)
        for name, environ in environs.items()
    }
    for child in polling.values():
        child.await_line("The code is good", TIMEOUT)
        stage.post("/api/auth", {"action": "authorize", "user_code": _user_code(child.output())})
    for name, child in polling.items():
        child.await_end(TIMEOUT)
        children.forget(child)
        children.start(f"agent-{name}", _on(name, [program, "run"]), environs[name])


def _agent_environ(stage: Stage, lab: Lab, node: LabNode, token_file: Path) -> dict[str, str]:
    return {
        **isolated(os.environ, stage.home),
        "NANNYAPI_URL": stage.url,
        "NANNY_AGENT_STATE_DIR": str(stage.home / f"agent-{node.name}"),
        "NANNY_AGENT_PVE_URL": node.url,
        "NANNY_AGENT_PMXCFS_ROOT": str(lab.pmxcfs_root(node.name)),
        "NANNY_AGENT_PVE_TOKEN_FILE": str(token_file),
        "NANNY_AGENT_PVE_CA_FILE": str(lab.ca_file),
        "NANNY_AGENT_POLICY_FILE": str(stage.home / "policy.toml"),
        "NANNY_AGENT_PROXMOX_INTERVAL": "30",
        "PATH": _path(node.bin_dir, PROGRAMS),
    }


def _is_reported(stage: Stage, lab: Lab) -> bool:
    seen = {guest["vmid"] for guest in stage.items("/api/proxmox/guests")}
    if seen != set(lab.cluster.guests):
        return False
    # One agent reports all guests of the cluster, but a guest gets orders only once that of its own node has.
    preview = {"order": {"mode": "dry-run"}, "select": {"kinds": ["lxc", "qemu"]}, "dry": True}
    return all(one["why"] in {"stopped", "template"} for one in stage.post("/api/patch-batches", preview)["skipped"])


def _on(node: str, argv: list[str]) -> list[str]:
    """Return the call that runs a program under a node's hostname; only root can give it one."""
    if os.geteuid() != 0:
        return argv
    return ["unshare", "--uts", "sh", "-c", 'hostname "$1" && shift && exec "$@"', "sh", node, *argv]


def _offline_commands() -> list[str]:
    """Return the commands that contact no host or database: nodes and simulated guests are this machine."""
    offline = {program for program, group in entries().items() if not any(entry.uses_network for entry in group)}
    return sorted(offline - {"sql", "mysqladmin", "redis-cli", "docker"})


def _user_code(message: str) -> str:
    for word in message.split():
        if len(word) == USER_CODE_LENGTH and set(word) <= set(USER_CODE_ALPHABET):
            return word
    raise MachineError(f"no user code was shown:\n{message}")


def _free(port: int) -> int:
    for candidate in range(port, port + 50):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", candidate)):
                return candidate
    return 0


def _path(*first: Path) -> str:
    return os.pathsep.join([*map(str, first), os.environ.get("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")])
