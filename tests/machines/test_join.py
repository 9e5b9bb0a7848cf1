"""The join line on a cluster of two machines, from a refused line to the undo."""

import logging
import os
import re
import shutil
import ssl
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.lab.images.image import cache_dir
from release.package import debian_version
from release.source import version_of
from tests.machines import new_cluster
from tests.machines.admin_terminal import Answer, Terminal
from tests.machines.conftest import need_machines
from tests.support.machines.machine_lab import MachineLab
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.molecule.testbed_plane import serve_plane
from tests.support.processes import TIME_LIMIT
from tests.support.tiers import SUITES
from tests.support.waiting import until

# All steps are one test, which may also have to build the package.
pytestmark = [pytest.mark.machine, pytest.mark.timeout(2400)]
#: Debian -> the Proxmox VE that is based on it, and its privilege for programs in virtual machines.
RELEASES = {"bookworm": ("8.4", "VM.Monitor"), "trixie": ("9.2", "VM.GuestAgent.Unrestricted")}
NODES = ("pve1", "pve2")
READER, WORKER = "nanny-ops-read@pve", "nanny-ops-job@pve"
POLICY, READ_TOKEN = "/etc/nanny-ops/policy.toml", "/etc/credstore/nanny-agent.pve-token"
PATIENCE = 600.0
log = logging.getLogger(__name__)


@dataclass
class Site:
    """The cluster, and an admin's client of the control plane."""

    testbed: Testbed
    lab: MachineLab
    http: httpx.Client
    package: Path
    privilege: str

    def line(self) -> str:
        return str(self.http.post("/api/join", json={}).raise_for_status().json()["line"])

    def sh(self, command: str, node: str = "pve1") -> tuple[int | None, str]:
        done = self.lab.machines[node].run(["sh"], stdin=f"exec 2>&1; {command}".encode(), timeout=PATIENCE)
        log.info("%s# %s\n%s", node, command, done.stdout.decode())
        return done.exit_code, done.stdout.decode()

    def must(self, command: str, node: str = "pve1") -> str:
        code, said = self.sh(command, node)
        assert code == 0, said
        return said

    def ours(self) -> list[str]:
        access = self.lab.access
        return sorted(
            name for name in (*access.users, *access.tokens, *access.custom) if re.match("nanny-ops|NannyOps", name)
        )

    def is_untouched(self, node: str = "pve1") -> bool:
        left = "ls -d /opt/nanny-agent /etc/nanny-ops /etc/credstore/nanny-* /var/lib/nanny* /var/cache/nanny-*"
        return self.sh(f"{left} 2>/dev/null", node)[1] == ""

    def agents(self) -> dict[str, dict[str, Any]]:
        return {row["hostname"]: row for row in self.http.get("/api/agents").json()["items"] if not row["revoked_at"]}

    def problems(self, text: str) -> list[dict[str, str]]:
        return [row for row in self.agents()["pve1"]["problems"] if text in row["text"]]


@pytest.fixture(params=SUITES)
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, package: Path) -> Iterator[Site]:
    need_machines()
    (release, privilege), home = RELEASES[request.param], tmp_path_factory.mktemp("join")
    binds = {str(new_cluster.lend_curl(tmp_path_factory.mktemp("curl"))): new_cluster.CURL}
    machines = [MachinePlan(name, image=request.param, lab=True, binds=binds) for name in NODES]
    with ExitStack() as stack:
        plan = TestbedPlan(machines, control_plane=False, proxmox=release)
        testbed = stack.enter_context(Testbed(plan, home, cache_dir(dict(os.environ))))
        assert testbed.proxmox is not None
        new_cluster.make_like_new(testbed, dhcp=False)
        plane = stack.enter_context(serve_plane(home / "plane", testbed.proxmox.address, checks=True))
        (home / "plane/packages").mkdir()
        offered = Path(shutil.copy(package, home / "plane/packages"))
        headers = {"Authorization": f"Bearer {plane.token_file.read_text().strip()}"}
        verify = ssl.create_default_context(cafile=str(plane.ca_file))
        http = stack.enter_context(httpx.Client(base_url=plane.url, verify=verify, headers=headers, timeout=TIME_LIMIT))
        yield Site(testbed, testbed.proxmox, http, offered, privilege)


