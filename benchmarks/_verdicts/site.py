"""One node of the lab with real containers, its agent and a control plane, cut off from every network."""

import contextlib
import os
import secrets
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

import httpx

from benchmarks._verdicts import openrc_image
from nanny_ops.cli.node.join import allowance
from nanny_ops.cli.node.join.features import changed
from nanny_ops.errors import MachineError
from nanny_ops.lab.child_process import Child, Children, nursery
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests.docker_image import equip
from nanny_ops.lab.guests.docker_variant import DEBIAN, Variant
from nanny_ops.lab.images.image import cache_dir, must
from nanny_ops.lab.isolation import isolated
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.protocol.pve.pve_access import CLONE_POOL

BIN = Path(sys.executable).parent
EMAIL = "bench@example.com"
#: The network is the benchmark's own, so the port is free, and all guests can have the same address.
PORT, ADDRESS = 8000, "198.51.100.2"
URL = f"http://127.0.0.1:{PORT}"
#: Seconds for a program to start, and for a command, which may be a whole patch with a rollback.
START, COMMAND = 300, 1800
#: Runs a program with a network, a host name, mounts and processes of its own; the shell reaps orphans.
APART = ("unshare", "--net", "--uts", "--pid", "--mount-proc", "--fork", "--kill-child", "sh", "-c", '"$@"; exit', "-")


