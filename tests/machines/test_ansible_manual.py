"""The inventory and the commands of docs/ansible.md are typed as they stand, by an ordinary user on a new controller.

SSH, systemd, Ansible and the packages are real, and Proxmox VE is the lab's simulation. The machines have the manual's
addresses, in a network namespace without a route out, so no advisory feed can be downloaded. The test adds no variable.
It replaces the password's placeholder, and ends the waiting times of patch runs early. A folder of wheels stands in
for the Python package index. The section on playbooks that the control plane runs is not tested here.
"""

import json
import os
import re
import shlex
import ssl
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest
import yaml

from nanny_ops.lab.fleet import FIRST_MACHINE
from nanny_ops.lab.guests.demo_guest import repository_in
from nanny_ops.lab.images.apt_repository import OFFERED, SUITES, AptRepository
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.pve.state.access import ROOT as ROOT_USER
from nanny_ops.lab.systemd_machine import SystemdMachine
from tests.fakes.receiver import Mailbox
from tests.machines import ansible_controller, new_cluster
from tests.machines.admin_terminal import Terminal
from tests.machines.ansible_controller import CLONE, HOME, USER
from tests.machines.conftest import need_machines
from tests.support.machines.machine_lab import MachineLab
from tests.support.molecule.testbed import Testbed
from tests.support.molecule.testbed_plan import MachinePlan, TestbedPlan
from tests.support.network_namespace import own_network
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT
from tests.support.waiting import until

pytestmark = [pytest.mark.machine, pytest.mark.timeout(3000)]
MANUAL = (ROOT / "docs/ansible.md").read_text()
#: File name -> text, of the YAML blocks that begin with their name.
FILES = {name: text for text, name in re.findall(r"(?s)```yaml\n(# ([\w.]+\.yml).*?)```", MANUAL)}
#: Each command, with the lines that the manual shows of its output.
COMMANDS = {text: shown.splitlines() for text, shown in re.findall(r"(?m)^\$ (.*)\n((?:(?!\$ |```).*\n)*)", MANUAL)}
#: The commands of the first block; the user already has the clone.
PREPARATION = re.findall(r"(?m)^\$ (?!git clone|cd )(.*)", MANUAL.partition("```console")[2].partition("```")[0])
INVENTORY = yaml.safe_load(FILES["site.inventory.yml"])
NODES = list(INVENTORY["nodes"]["hosts"])
#: It contains the manual's addresses.
NETWORK = "192.0.2.0/23"
#: The control plane sends no mail to an address that is reserved for documentation.
MAIL_ADDRESS = "198.18.0.25"
COMMAND_LINE = "/usr/local/bin/nanny-ops"
#: Seconds for one playbook, on a busy machine.
PLAYBOOK = 1200


@dataclass
class Site:
    """The machines of the manual, the user's terminal on the controller, and the mail server."""

    testbed: Testbed
    terminal: Terminal
    mailbox: Mailbox

    @property
    def lab(self) -> MachineLab:
        assert self.testbed.proxmox is not None
        return self.testbed.proxmox

    @property
    def plane(self) -> SystemdMachine:
        return self.testbed.machines["plane"]

    @property
    def folder(self) -> Path:
        """Return the user's working directory."""
        return ansible_controller.on_host(self.testbed.machines[ansible_controller.NAME], HOME)

    @property
    def token_file(self) -> Path:
        (file,) = self.folder.glob(".config/nanny-ops/sites/*/token.json")
        return file

    def type(self, words: str) -> str:
        """Type the manual's first command with these words; it must succeed, print what is shown, and not warn."""
        command = next(command for command in COMMANDS if words in command)
        password = shlex.quote(self.lab.access.users[ROOT_USER].password)
        printed = self.terminal.type(command.replace("PROXMOX_PASSWORD=...", f"PROXMOX_PASSWORD={password}"))
        assert not re.findall(r"\[(?:\w+ )?WARNING\].*", printed), printed
        for line in COMMANDS[command]:
            parts = (r"\s+".join(map(re.escape, part.split())) for part in line.split("..."))
            assert re.search(".*".join(parts), printed), f"not printed: {line}\n{printed}"
        return printed

    def ask(self, *words: str) -> Any:
        """Return the answer of root's command line on the control plane."""
        return json.loads(self.plane.must(COMMAND_LINE, *words, "--json", timeout=TIME_LIMIT))

    def access(self) -> dict[str, Any]:
        """Return a copy of the cluster's access control."""
        access = self.lab.access
        return deepcopy({"users": access.users, "roles": access.custom, "acl": access.grants, "tokens": access.tokens})


