"""What the scenario ``agent`` of Molecule does not show of the role: check mode, secrets, refusals, a wheelhouse."""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.images.deb import build as build_deb
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from release.package import build
from release.wheel import MACHINES, architecture
from release.wheelhouse import build as build_wheelhouse
from tests.integration.control.conftest import Server, sign_in
from tests.machines.conftest import need_machines
from tests.machines.playbook import Controller, Play
from tests.support.built import EPOCH
from tests.support.machines.file_tree import SSH_PATHS, differences, of_system
from tests.support.machines.tls_proxy import TlsProxy
from tests.support.tiers import SUITES
from tests.support.tree import ROOT

pytestmark = [pytest.mark.machine, pytest.mark.one_debian]
OLD, NEW = "9.0.0", "9.0.1"
#: Folders of systemd, where files for it may lie; empty ones stay.
OF_SYSTEMD = ("/etc/credstore", "/etc/sysusers.d")


@dataclass
class Site:
    """A machine, the controller that reaches it, and the control plane that both reach."""

    machine: SystemdMachine
    controller: Controller
    variables: dict[str, Any]
    admin: httpx.Client
    files: dict[str, Path]
    before: dict[str, str]

    def role(self, *options: str, **variables: Any) -> Play:
        """Run the role, by the package of the old version unless said."""
        given = {"agent_package": str(self.files[OLD])} | self.variables | variables
        return self.controller.role("agent", given, *options)

    def agents(self) -> list[dict[str, Any]]:
        """Return what the control plane knows of this machine's agents."""
        found = self.admin.get("/api/agents", params={"limit": 500}).json()["items"]
        return [one for one in found if one["hostname"] == self.machine.hostname]

    def read(self) -> dict[str, str]:
        """Describe the machine's lasting files."""
        return of_system(self.machine.rootfs, without=(*SSH_PATHS, *OF_SYSTEMD))