@dataclass(frozen=True)
class Site:
    """The open lab; the control plane and the agent run within :meth:`product`."""

    lab: Lab
    home: Path
    password: str
    #: Whether the node allows rehearsals.
    has_clones: bool = False
    #: The agent while it runs, and what starts it again.
    agents: list[tuple[Child, Callable[[], Child]]] = field(default_factory=list)
    #: The admin's access tokens, by the minute of their sign-in.
    tokens: dict[int, str] = field(default_factory=dict)

    @property
    def environ(self) -> dict[str, str]:
        path = f"{self.lab.nodes[0].bin_dir}:{BIN}:/usr/sbin:/usr/bin:/sbin:/bin"
        return isolated({"PATH": path, "HOME": str(self.home), "LANG": "C.UTF-8"}, self.home)

    def boot(self, vmid: int, image: Path, registry: str = "", docker: Variant = DEBIAN) -> None:
        """Create a container from an image, and start it; with a ``registry`` it runs Docker. Raises MachineError."""
        container = self.lab.power.container(vmid)
        container.create(image, self.lab.cluster.guests[vmid].name, systemd=True, address=f"{ADDRESS}/24")
        (container.rootfs / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
        if (image / "usr/sbin/openrc").exists():
            container.configure(openrc_image.HALT)
        if registry:
            equip(container, self.home / "registries" / registry)
            docker.write(container.rootfs, cache_dir(dict(os.environ)))
        self.lab.start(vmid)

    def kill_and_start_agent(self) -> None:
        """Kill the agent, and start it again."""
        agent, start = self.agents.pop()
        agent.end(grace=0)
        self.agents.append((start(), start))

    def run(self, *argv: str, stdin: str = "", **variables: str) -> "subprocess.CompletedProcess[str]":
        """Run a program of the node."""
        environ = self.environ | variables
        return subprocess.run(
            argv,
            input=stdin,
            env=environ,
            text=True,
            errors="replace",
            capture_output=True,
            timeout=COMMAND,
            check=False,
        )

    def command(self, *words: str) -> "subprocess.CompletedProcess[str]":
        """Run ``nanny-ops`` as the admin."""
        return self.run("nanny-ops", *words, NANNY_URL=URL, NANNY_TOKEN=self._token())

    def get(self, path: str) -> httpx.Response:
        """Read from the control plane as the admin. Raises httpx.HTTPError."""
        headers = {"Authorization": f"Bearer {self._token()}"}
        return _client().get(path, headers=headers).raise_for_status()

    def await_report(self, vmid: int) -> None:
        """Wait until the control plane knows that a guest runs. Raises MachineError."""

        def reported() -> bool:
            guests = self.get("/api/proxmox/guests?limit=500").json()["items"]
            return any((guest["vmid"], guest["status"]) == (vmid, "running") for guest in guests)

        _await(reported, f"the agent's report of guest {vmid}")

    @contextlib.contextmanager
    def product(
        self, logs: Path, jobs: int, plane: Mapping[str, str] | None = None, features: Sequence[str] = ("images",)
    ) -> Iterator[None]:
        """Run the control plane and the agent, which patch ``jobs`` guests at a time. Raises MachineError.

        ``plane`` has further variables for the control plane. The node has the installer's policy, and ``features``.
        """
        for name in ("control-plane", "agent"):
            (logs / f"{name}.log").unlink(missing_ok=True)  # an earlier run's "ready" must not count
        with nursery(logs) as children:
            self._start_plane(children, jobs, plane or {})
            self._start_agent(children, [*features, "rehearsals"] if self.has_clones else features)
            yield

    def _token(self) -> str:
        """Sign in anew each minute, since a run outlasts a token."""
        minute = int(time.monotonic() // 60)
        if minute not in self.tokens:
            self.tokens[minute] = self._sign_in()
        return self.tokens[minute]

    def _sign_in(self) -> str:
        login = {"email": EMAIL, "password": self.password}
        answer = _client().post("/api/auth/login", json=login)
        return str(answer.raise_for_status().json()["access_token"])

    def _start_plane(self, children: Children, jobs: int, further: Mapping[str, str]) -> None:
        settings = {"NANNY_DATA_DIR": str(self.home / "control"), "NANNY_SURVEY_HOURS": "0", "NANNY_RATE_LIMITS": "off"}
        settings |= {"NANNY_PATCH_NODE_LIMIT": str(jobs), "NANNY_PATCH_STORAGE_LIMIT": str(jobs)}
        add = ("user", "add", "--local", "--email", EMAIL, "--role", "admin", "--password-stdin")
        self.run("nanny-ops", *add, stdin=self.password, **settings).check_returncode()
        serve = [str(BIN / "nanny-ops"), "serve", "--port", str(PORT)]
        children.start("control-plane", serve, {**self.environ, **settings, **further}).await_line("ready", START)

    def _start_agent(self, children: Children, features: Sequence[str]) -> None:
        lab = self.lab.announcement()
        enrollment = self.command("enrollment-token", "add", "--name", "pve1")
        enrollment.check_returncode()
        # The node is this machine, so the policy allows only the guests.
        policy = f"{allowance.policy_text(allowance.DEFAULT)}{allowance.STRICT}\ntargets = {self.lab.real_vmids()}\n"
        files = {
            "POLICY": changed(policy, features, allow=True),
            "ENROLLMENT_TOKEN": enrollment.stdout.split()[-1],
            "PVE_TOKEN": f"{lab['admin_token_id']}={lab['admin_token_secret']}\n",
        }
        settings = {"STATE_DIR": str(self.home / "agent"), "PVE_URL": lab["url"], "PVE_CA_FILE": lab["ca_file"]}
        settings["PMXCFS_ROOT"] = lab["pmxcfs_root"]
        settings["PROXMOX_INTERVAL"] = "30"
        for name, text in files.items():
            (self.home / name).touch(0o600)
            (self.home / name).write_text(text)
            settings[f"{name}_FILE"] = str(self.home / name)
        environ = {f"NANNY_AGENT_{name}": value for name, value in settings.items()} | {"NANNYAPI_URL": URL}
        start = partial(children.start, "agent", [str(BIN / "nanny-agent"), "run"], self.environ | environ)
        self.agents.append((start(), start))


def run_apart(argv: Sequence[str]) -> int:
    """Run the program that opens the site, and return its exit code; all that it has started ends with it."""
    return subprocess.run([*APART, *argv], check=False).returncode


@contextlib.contextmanager
def site(home: Path, count: int, *, has_clones: bool = False) -> Iterator[Site]:
    """Open a lab with room for ``count`` containers, in a program of :func:`run_apart`. Raises MachineError."""
    if os.getppid() != 1 or [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en"))]:
        raise MachineError("The site opens only in namespaces of its own.")
    must(["ip", "link", "set", "lo", "up"], START)
    must(["mount", "-t", "tmpfs", "tmpfs", "/run"], START)
    socket.sethostname("pve1")
    plan = LabPlan(nodes=1, guests=(count + 1) * 3 // 2 + 1, real=count, version="9.2")
    with Lab(plan, home, home / "cache", whole=False) as lab:
        storages = lab.cluster.storages
        thin = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), options={}, volumes={})
        storages[thin.name] = thin  # a directory has no snapshots
        for vmid in lab.real_vmids():
            lab.cluster.update(vmid, rootfs=f"{thin.name}:vm-{vmid}-disk-0,size=4G")
        if has_clones:
            lab.cluster.pools[CLONE_POOL] = Pool(CLONE_POOL)
        yield Site(lab, home, secrets.token_urlsafe(24), has_clones)


@cache
def _client() -> httpx.Client:
    """Return the one client; each new one would read all authorities' certificates."""
    return httpx.Client(base_url=URL, timeout=START, trust_env=False, limits=httpx.Limits(max_keepalive_connections=0))


def _await(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + START
    while not condition():
        if time.monotonic() > deadline:
            raise MachineError(f"Not within {START} s: {what}.")
        time.sleep(2)
