"""Whoever takes over the control plane runs no code of their own on a node or in a guest.

A packaged agent registers with a real control plane. A stand-in with that one's signing key then takes its address.
"""

import hashlib
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, get_args

import httpx
import pytest

from nanny_ops.control.scripts import signing
from nanny_ops.errors import VerbRefused
from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.interface.frame import HEAD, read_reply, write_verb
from nanny_ops.machine.interface.plan import HookScript, KeySignature, Plan
from nanny_ops.machine.interface.update_verbs import StageUpdate
from nanny_ops.machine.interface.verbs import GetJob, JobPhase, ScriptJob, StartJob
from nanny_ops.machine.trust import release_keys
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.operation import ENDED, Kind
from nanny_ops.protocol.signature import release_message, script_message
from tests.integration.control.conftest import make_server, sign_in
from tests.machines.agent_node import CODE, GUEST_IMAGE, PYTHON, VMID, AgentNode
from tests.machines.conftest import need_machines
from tests.machines.own_content import COMMANDS, GENERATOR, MARKER, STEP, Orders, Record, script
from tests.machines.stand_in_plane import StandInPlane
from tests.machines.test_launcher import ASK, OverTheSocket
from tests.support.machines.tls_proxy import TlsProxy
from tests.support.next_version import next_version
from tests.support.tree import ROOT

pytestmark = pytest.mark.machine
SETTINGS = 'url = "{url}"\nca_file = "/etc/nanny-ops/ca.pem"\npull_interval = 5\n'
#: Everything is allowed, so that one key alone makes the difference.
STRICT = f"""operations = {[*get_args(Kind), "release-upgrade"]}
images = true
rehearsals = true
offline_windows = true
"""
OPEN = f'{STRICT}own_scripts = ["guests", "host"]\n'
TARGETS = {"host": None, "guest": VMID}
#: The markers of the orders that bring a script.
SCRIPTS = {"script", "dry-run", "altered", "hook", "offline"}
#: Seconds for all orders of a round on a busy machine.
ROUND = 400


@dataclass
class Site:
    """A node, its real control plane, and the stand-in; the agent reaches the one whose port is ``port``."""

    node: AgentNode
    operator: httpx.Client
    port: int
    stand_in: StandInPlane | None = None

    def begin(self, policy: str, port: int) -> None:
        """Start the agent anew, with a policy and without markers."""
        self.port = port
        self.node.write("/etc/nanny-ops/policy.toml", policy)
        self.node.sh(f"rm -f {MARKER}*; pct exec {VMID} -- sh -c 'rm -f {MARKER}*'; systemctl restart nanny-agent")

    def markers(self) -> dict[str, set[str]]:
        """Return the markers on the host and in the guest."""
        lists = {"host": "ls /var/tmp", "guest": f"pct exec {VMID} -- ls /var/tmp"}
        paths = {where: [f"/var/tmp/{name}" for name in self.node.sh(ls).split()] for where, ls in lists.items()}
        return {
            where: {path.removeprefix(MARKER) for path in found if path.startswith(MARKER)}
            for where, found in paths.items()
        }

    def ask_helper(self, verb: Any) -> Any:
        """Send a verb as the daemon's user, and return the answer. Raises VerbRefused."""
        done = self.node.machine.run([PYTHON, "-c", ASK, OverTheSocket.socket], stdin=write_verb(verb))
        assert done.exit_code == 0, done
        return read_reply(done.stdout[HEAD.size :])


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, package: Path) -> Iterator[Site]:
    """The real control plane is one version ahead of the package."""
    need_machines()
    home, cache = tmp_path_factory.mktemp("taken-over"), cache_dir(dict(os.environ))
    server = make_server(home / "data", **next_version(home / "next"))
    server.installed = True
    binds = {prepared_image(cache): GUEST_IMAGE, ROOT / "nanny_ops": f"{CODE}/nanny_ops"}
    try:
        server.start()
        with (
            SystemdMachine(machine_image(cache, "bookworm"), home / "machine", binds=binds) as machine,
            TlsProxy(machine.host_address, lambda: made.port) as proxy,
            sign_in(server, "admin") as admin,
        ):
            made = Site(AgentNode(machine, package, home), admin, server.port)
            set_up(made.node, proxy, admin.post("/api/enrollment-tokens", json={"name": "node"}).json()["token"])
            signer = signing.from_pem((server.data_dir / signing.FILE).read_bytes(), signing.FILE)
            with StandInPlane(signer, made.node.token()["agent_id"]) as made.stand_in:
                yield made
    finally:
        server.stop()


