"""``nanny.ops.uninstall`` with real Ansible and a real control plane.

Each host is a directory: a copy of the collection has its system paths below the module's working directory. dpkg,
systemctl, pvesh and the role proxmox_access are stand-ins; tests/machines/test_ansible_manual.py has the real ones.
"""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest

from tests.integration.collection.conftest import COLLECTIONS, Ansible
from tests.integration.control.conftest import Agent, Server
from tests.support.tree import ROOT

SYSTEM_PATH = re.compile(r"(?<![\w/.}-])/(?=(?:etc|var|opt|usr/local|root)/)")
PROGRAMS = {
    "dpkg-query": "cat package 2>/dev/null",
    "dpkg": "[ ! -e locked ] || { echo 'dpkg: error: locked by another process' >&2; exit 2; }; rm package",
    "systemctl": "[ $1 != list-units ] || { cat job 2>/dev/null; exit 0; }; echo inactive; exit 3",
    "pvesh": "echo []",
    "docker": "",
}
ACCESS = """---
- ansible.builtin.file: {path: "../tokens/{{ inventory_hostname }}", state: absent}
  when: proxmox_access_state == "absent"
"""
IDENTITY, SHARED = "var/lib/nannyagent/token.json", "etc/pve/priv/nanny-ops-recent-updates"
DATA = "plane/var/lib/nanny-ops/nanny-ops.db"
PURGE_ALL = ("-e", "agent_state=purged proxmox_access_state=absent control_plane_state=purged")


def write(file: Path, text: str = "") -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o700)


@dataclass(frozen=True)
class Site:
    """The hosts plane, pve1 and pve2, and the controller."""

    home: Path
    ansible: Ansible
    admin: httpx.Client
    agents: dict[str, str]

    def run(self, *options: str, playbook: str = "nanny.ops.uninstall", code: int = 0, **env: str) -> str:
        """Run a playbook, require an exit code and no warning, and return the output."""
        env = {"NANNY_TOKEN": "", "NANNY_URL": "", "PROXMOX_PASSWORD": "secret", "ANSIBLE_PIPELINING": "true", **env}
        argv = ("ansible-playbook", playbook, "-i", str(self.home / "site.json"), *options)
        done: subprocess.CompletedProcess[str] = self.ansible.program(*argv, collections=self.home / "copy", **env)
        said = done.stdout + done.stderr
        assert done.returncode == code, said
        assert "[WARNING]" not in said, said
        return said

    def active(self) -> list[str]:
        """Return the nodes whose agents the control plane accepts."""
        states = {node: self.admin.get(f"/api/agents/{agent}").json()["status"] for node, agent in self.agents.items()}
        return [node for node, status in states.items() if status != "revoked"]

    def api_tokens(self) -> set[str]:
        """Return the IDs of the control plane's valid API tokens."""
        return {token["id"] for token in self.admin.get("/api/tokens").json()["items"] if not token.get("revoked_at")}

    def having(self, path: str) -> list[str]:
        """Return the nodes that have a file."""
        return [node for node in self.agents if (self.home / node / path).exists()]

    def tokens(self) -> list[str]:
        """Return the nodes that have Proxmox VE tokens."""
        return sorted(file.name for file in (self.home / "tokens").iterdir())


def relocate(collection: Path) -> None:
    """Copy the collection, so that it changes nothing outside a host's directory."""
    shutil.copytree(COLLECTIONS / "ansible_collections/nanny/ops", collection)
    for file in (*collection.glob("roles/**/*.yml"), *collection.glob("playbooks/**/*.yml")):
        text = SYSTEM_PATH.sub("/proc/self/cwd/", file.read_text())
        file.write_text(re.sub(r"ansible.builtin.user:\n.*\n.*\n", "ansible.builtin.ping:\n", text))
    script = collection / "roles/agent/files/remains"
    script.write_text(SYSTEM_PATH.sub("/proc/self/cwd/", script.read_text()))
    write(collection / "roles/proxmox_access/tasks/main.yml", ACCESS)