@contextmanager
def new_site(home: Path) -> Iterator[Site]:
    """Boot the machines of the inventory and a controller, and log in there."""
    hosts = INVENTORY["control_plane"]["hosts"] | INVENTORY["nodes"]["hosts"]
    machines = [MachinePlan(ansible_controller.NAME)]
    machines += [MachinePlan(name, lab=name in NODES, address=host["ansible_host"]) for name, host in hosts.items()]
    plan = TestbedPlan(machines, control_plane=False, proxmox="9.2", network=NETWORK)
    new_cluster.wheels_to_build()  # downloads them now, since the namespace has no route out
    with own_network(), ExitStack() as stack:
        testbed = stack.enter_context(Testbed(plan, home, cache_dir(dict(os.environ))))
        controller = testbed.machines[ansible_controller.NAME]
        ansible_controller.prepare(testbed)
        mailbox = stack.enter_context(mail_server(testbed.machines["plane"]))
        known = ["-o", f"UserKnownHostsFile={testbed.known_hosts}", "-i", str(testbed.key_file)]
        argv = ["ssh", "-t", *known, f"{USER}@{controller.address}"]
        terminal = stack.enter_context(closing(Terminal(argv, (), {**os.environ, "TERM": "xterm"}, PLAYBOOK)))
        site = Site(testbed, terminal, mailbox)
        for name, node in site.lab.machines.items():
            offer_no_updates(node, home / f"apt-{name}")
        new_cluster.separate_from_host(site.lab)
        new_cluster.keep_saturday_away(site.lab)
        site.lab.cluster.update(FIRST_MACHINE, name="cache1")  # the manual shows this guest on pve1
        withdraw_security_updates(site.lab)
        try:
            yield site
        finally:
            (home / "transcript").write_text(terminal.transcript)


@contextmanager
def mail_server(plane: SystemdMachine) -> Iterator[Mailbox]:
    """Accept the control plane's mail, inside the test's network namespace."""
    subprocess.run(["ip", "address", "add", MAIL_ADDRESS, "dev", "lo"], timeout=TIME_LIMIT, check=True)
    plane.must("ip", "route", "add", MAIL_ADDRESS, "via", plane.host_address)
    with new_cluster.mail_server(MAIL_ADDRESS) as (mailbox, trust):
        plane.must("sh", "-c", trust)
        yield mailbox


def offer_no_updates(node: SystemdMachine, scratch: Path) -> None:
    """Give a node an empty repository; without any repository, its updates would be unknown."""
    suites = {
        name: (label, codename.replace("bookworm", "trixie"), pool) for name, (label, codename, pool) in SUITES.items()
    }
    repository = AptRepository(scratch, suites)
    repository.publish()
    repository.copy_to(node.rootfs)


def withdraw_security_updates(lab: MachineLab) -> None:
    """Leave the guests only ordinary updates; a security update would rightly cause a warning and an e-mail."""
    for guest in lab.cluster.list_guests():
        if not guest.real:
            simulated = lab.power.simulated(guest.vmid)
            simulated.write_packages([package for package in simulated.packages() if not package.security])
            continue
        node = lab.machines[guest.node]
        # The container's files may be mounted only in the machine.
        root = Path(f"/proc/{node.pid()}/root") / lab.guest(guest.vmid).rootfs.relative_to(node.rootfs)
        for package in (package for package in OFFERED if package.security):
            AptRepository(repository_in(root)).remove(package.name, package.version)


def recap(printed: str, counter: str) -> dict[str, int]:
    """Return a counter of Ansible's recap for each host."""
    return {host: int(count) for host, count in re.findall(rf"(?m)^(\S+) +: ok=.*\b{counter}=(\d+)", printed)}


def test_the_manual_installs_patches_and_uninstalls(tmp_path: Path) -> None:
    """Each step begins with what the one before has left."""
    need_machines()
    with new_site(tmp_path) as site:
        before = site.access()
        controller_is_prepared_without_the_development_environment(site)
        site_installs_everything(site)
        status_is_clean(site)
        second_run_changes_nothing(site)
        no_mail_was_sent(site)
        inventory_plugin_selects_one_guest(site)
        patch_run_uses_the_token_file(site)
        status_is_clean(site)
        uninstall_restores_access_control(site, before)


def controller_is_prepared_without_the_development_environment(site: Site) -> None:
    site.terminal.type(f"cd {CLONE}")
    for command in PREPARATION:
        site.type(command)
    site.terminal.type("test ! -e .venv")
    # "To work in another directory, copy dist there." The clone's ansible.cfg and source are then out of reach.
    site.terminal.type(f"cp -r dist {HOME} && rm -r ansible ansible.cfg playbooks dist && cd {HOME}")
    for name, text in FILES.items():
        (site.folder / name).write_text(text)


def site_installs_everything(site: Site) -> None:
    site.type("export PROXMOX_PASSWORD")
    printed = site.type("nanny.ops.site")
    assert f"https://{site.plane.address}:8443/console" in printed
    assert "ansible-playbook nanny.ops.night" in printed
    assert site.token_file.stat().st_mode & 0o777 == 0o600


