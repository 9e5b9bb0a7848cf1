"""A lab: a simulated Proxmox VE cluster with real containers, opened and closed as a unit."""

import json
import os
import secrets
import shlex
import ssl
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qsl

from nanny_ops.errors import SettingsError
from nanny_ops.lab import cleanup, fault_injection
from nanny_ops.lab.commands import bind_snapshot, lab_client, pct
from nanny_ops.lab.fixtures import populate
from nanny_ops.lab.fleet import LabPlan, draw_guests, draw_nodes, stopped_at_first
from nanny_ops.lab.guests import demo_guest, lxc
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.guests.power import LabPower
from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.lab.guests.vm_simulation import SimulatedInside
from nanny_ops.lab.images.apt_repository import AptRepository
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.pve import routes
from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.certificate import Authority
from nanny_ops.lab.pve.conf import ConfTree
from nanny_ops.lab.pve.endpoint import snapshot
from nanny_ops.lab.pve.fault import Faults
from nanny_ops.lab.pve.ha_manager import Manager
from nanny_ops.lab.pve.server import Reply, Request, Server
from nanny_ops.lab.pve.state.access import ROOT, Access, Grant, Token, User
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.guest import Figures, Guest
from nanny_ops.lab.pve.state.guest_agent import Programs
from nanny_ops.lab.pve.state.task import RealisticPace, Tasks

AGENT_TOKEN = "nanny@pve!agent"
ADMIN_TOKEN = "root@pam!lab"
POWERLESS_TOKEN = "nanny@pve!nopriv"
#: Program in a ``bin_dir`` -> the module that simulates it, and its first arguments.
PROGRAMS: dict[str, tuple[str, tuple[str, ...]]] = {
    "pct": ("pct", ()),
    "qm": ("qm", ()),
    "pvesh": ("pvesh", ()),
    "ha-manager": ("ha_command", ()),
    "pveum": ("pveum", ()),
    "pveam": ("pveam", ()),
    "perl": ("bind_snapshot", ()),
    "pve8to9": ("pve8to9", ()),
    "pvecm": ("pvecm", ("pvecm",)),
    "pveversion": ("pvecm", ("pveversion",)),
}


@dataclass(frozen=True)
class LabNode:
    """One node as a client needs it: its name, its API's address, and the directory of its ``pct``."""

    name: str
    url: str
    bin_dir: Path