@pytest.fixture
def site(tmp_path: Path, server: Server, admin: httpx.Client, ansible: Ansible, enrol: Callable[..., Agent]) -> Site:
    for earlier in admin.get("/api/agents").json()["items"]:  # of earlier tests, with the same host names
        admin.post(f"/api/agents/{earlier['agent_id']}/revoke").raise_for_status()
    relocate(tmp_path / "copy/ansible_collections/nanny/ops")
    for name, text in PROGRAMS.items():
        write(tmp_path / "bin" / name, f"#!/bin/sh\n{text}\n")
    hosts = {}
    for host in ("plane", "pve1", "pve2"):
        python = tmp_path / host / "python"
        write(python, f'#!/bin/sh\ncd {python.parent}\nPATH={tmp_path}/bin:$PATH exec {sys.executable} "$@"\n')
        hosts[host] = {"ansible_connection": "local", "ansible_python_interpreter": str(python)}
    agents = {node: enrol(node).id for node in ("pve1", "pve2")}
    write(tmp_path / "pmxcfs/priv/nanny-ops-recent-updates/101")
    for node, agent in agents.items():
        write(tmp_path / node / IDENTITY, json.dumps({"agent_id": agent}))
        write(tmp_path / node / "package", "ii ")
        write(tmp_path / "tokens" / node)
        (tmp_path / node / "etc").mkdir()
        (tmp_path / node / "etc/pve").symlink_to(tmp_path / "pmxcfs")
    # The program on the control plane's host makes a real token with the scopes that it is asked for.
    maker = f"""#!{sys.executable}
import sys, httpx
scopes = [word.removeprefix("--scope=") for word in sys.argv if word.startswith("--scope=")]
body = {{"name": sys.argv[sys.argv.index("--name") + 1], "scopes": scopes}}
headers = {{"Authorization": "Bearer {ansible.token}"}}
print(httpx.post("{server.url}/api/tokens", json=body, headers=headers, trust_env=False).raise_for_status().text)
"""
    write(tmp_path / "plane/usr/local/sbin/nanny-ops-admin", maker)
    write(tmp_path / "plane/etc/nanny-ops/control.toml", f'public_url = "{server.url}"\n')
    write(tmp_path / DATA)
    write(tmp_path / "nanny-ops-token.json", "{}")
    inventory = {
        "control_plane": {"hosts": {"plane": hosts.pop("plane") | {"control_plane_admin_email": "ops@example.com"}}},
        "nodes": {"hosts": hosts},
        "proxmox": {"children": {"nodes": {}}},
    }
    (tmp_path / "site.json").write_text(json.dumps(inventory))
    return Site(tmp_path, ansible, admin, agents)


def test_nodes_leave_one_by_one_and_the_control_plane_stays(site: Site) -> None:
    before = site.api_tokens()
    said = site.run("--limit", "pve1")
    assert site.active() == site.tokens() == site.having("package") == site.having(IDENTITY) == ["pve2"]
    assert "-e control_plane_state=purged" in said
    assert "nanny-ops agent revoke" not in said

    site.run()
    assert site.active() == site.tokens() == site.having("package") == []
    assert (site.home / DATA).exists()
    assert (site.home / "nanny-ops-token.json").exists()
    assert site.api_tokens() == before


@pytest.mark.parametrize("how", ["playbook", "role"])
def test_an_open_run_keeps_the_agent_and_is_named(site: Site, how: str) -> None:
    agent, folder = site.agents["pve1"], site.home / "pve1"
    token = site.admin.post("/api/tokens", json={"name": "pve1", "kind": "agent", "agent_id": agent}).json()["token"]
    write(folder / "agent.toml", f'url = "{site.ansible.url}"\nstate_dir = "{folder}"\n')
    # Only the wait is the real module: the others would read and change this machine.
    program = f"""#!/bin/sh
case $4 in
    *.open_runs) NANNY_AGENT_CONFIG={folder}/agent.toml NANNY_AGENT_TOKEN={token} exec {sys.executable} "$@" ;;
    *.hold_pins) echo 'Guest 101 (shop)' ;;
esac
"""
    write(folder / "opt/nanny-agent/bin/python", program)
    run = site.admin.post("/api/reboots", json={"agent_id": agent}).raise_for_status().json()["id"]
    options = ["--limit", "pve1", "-e", "agent_job_seconds=0"]
    asked = {"playbook": str(ROOT / "playbooks/uninstall.yml")} if how == "role" else {}
    options += ["-e", "agent_revoke=false"] if how == "role" else []
    assert f"still needed for {run}" in site.run(*options, code=2, **asked)
    assert site.active() == site.tokens() == site.having("package") == ["pve1", "pve2"]

    site.admin.post(f"/api/orders/{run}/cancel").raise_for_status()
    assert "Guest 101 (shop)" in site.run(*options, **asked)
    assert site.having("package") == ["pve2"]


def test_the_record_of_recent_updates_stays_for_an_agent_without_a_token(site: Site) -> None:
    (site.home / "tokens/pve2").unlink()
    said = site.run("--limit", "pve1")
    assert (site.tokens(), site.having("package")) == ([], ["pve2"])
    assert (site.home / "pve2" / SHARED / "101").exists()
    assert f"rm -rf /proc/self/cwd/{SHARED}" in said