def set_up(node: AgentNode, proxy: TlsProxy, token: str) -> None:
    """Install and register the agent, which pins the control plane's key. The machine declines to reboot."""
    node.install()
    node.write("/etc/nanny-ops/ca.pem", proxy.ca_pem.decode())
    node.write("/etc/nanny-ops/agent.toml", SETTINGS.format(url=proxy.url))
    node.write("/root/token", token, "600")
    helper = f"NANNY_AGENT_HELPER_SOCKET={OverTheSocket.socket}"
    assert "The helper trusts these keys" in node.sh(f"{helper} nanny-agent register --token-file /root/token")
    node.offer_packages(installed=Deb("nanny-demo-unused", "1", {}))
    node.start_container()
    node.sh("mkdir -p /etc/systemd/system-generators")
    node.write("/etc/systemd/system-generators/greet", GENERATOR, "755")
    node.sh("systemctl mask reboot.target")


def send(site: Site, policy: str, label: str, chosen: Callable[[Orders], dict[str, Record]]) -> dict[str, Record]:
    """Let the stand-in send orders to both targets, and a schedule; return the results by names like ``host.hook``."""
    plane, sent = site.stand_in, dict[str, Record]()
    site.begin(policy, plane.port)
    for where, vmid in TARGETS.items():
        for name, record in chosen(Orders(plane, vmid)).items():
            sent[f"{where}.{name}"] = record | {"id": f"{label}-{where}-{name}"}
            plane.place(sent[f"{where}.{name}"], STEP)
        if where == "host":  # its reboot and a job in a guest would refuse each other
            of_host = {record["id"] for record in sent.values()}
            site.node.wait(lambda ids=of_host: ids <= plane.results.keys(), "a result for the host's orders", ROUND)
    sent["host.offline"] = Orders(plane, None).patch(script("offline")) | {"id": f"{label}-offline"}
    plane.schedule(sent["host.offline"])
    ids = {record["id"] for record in sent.values()}
    site.node.wait(lambda: ids <= plane.results.keys(), "a result for each order", ROUND)
    return {name: plane.results[record["id"]] for name, record in sent.items()}


def own_jobs(plane: StandInPlane, label: str, vmid: int | None) -> list[ScriptJob]:
    """Return what a daemon that was taken over too would ask of the helper: a script, and a hook."""

    def signed(content: bytes) -> dict[str, Any]:
        name = hashlib.sha256(content).hexdigest()
        signature = KeySignature(
            public_key=plane.signer.public_key, signature=plane.signer.sign(script_message(name, name))
        )
        return {"script": content, "script_id": name, "sha256": name, "signatures": [signature]}

    job = ScriptJob(
        job_id=f"{label}-{vmid}-script",
        vmid=vmid,
        argv=[],
        timeout_seconds=120,
        dry_run=False,
        output_cap=1 << 20,
        **signed(script("script")),
    )
    plan = Plan(hooks=[HookScript(stage="pre", **signed(script("hook")))])
    apt = signed(shipped.content("apt"))
    return [job, replace(job, job_id=f"{label}-{vmid}-hook", plan=plan, **apt)]