def test_a_cluster_is_joined_by_the_line_and_left_again(site: Site) -> None:
    """Each step begins with what the one before has left."""
    failed_precondition_changes_nothing(site)
    join_resumes_after_a_failure_and_rejects_a_wrong_host_key(site)
    interactive_join_enrolls_the_cluster_and_prints_updates(site)
    allow_guests_policy_permits_guest_patches_but_not_the_host(site)
    the_line_has_made_the_nodes_strict_and_one_command_changes_that(site)
    a_package_on_the_node_joins_the_cluster_without_a_download(site)
    repeated_join_changes_nothing(site)
    join_upgrades_an_older_package_and_keeps_a_newer_one(site)
    command_suggested_for_a_limited_agent_fixes_it(site)
    leave_removes_the_agents_and_their_proxmox_access(site)


def failed_precondition_changes_nothing(site: Site) -> None:
    line, content = site.line(), site.package.read_bytes()
    site.package.write_bytes(content + b"\n")
    code, said = site.sh(f"{line} --allow guests --yes")
    site.package.write_bytes(content)
    assert code == 1, said
    assert "did NOT match" in said

    revoked = site.http.post("/api/join", json={}).json()
    site.http.post(f"/api/enrollment-tokens/{revoked['token_id']}/revoke").raise_for_status()
    code, said = site.sh(f"{revoked['line']} --allow guests --yes")
    assert code == 1, said
    assert "has expired or was revoked" in said

    code, said = site.sh(f"{line} --allow guests")
    assert code == 2, said
    assert site.privilege in said
    assert "give --yes" in said

    site.lab.cluster.set_online("pve2", online=False)
    code, said = site.sh(f"{line} --allow guests --yes")
    site.lab.cluster.set_online("pve2", online=True)
    assert code == 1, said
    assert "no quorum" in said
    assert site.is_untouched()
    assert site.ours() == []
    assert site.agents() == {}


def join_resumes_after_a_failure_and_rejects_a_wrong_host_key(site: Site) -> None:
    line, known = site.line(), "/etc/pve/nodes/pve2/ssh_known_hosts"
    site.must("mkdir -p /etc/credstore && mount -t tmpfs -o ro none /etc/credstore")
    code, said = site.sh(f"{line} --allow guests --yes")
    site.must("umount /etc/credstore")
    assert code == 1, said
    assert "This step failed: Create the API token" in said
    assert "run this again" in said
    assert site.agents() == {}

    site.must(f"cp {known} /root/known && echo pve2 $(cat /root/.ssh/authorized_keys) >{known}")
    code, said = site.sh(f"{line} --allow guests --yes --cluster --wait 0")
    site.must(f"cp /root/known {known}")
    assert code == 1, said
    assert "Install the package" not in said
    assert "Replace the API token" in said
    assert "Host key verification failed" in said
    assert "Not joined: pve2" in said
    assert list(site.agents()) == ["pve1"]
    assert site.is_untouched("pve2")


def interactive_join_enrolls_the_cluster_and_prints_updates(site: Site) -> None:
    site.must(f"rm {POLICY}")
    testbed, answers = site.testbed, (Answer(r"Choose 1, 2 or 3 \[2\]: $", "2"), Answer(r"\[y/N\]: $", "y"))
    ssh = ["ssh", "-t", "-o", f"UserKnownHostsFile={testbed.known_hosts}", "-i", str(testbed.key_file)]
    terminal = Terminal([*ssh, f"root@{testbed.machines['pve1'].address}"], answers, {**os.environ, "TERM": "xterm"})
    try:
        said = terminal.type(f"{site.line()} --cluster")
    finally:
        terminal.close()
    log.info("%s", said)
    assert "pve1, pve2 have joined." in said
    for guest in site.lab.cluster.guests.values():
        if guest.real:
            assert re.search(rf"{guest.vmid} +{guest.name} +{guest.node} +\d+ updates", said)
    assert not any(token.secret in said for token in site.lab.access.tokens.values())
    agents = site.agents()
    assert sorted(agents) == list(NODES)
    for agent in agents.values():
        assert agent["problems"] == []
        assert agent["health_status"] == "healthy"
    assert site.privilege in site.lab.access.custom["NannyOpsJob"]
    assert "nanny-ops-job@pve!node-pve2=" in site.must("cat /etc/nanny-ops/pve-job-token", "pve2")
    assert site.must(f"stat -c %a {READ_TOKEN} /etc/nanny-ops/pve-job-token {POLICY}").split() == ["600", "600", "644"]