def test_a_node_with_the_id_of_another_node_revokes_nothing(site: Site) -> None:
    write(site.home / "pve1" / IDENTITY, json.dumps({"agent_id": site.agents["pve2"]}))
    assert "is on 'pve2', not on 'pve1'" in site.run("--limit", "pve1", code=2)
    assert site.active() == site.having("package") == ["pve1", "pve2"]

    site.run("--limit", "pve1", "-e", f"nanny_agent_id={site.agents['pve1']}")
    assert site.active() == site.having("package") == ["pve2"]


def test_check_mode_and_a_missing_password_change_nothing(site: Site) -> None:
    assert "would be revoked" in site.run("--check", "-e", "control_plane_state=purged")
    assert "Set PROXMOX_PASSWORD" in site.run(code=2, PROXMOX_PASSWORD="")
    assert site.active() == site.tokens() == site.having("package") == site.having(SHARED) == ["pve1", "pve2"]
    assert (site.home / DATA).exists()
    assert (site.home / "nanny-ops-token.json").exists()


def test_an_interrupted_removal_is_completed_and_still_lists_the_pins(site: Site) -> None:
    write(site.home / "pve1/var/lib/nanny-agent-helper/pins/101.txt", "shop=2.0\n")
    write(site.home / "pve1/locked")
    write(site.home / "pve2/job", "nanny-job-7.service loaded active running\n")
    said = site.run(*PURGE_ALL, "-e", "agent_job_seconds=0", code=2)
    assert "nanny-job-7.service is still running" in said
    assert site.active() == []
    assert site.tokens() == ["pve2"]  # its job may need them for a rollback
    assert (site.home / DATA).exists()

    (site.home / "pve1/locked").unlink()
    said = site.run(*PURGE_ALL, "-e", "agent_job_seconds=0", code=2)
    assert "shop=2.0" in said
    assert "the agents of pve2 were not removed" in said
    assert (site.home / DATA).exists()

    (site.home / "pve2/job").unlink()
    config = {"XDG_CONFIG_HOME": str(site.home / "config")}
    look = ("-m", "debug", "-a", "msg={{ lookup('nanny.ops.token_file', inventory_file) }}")
    shown = site.ansible.program("ansible", "plane", "-i", str(site.home / "site.json"), *look, **config).stdout
    token_file = Path(json.loads(shown.partition("=>")[2])["msg"])
    write(token_file)
    write(other := site.home / "config/nanny-ops/sites/other/token.json")
    said = site.run(*PURGE_ALL, code=0, **config)
    assert list(token_file.parents[1].iterdir()) == [other.parent]
    assert site.tokens() == site.having("package") == site.having("var/lib/nanny-agent-helper") == []
    assert "shop=2.0" in said
    assert not (site.home / DATA).exists()
    assert not (site.home / "nanny-ops-token.json").exists()


@pytest.mark.parametrize("how", ["removed", "unreachable", "stopped"])
def test_agents_are_removed_when_the_control_plane_is_gone(site: Site, how: str) -> None:
    if how == "removed":
        shutil.rmtree(site.home / "plane/usr")
    elif how == "stopped":  # nobody listens on this port
        write(site.home / "plane/etc/nanny-ops/control.toml", 'public_url = "http://127.0.0.1:1"\n')
    else:
        write(site.home / "host_vars/plane.yml", "{ansible_connection: ssh, ansible_host: 127.0.0.1, ansible_port: 1}")
    said = site.run("--limit", "pve1,plane")
    assert site.tokens() == site.having("package") == ["pve2"]
    assert f"nanny-ops agent revoke {site.agents['pve1']}" in said


def test_site_removes_the_control_plane_after_the_agents(site: Site) -> None:
    site.run(*PURGE_ALL, playbook="nanny.ops.site")
    assert site.active() == site.tokens() == site.having("package") == []
    assert not (site.home / DATA).exists()
    assert not re.search(r"changed=[1-9]", site.run(*PURGE_ALL, playbook="nanny.ops.site"))


def test_the_released_playbook_keeps_an_agent_that_it_cannot_revoke(site: Site) -> None:
    options = {"playbook": str(ROOT / "playbooks/uninstall.yml"), "NANNY_URL": site.ansible.url}
    weak = site.admin.post("/api/tokens", json={"name": "weak", "scopes": ["read", "patch"]}).json()["token"]
    assert "scopes read and admin" in site.run("--limit", "pve1", code=2, NANNY_TOKEN=weak, **options)
    assert site.having(IDENTITY) == site.having("package") == ["pve1", "pve2"]

    site.run("--limit", "pve1", code=0, NANNY_TOKEN=site.ansible.token, **options)
    assert site.active() == site.having("package") == ["pve2"]
    assert site.tokens() == ["pve1", "pve2"]