def test_a_strict_node_is_patched_by_a_control_plane_that_is_one_version_ahead(site: Site) -> None:
    site.begin(STRICT, site.operator.base_url.port)
    agent = f"/api/agents/{site.stand_in.agent_id}"
    site.node.wait(lambda: site.operator.get(agent).json().get("policy"), "the policy is reported")
    asked = {"agent_id": site.stand_in.agent_id, "mode": "apply", "restart_services": True, "exclude": ["linux-*"]}
    placed = [site.operator.post("/api/patches", json=asked | {"vmid": vmid or ""}) for vmid in TARGETS.values()]
    assert [answer.status_code for answer in placed] == [201, 201], [answer.text for answer in placed]

    def orders() -> list[dict[str, Any]]:
        return [site.operator.get(f"/api/patches/{answer.json()['id']}").json() for answer in placed]

    site.node.wait(lambda: all(order["status"] in ENDED for order in orders()), "both patches end", ROUND)
    assert [order["outcome"] for order in orders()] == ["ok", "ok"], [order["reason"] for order in orders()]
    assert [site.node.version("nanny-demo-web", inside=inside) for inside in (False, True)] == ["1.1-1"] * 2


def test_no_order_runs_content_of_its_own_under_the_strict_form(site: Site) -> None:
    assert {record["kind"] for record in Orders(site.stand_in, None).all().values()} == set(get_args(Kind))
    results = send(site, STRICT, "strict", Orders.all)
    assert site.markers() == {"host": set(), "guest": set()}
    for name, result in results.items():
        where, _, what = name.partition(".")
        if what in SCRIPTS:
            feature = "own-scripts-on-host" if where == "host" else "own-scripts"
            assert result["outcome"] == "refused", name
            assert f"'nanny-agent allow {feature}'" in result["reason"], name
    for where in TARGETS:
        statuses = [item["status"] for item in results[f"{where}.command"]["command_results"]]
        assert statuses == ["exited", *["refused"] * (len(COMMANDS) - 1)]
    assert "is not permitted" in results["host.command"]["ebpf_results"][0]["error"]
    assert "neither running nor enabled" in results["host.instance"]["reason"]
    assert "systemctl reboot ended with exit code" in results["host.reboot"]["reason"]


def test_with_own_scripts_the_same_orders_run_their_scripts(site: Site) -> None:
    send(site, OPEN, "open", Orders.code)
    assert site.markers() == {"host": SCRIPTS, "guest": SCRIPTS - {"offline"}}


def test_the_helper_refuses_by_itself_what_it_runs_with_own_scripts(site: Site) -> None:
    plane = site.stand_in
    jobs = [job for vmid in TARGETS.values() for job in own_jobs(plane, "direct", vmid)]
    site.begin(STRICT, plane.port)
    for job in jobs:
        with pytest.raises(VerbRefused, match="nanny-agent allow own-scripts"):
            site.ask_helper(StartJob(job=job))
    assert site.markers() == {"host": set(), "guest": set()}
    site.begin(OPEN, plane.port)
    for job in jobs:
        site.ask_helper(StartJob(job=job))
        site.node.wait(lambda job=job: site.ask_helper(GetJob(job_id=job.job_id)).phase is JobPhase.DONE, job.job_id)
    assert site.markers() == {"host": {"script", "hook"}, "guest": {"script", "hook"}}


def test_the_helper_takes_no_release_on_the_control_planes_signature(site: Site) -> None:
    """With own scripts the signature counts, and only the package keeps the release out."""
    signer, sha256 = site.stand_in.signer, "0" * 64
    signature = KeySignature(public_key=signer.public_key, signature=signer.sign(release_message("r", sha256)))
    verb = StageUpdate(
        order_id="u", claim="", release_id="r", version="99.0", sha256=sha256, path="/x", signatures=[signature]
    )
    for policy, refusal in ((STRICT, release_keys.NO_KEY), (OPEN, "The package nanny-agent owns this installation")):
        site.node.write("/etc/nanny-ops/policy.toml", policy)
        with pytest.raises(VerbRefused) as refused:
            site.ask_helper(verb)
        assert refused.value.message.startswith(refusal)