@dataclass
class Lab:
    """A lab below ``directory``; use it as a context manager, or :meth:`open` and :meth:`close` it.

    With ``refusal_delay`` (seconds) tests make a 401 come at once. ``cache`` holds what outlives a lab.
    """

    plan: LabPlan
    directory: Path
    cache: Path = field(default_factory=lambda: cache_dir(dict(os.environ)))
    mirror: str = ""
    refusal_delay: float = 3.0
    lab_id: str = field(default_factory=lambda: secrets.token_hex(3))
    nodes: list[LabNode] = field(default_factory=list)
    #: Faults between clients and nodes; they can be added and cleared while the lab is open.
    faults: Faults = field(default_factory=Faults)
    #: Seconds by which the installation's clock is ahead.
    skew: float = 0.0
    #: How long tasks take, as a fraction of their time on a real node.
    pace: float = 0.1
    #: Whether opening waits for the image of the real containers; else :meth:`add_containers` makes and starts them.
    whole: bool = True

    def __post_init__(self) -> None:
        """Generate the cluster; nothing is started."""
        self.plan.check()
        self.home = self.directory / f"lab-{self.lab_id}"
        self.prefix = f"nanny-{self.lab_id}"
        self.authority = Authority(self.home)
        self.power = LabPower(self.home, self.prefix, Figures(self.now))
        self._contexts: dict[str, ssl.SSLContext] = {}
        nodes = {node.name: node for node in draw_nodes(self.plan, self.now())}
        self.cluster = Cluster("labcluster", self.plan.version, nodes, self.power, ConfTree(self.home))
        self.access = _access(self.plan.version)
        self.tokens = self.access.tokens
        self.tasks = Tasks(self.now, RealisticPace(self.pace))
        self.api = Api(self.cluster, self.access, self.tasks, routes.ROUTES, self.now, self.refusal_delay)
        self.inside = SimulatedInside(self.power)
        self.api.programs = Programs(self.inside, self.inside.spawn)
        self.server, self.manager = Server(), Manager(self.api)

    def __enter__(self) -> Self:
        """Open the lab."""
        self.open()
        return self

    def __exit__(self, *_failure: object) -> None:
        """Close the lab."""
        self.close()

    def open(self) -> None:
        """Create the guests, start them and the API. Raises SettingsError, MachineError; leaves nothing behind then."""
        if self.plan.real and (missing := lxc.missing()):
            raise SettingsError("Real containers are not possible here. " + " ".join(missing))
        self.home.mkdir(parents=True)
        cleanup.LabRecord(self.lab_id, os.getpid(), cleanup.start_ticks(os.getpid()), str(self.home)).write(self.cache)
        with _undo(self.close):
            self._make_guests()
            self._serve()
            self.manager.run()

    def add_containers(self, *configuration: str) -> None:
        """Create and start the real containers of a lab opened without them, with further lines for LXC.

        Raises SettingsError, MachineError.
        """
        image = demo_guest.prepared_image(self.cache, self.mirror)
        for vmid in self.real_vmids():
            self.power.container(vmid).create(image, self.cluster.guests[vmid].name)
            if configuration:  # a lab on whole machines keeps the file inside of them
                self.power.container(vmid).configure(*configuration)
            self.start(vmid)

    def close(self) -> None:
        """Stop everything and remove it; safe to call twice."""
        self.manager.close()
        self.tasks.close()
        self.inside.close()
        self.server.close()
        cleanup.clear(self.home)
        cleanup.LabRecord(self.lab_id, 0, 0, "").forget(self.cache)

    def now(self) -> float:
        """Return the installation's time, in seconds since the epoch."""
        return time.time() + self.skew

    def cause(self, *faults: str) -> None:
        """Inject faults, in the syntax of ``lab up --fault``. Raises SettingsError."""
        for text in faults:
            fault_injection.cause(self, fault_injection.parse(text))

    @property
    def ca_file(self) -> Path:
        """Return the file with the certificate of the cluster's authority."""
        return self.authority.file

    @property
    def token_id(self) -> str:
        """Return the token made for an agent: the role PVEAuditor at the top."""
        return AGENT_TOKEN

    @property
    def token_secret(self) -> str:
        """Return that token's secret."""
        return self.tokens[AGENT_TOKEN].secret

    def pmxcfs_root(self, node: str) -> Path:
        """Return the folder that stands for a node's ``/etc/pve``; an agent with it reads as an installed one does."""
        return self.home / "pmxcfs" / node

    def guest(self, vmid: int) -> Container | SimulatedGuest:
        """Return the backend of a container; its ``rootfs`` is the directory of its files."""
        return self.power.backend(self.cluster.guests[vmid])

    def repository(self, vmid: int) -> AptRepository:
        """Return the apt repository inside a real container, to add packages to; run ``apt-get update`` there after."""
        return AptRepository(demo_guest.repository_in(self.guest(vmid).rootfs))

    def real_vmids(self) -> list[int]:
        """Return the ids of the real containers."""
        return [guest.vmid for guest in self.cluster.list_guests(kind="lxc") if guest.real]

    def start(self, vmid: int) -> None:
        """Start a guest."""
        self.power.start(self.cluster.guests[vmid])

    def stop(self, vmid: int) -> None:
        """Stop a guest at once."""
        self.power.stop(self.cluster.guests[vmid])

    def migrate(self, vmid: int, node: str) -> None:
        """Move a guest to another node."""
        self.cluster.migrate(vmid, node)

    def destroy(self, vmid: int) -> None:
        """Remove a guest."""
        self.stop(vmid)
        self.cluster.destroy(vmid)

    def renew_authority(self) -> None:
        """Regenerate the cluster's CA and the certificates of all nodes."""
        self.authority.renew()
        for name in self.cluster.nodes:
            self.authority.issue(name, *self._names(name))
            self._restart_proxy(name)

    def upload_certificate(self, node: str, *names: str) -> None:
        """Give a node's API a certificate for ``names`` only, from another CA, like one from ACME."""
        self.authority.upload(node, *names)
        self._restart_proxy(node)

    def announcement(self) -> dict[str, Any]:
        """Return what ``lab up`` prints when ready."""
        admin = self.tokens[ADMIN_TOKEN]
        return {
            "url": self.nodes[0].url,
            "token_id": self.token_id,
            "token_secret": self.token_secret,
            "ca_file": str(self.ca_file),
            "bin_dir": str(self.nodes[0].bin_dir),
            "pmxcfs_root": str(self.pmxcfs_root(self.nodes[0].name)),
            "real": bool(self.real_vmids()),
            "admin_token_id": admin.token_id,
            "admin_token_secret": admin.secret,
            "nodes": [{"name": node.name, "url": node.url, "bin_dir": str(node.bin_dir)} for node in self.nodes],
            "guests": [self._announce(guest) for guest in self.cluster.list_guests()],
        }

    def _announce(self, guest: Guest) -> dict[str, Any]:
        backend = "figures" if guest.kind == "qemu" else "container" if guest.real else "simulated"
        return {"vmid": guest.vmid, "kind": guest.kind, "node": guest.node, "name": guest.name, "behind": backend}

    @property
    def trees(self) -> tuple[ConfTree, ...]:
        """Return the directories that hold the cluster's files."""
        return (ConfTree(self.home),)

    def _write_members(self, quorate: bool) -> None:
        for tree in self.trees if self.home.is_dir() else ():
            tree.write_members(self.cluster.name, list(self.cluster.nodes), quorate=quorate)

    def _make_guests(self) -> None:
        self.cluster.members = self._write_members
        self._write_members(self.cluster.quorate)
        (self.home / "lxc").mkdir()
        # Simulated guests of a lab that root opens run as nobody, who must be able to reach their directories.
        elsewhere = Path(tempfile.mkdtemp(prefix=f"{self.prefix}-simulated-"))
        (self.home / "simulated").symlink_to(elsewhere)
        elsewhere.chmod(0o711)
        for node in self.cluster.nodes:
            (self.home / "nodes" / node / "lxc").mkdir(parents=True)
            ConfTree(self.home).mount(node, self.pmxcfs_root(node))
        for guest in draw_guests(self.plan):
            self.cluster.create(guest)
            if guest.kind == "lxc" and not guest.real:
                demo_guest.make_simulated(self.power.simulated(guest.vmid), guest.name)
            if not (guest.real or stopped_at_first(guest)):
                self.power.start(guest)
        if self.plan.real and self.whole:
            self.add_containers()
        populate(self.cluster, self.plan.seed, self.now())

    @property
    def address(self) -> str:
        """Return the address on which the API serves."""
        return "127.0.0.1"

    def _names(self, _node: str) -> tuple[str, ...]:
        """Return further names and addresses for a node's certificate."""
        return ()

    def _serve(self) -> None:
        self.authority.write()
        self.server.start()
        for name in self.cluster.nodes:
            context, _ = self.authority.issue(name, *self._names(name))
            self._contexts[name] = context
            self._restart_proxy(name)
            port = self.server.listen(self.faults.around(name, self.api.node(name)), context, self.address)
            self.nodes.append(LabNode(name, f"https://{self.address}:{port}", self._write_programs(name)))
        self._serve_programs()

    def _restart_proxy(self, name: str) -> None:
        """Reload a node's certificate from its files."""
        self.authority.load(self._contexts[name], name)
        self.api.certificates[name] = description = self.authority.described(name)
        self.cluster.nodes[name].fingerprint = description[-1]["fingerprint"]

    def _serve_programs(self) -> None:
        """Serve the programs in the ``bin_dirs``: as root, on a separate port without faults."""
        password = self.access.users[ROOT].password = secrets.token_urlsafe(24)
        nodes = {name: self.api.node(name) for name in self.cluster.nodes}
        first = next(iter(nodes))

        def answer(request: Request) -> Reply:
            if request.target.startswith(lab_client.OWN_PATHS):
                given = request.headers.get(lab_client.PASSWORD_HEADER.lower(), "")
                return self._change(request, given, password)
            return nodes[request.headers[lab_client.NODE_HEADER.lower()]](request)

        port = self.server.listen(answer, self._contexts[first], self.address)
        lab_client.Key(port, str(self.ca_file), password, self.plan.version, self.address).write(self.home)

    def _change(self, request: Request, given: str, password: str) -> Reply:
        if not secrets.compare_digest(given, password):
            return Reply(403, "only for the lab's own programs", b"")
        if request.target == lab_client.BIND_SNAPSHOT:
            upid = snapshot.without_binds(self.api, **dict(parse_qsl(request.body.decode())))
            return Reply(200, "OK", json.dumps({"data": upid}).encode())
        verb, name = request.target.split("/")[-2:]
        if request.target.startswith(lab_client.UNLOCK):
            self.cluster.update(int(name), lock=None)
        elif name not in self.cluster.nodes:
            return Reply(500, f"no such cluster node '{name}'", b"")
        elif verb == "enable":
            self.cluster.ha_maintenance.add(name)
        else:
            self.cluster.ha_maintenance.discard(name)
        return Reply(200, "OK", b"{}")

    def _write_programs(self, node: str) -> Path:
        directory = self.home / "bin" / node
        directory.mkdir(parents=True)
        write_programs(directory, [sys.executable, "-I"], pct.Node(self.home, node, self.prefix))
        return directory