def allow_guests_policy_permits_guest_patches_but_not_the_host(site: Site) -> None:
    order = {"agent_id": site.agents()["pve1"]["agent_id"], "mode": "apply"}
    refused = site.http.post("/api/patches", json=order)
    assert refused.status_code == 409
    assert "changes of the target host" in refused.text
    vmid = next(guest.vmid for guest in site.lab.cluster.list_guests(node="pve1") if guest.real)
    placed = site.http.post("/api/patches", json=order | {"vmid": vmid, "protect": "require-snapshot"})
    path = f"/api/patches/{placed.raise_for_status().json()['id']}"
    until(lambda: site.http.get(path).json()["outcome"], "the patch has ended", seconds=PATIENCE)
    found = site.http.get(path).json()
    assert found["outcome"] == "ok", found


def the_line_has_made_the_nodes_strict_and_one_command_changes_that(site: Site) -> None:
    def policies() -> list[str]:
        return [site.must(f"cat {POLICY}", node) for node in NODES]

    before = policies()
    for text in before:
        assert text.endswith("\nown_scripts = []\n")
    assert "The policy is strict" in site.must("nanny-agent status")
    features = "images updaters rehearsals bind-snapshots release-upgrades own-scripts --cluster --yes"
    site.must(f"nanny-agent allow {features}")
    assert site.must("nanny-agent allow --cluster").count(" not allowed ") == 4, "own scripts and downgrades of hosts"
    assert "NannyOpsClone" in site.ours()
    assert "not strict" in site.must("nanny-agent status", "pve2")
    assert site.must(f"{site.line()} --allow guests --cluster --yes --wait 0").count("needs no change") == 2
    site.must(f"nanny-agent withdraw {features}")
    withdrawn = "images = false\nupdaters = false\nrehearsals = false\nbind_snapshots = false\n"
    assert policies() == [text + withdrawn for text in before]
    assert "NannyOpsClone" not in site.ours()


def a_package_on_the_node_joins_the_cluster_without_a_download(site: Site) -> None:
    site.must("nanny-agent leave --yes", "pve2")
    made = site.http.post("/api/join", json={}).json()
    shutil.copy(site.package, site.lab.machines["pve1"].rootfs / "root/agent.deb")
    aside = site.package.rename(site.package.with_suffix(".aside"))
    try:
        site.must(
            f"NANNY_JOIN_TOKEN={made['token']} nanny-agent join --package /root/agent.deb --cluster --yes --wait 1"
        )
    finally:
        aside.rename(site.package)
    assert sorted(site.agents()) == list(NODES)
    assert "The policy is strict" in site.must("nanny-agent policy", "pve2"), "as the node that has joined it"


def repeated_join_changes_nothing(site: Site) -> None:
    token_and_process = f"cat {READ_TOKEN}; systemctl show -p MainPID nanny-agent"
    agent_id = site.agents()["pve1"]["agent_id"]
    before = site.must(token_and_process)
    assert "pve1 needs no change" in site.must(f"{site.line()} --wait 0")
    assert site.agents()["pve1"]["agent_id"] == agent_id
    assert site.must(token_and_process) == before


def join_upgrades_an_older_package_and_keeps_a_newer_one(site: Site) -> None:
    pretend = "sed -i '/^Package: nanny-agent$/,/^$/s/^Version: .*/Version: {}/' /var/lib/dpkg/status"
    site.must(pretend.format("99"))
    assert "pve1 needs no change" in site.must(f"{site.line()} --dry-run")
    site.must(pretend.format("0.0.1"))
    assert "[1/2] Upgrade nanny-agent from 0.0.1" in site.must(f"{site.line()} --yes --wait 0")
    assert site.must("dpkg-query --show -f='${Version}' nanny-agent") == debian_version(version_of())


def command_suggested_for_a_limited_agent_fixes_it(site: Site) -> None:
    site.must(f"rm {READ_TOKEN} && systemctl restart nanny-agent")
    problem = until(lambda: site.problems("There is no API token"), "the agent reports its lost token")[0]
    assert re.search(r"health +limited", site.must("nanny-agent status"))
    site.must("pveum role modify NannyOpsJob --privs VM.Backup")
    site.must("sed -i 's/=./=x/' /etc/nanny-ops/pve-job-token")
    said = site.must(f"{problem['command']} --yes --wait 1")
    assert said.count("- Replace the API token") == 2, said
    assert "VM.Snapshot to the role" in said
    assert site.agents()["pve1"]["problems"] == []


def leave_removes_the_agents_and_their_proxmox_access(site: Site) -> None:
    assert "Delete the user" not in site.must("nanny-agent leave --dry-run"), "the other node still needs them"
    site.must("nanny-agent leave --cluster --yes")
    assert site.ours() == []
    assert site.agents() == {}
    for node in NODES:
        assert site.is_untouched(node)