def status_is_clean(site: Site) -> None:
    def attention() -> list[dict[str, Any]]:
        return site.ask("status")["attention"]

    assert [item for item in attention() if item["tone"] != "unknown"] == []
    until(lambda: not attention(), "the first update checks", pause=3, log=attention)
    agents = {agent["hostname"]: (agent["health_status"], agent["problems"]) for agent in site.ask("agent", "list")}
    assert agents == {node: ("healthy", []) for node in NODES}
    status = site.ask("status")
    assert status["healthy_agents"] == status["agents"] == len(NODES)
    assert status["unprotected_schedules"] == []
    assert len(status["next_runs"]) == 1


def no_mail_was_sent(site: Site) -> None:
    """The log also has the messages that wait for delivery, and the test message shows that mail would arrive."""
    assert site.ask("notification", "log", "me") == []
    assert site.mailbox.texts == []
    site.plane.must(COMMAND_LINE, "notification", "test", "me", timeout=TIME_LIMIT)
    assert len(site.mailbox.texts) == 1


def second_run_changes_nothing(site: Site) -> None:
    access, token = site.access(), site.token_file.read_text()
    printed = site.type("nanny.ops.site")
    changed = recap(printed, "changed")
    assert {"plane", *NODES} <= set(changed)
    assert set(changed.values()) == {0}, printed
    assert (site.access(), site.token_file.read_text()) == (access, token)


def inventory_plugin_selects_one_guest(site: Site) -> None:
    site.type("ansible-inventory")
    assert versions(site) == ["1.0-1", "1.0-1"]
    run_patch(site, "nanny.ops.patch")
    assert versions(site) == ["1.1-1", "1.0-1"]


def patch_run_uses_the_token_file(site: Site) -> None:
    printed = run_patch(site, "nanny.ops.night")
    assert versions(site) == ["1.1-1", "1.1-1"]
    assert "backup taken" in printed, "the containers' storage has no snapshots"
    assert site.lab.cluster.guests[FIRST_MACHINE].snapshots
    until(lambda: any("2 guests updated" in text for text in site.mailbox.texts), "the report by e-mail")


def run_patch(site: Site, words: str) -> str:
    """Type a command that patches, and skip its waiting times as an admin can."""
    saved = json.loads(site.token_file.read_text())
    trust = ssl.create_default_context(cafile=site.token_file.parent / saved["ca_file"])
    headers = {"Authorization": f"Bearer {saved['token']}"}
    pool = ThreadPoolExecutor(1)
    typed = pool.submit(site.type, words)
    pool.shutdown(wait=False)  # a failure must not wait for the playbook; the thread ends with the terminal
    with httpx.Client(base_url=saved["url"], headers=headers, verify=trust, trust_env=False, timeout=TIME_LIMIT) as api:

        def has_ended() -> bool:
            for rollout in api.get("/api/rollouts", params={"state": "baking"}).raise_for_status().json()["items"]:
                api.post(f"/api/rollouts/{rollout['id']}/skip-ring", json={})
            return typed.done()

        until(has_ended, "the end of the playbook", seconds=PLAYBOOK, pause=2)
        return typed.result()


def versions(site: Site) -> list[str]:
    query = ("dpkg-query", "--show", "--showformat=${Version}", "nanny-demo-web")
    nodes = {vmid: site.lab.machines[site.lab.cluster.guests[vmid].node] for vmid in site.lab.real_vmids()}
    return [node.must("pct", "exec", str(vmid), "--", *query) for vmid, node in nodes.items()]


def uninstall_restores_access_control(site: Site, before: dict[str, Any]) -> None:
    tokens = [f"{name}={token.secret}" for name, token in site.lab.tokens.items() if name not in before["tokens"]]
    assert [proxmox_answer(site, token) for token in tokens] == [200] * 2 * len(NODES)
    site.type("nanny.ops.uninstall")
    assert site.access() == before
    assert {proxmox_answer(site, token) for token in tokens} == {401}
    assert [agent["hostname"] for agent in site.ask("agent", "list") if not agent["revoked_at"]] == []
    for node in site.lab.machines.values():
        node.must("test", "!", "-e", "/opt/nanny-agent")
        assert node.must("find", "/etc", "-name", "*pve*token") == ""

    printed = site.type("nanny.ops.uninstall")
    assert set(NODES) <= set(recap(printed, "failed"))
    assert site.access() == before


def proxmox_answer(site: Site, token: str) -> int:
    """Return the HTTP status with which the first node answers an API token."""
    url = f"https://{site.lab.machines[NODES[0]].address}:8006/api2/json/version"
    trust = ssl.create_default_context(cafile=site.lab.ca_file)
    headers = {"Authorization": f"PVEAPIToken={token}"}
    return httpx.get(url, headers=headers, verify=trust, trust_env=False, timeout=TIME_LIMIT).status_code