@pytest.fixture
def files(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    folder = tmp_path_factory.mktemp("agents")
    made = {OLD: build(OLD, EPOCH, folder, architecture())}
    return made | {"wheelhouse": build_wheelhouse(NEW, EPOCH, folder, MACHINES[architecture()])}


@pytest.fixture(params=SUITES[:1])
def site(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
    files: dict[str, Path],
    plane: Server,
) -> Iterator[Site]:
    need_machines()
    home = tmp_path_factory.mktemp(request.param)
    image = machine_image(cache_dir(dict(os.environ)), request.param)
    with (
        SystemdMachine(image, home, hostname=f"node-{request.param}") as machine,
        TlsProxy(machine.host_address, lambda: plane.port) as proxy,
        sign_in(plane, "admin") as admin,
    ):
        token = admin.post("/api/tokens", json={"name": request.param, "scopes": ["read", "enrol", "admin"]}).json()
        authority = home / "ca.pem"
        authority.write_bytes(proxy.ca_pem)
        controller = Controller(home, {"NANNY_OPS_TOKEN": token["token"], "NANNY_OPS_CA_FILE": str(authority)})
        controller.admit(machine.hostname, machine)
        variables = {
            "agent_url": proxy.url,
            "agent_ca_certificate": proxy.ca_pem.decode(),
            "agent_policy": {"modes": ["dry-run", "apply"], "targets": ["host", 101], "dry_runs_anytime": True},
            "agent_settings": {"metrics_interval": 5},
            "agent_pve_token": "nanny@pve!agent=00000000-0000-0000-0000-000000000000",
        }
        yield Site(machine, controller, variables, admin, files, {})


def passed(play: Play) -> Play:
    """Return a run that has to succeed."""
    assert play.exit_code == 0, "\n".join(play.failures()) or play.said[-3000:]
    return play


@pytest.mark.timeout(3600)  # Ansible runs twenty times
def test_the_role_installs_keeps_and_purges_an_agent(site: Site, tmp_path: Path) -> None:
    """Each step begins with what the one before has left."""
    check_mode_reports_changes_without_making_them(site)
    no_secret_is_left_on_the_controller_or_in_the_agent_identity(site)
    a_play_without_own_scripts_makes_a_machine_strict(site)
    check_mode_reports_a_stopped_or_removed_agent(site)
    rollout_reverts_an_agent_version_that_never_reports(site, tmp_path)
    agent_role_rejects_invalid_variables_up_front(site, {"agent_package": ""}, "Give agent_url, and one of")
    agent_role_rejects_invalid_variables_up_front(site, {"agent_state": "gone"}, "value of agent_state must be one of")
    role_installs_from_a_wheelhouse_with_device_enrollment(site)


def check_mode_reports_changes_without_making_them(site: Site) -> None:
    passed(site.controller.play([{"hosts": "all", "tasks": [{"ansible.builtin.ping": {}}]}], {}))
    site.before.update(site.read())
    told = passed(site.role("--check", "--diff"))
    assert "Copy the package" in told.changed(site.machine.hostname)
    assert differences(site.before, site.read()) == []
    assert site.agents() == []


def no_secret_is_left_on_the_controller_or_in_the_agent_identity(site: Site) -> None:
    passed(site.role())
    token = site.controller.environ["NANNY_OPS_TOKEN"]
    identity = site.machine.must("cat", "/var/lib/nannyagent/token.json")
    for file in site.controller.home.rglob("*"):
        if not file.is_file() or "machines" in file.parts or file.name in ("envvars", "command"):
            continue
        content = file.read_bytes()
        assert b"nsk_" not in content, file
        assert token.encode() not in content, file
    assert token not in identity


def a_play_without_own_scripts_makes_a_machine_strict(site: Site) -> None:
    assert "The policy is strict" in site.machine.must("nanny-agent", "policy")
    site.machine.must("sh", "-c", "echo 'imagse = true' >>/etc/nanny-ops/policy.toml")
    passed(site.role())
    assert "The policy is strict" in site.machine.must("nanny-agent", "policy")
    passed(site.role(agent_policy=site.variables["agent_policy"] | {"own_scripts": ["guests"]}))
    assert 'own_scripts = ["guests"]' in site.machine.must("cat", "/etc/nanny-ops/policy.toml")
    passed(site.role())
    assert "The policy is strict" in site.machine.must("nanny-agent", "policy")


def check_mode_reports_a_stopped_or_removed_agent(site: Site) -> None:
    site.machine.must("systemctl", "stop", "nanny-agent")
    assert passed(site.role("--check")).changed(site.machine.hostname) == ["Start the agent"]
    passed(site.role(agent_state="absent"))
    assert "Copy the package" in passed(site.role("--check")).changed(site.machine.hostname)
    passed(site.role())


def rollout_reverts_an_agent_version_that_never_reports(site: Site, tmp_path: Path) -> None:
    mute = Deb("nanny-agent", "9.0.2", {"opt/nanny-agent/bin/nanny-agent": "#!/bin/sh\nexit 1\n"})
    given = {
        "rollout_package": str(build_deb(mute, tmp_path)),
        "rollout_package_before": str(site.files[OLD]),
        "agent_healthy_seconds": 6,
    }
    ended = site.controller.run(ROOT / "playbooks/rollout_agents.yml", site.variables | given)
    assert ended.exit_code != 0
    assert any("the previous version was restored" in one for one in ended.failures()), ended.failures()
    assert site.machine.must("nanny-agent", "--version").strip() == f"nanny-agent {OLD}"
    assert passed(site.role()).changed(site.machine.hostname) == []


def agent_role_rejects_invalid_variables_up_front(site: Site, wrong: dict[str, str], said: str) -> None:
    refused = site.role(**wrong)
    assert refused.exit_code != 0
    assert any(said in one for one in refused.failures()), refused.failures()


def role_installs_from_a_wheelhouse_with_device_enrollment(site: Site) -> None:
    passed(site.role(agent_state="purged"))
    given = {
        "agent_package": "",
        "agent_wheelhouse": str(site.files["wheelhouse"]),
        "agent_enrolment": "device",
        "agent_revoke": False,
    }
    earlier = 'printf "    ABCD2345\\nThe code is good for 10 minutes.\\n"'
    site.machine.must("systemd-run", "--wait", "--collect", "--unit=nanny-agent-register", "/bin/sh", "-c", earlier)
    passed(site.role(**given))
    assert [one["status"] for one in site.agents()].count("active") == 1
    assert site.machine.must("/opt/nanny-agent/bin/nanny-agent", "--version").strip() == f"nanny-agent {NEW}"
    assert passed(site.role(**given)).changed(site.machine.hostname) == []
    passed(site.role(**given, agent_state="purged"))
    assert differences(site.before, site.read()) == []