def write_programs(directory: Path, python: Sequence[str], node: pct.Node) -> None:
    """Write the scripts that start the simulated programs of a node."""
    for program, (module, first) in PROGRAMS.items():
        fixed = [*python, "-m", f"nanny_ops.lab.commands.{module}", str(node.directory), node.name, node.prefix, *first]
        shortcut = {"pct": pct.exec_in_shell(node), "perl": bind_snapshot.OTHER_SCRIPTS}.get(program, "")
        script = directory / program
        script.write_text(f'#!/bin/sh\nunset PWD\n{shortcut}exec {shlex.join(fixed)} "$@"\n')
        script.chmod(0o755)


def _access(release: str) -> Access:
    """Return a lab's accounts: an agent that may read, an administrator, and a token without privileges."""
    access = Access(release)
    access.users["nanny@pve"] = User("nanny@pve")
    for token_id, privsep in ((AGENT_TOKEN, False), (ADMIN_TOKEN, False), (POWERLESS_TOKEN, True)):
        access.tokens[token_id] = Token(token_id, secrets.token_urlsafe(24), privsep=privsep)
    access.grants.append(Grant("/", "nanny@pve", "PVEAuditor"))
    return access


@contextmanager
def _undo(close: Any) -> Iterator[None]:
    """Close what was half opened when opening fails or is interrupted."""
    done = False
    try:
        yield
        done = True
    finally:
        if not done:
            close()
