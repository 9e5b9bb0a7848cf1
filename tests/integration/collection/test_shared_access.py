"""The role proxmox_access and ``nanny-agent join`` on one simulated cluster: either order, upgrades, and removal."""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import yaml
from ansible_collections.nanny.ops.plugins.module_utils import pve_access
from ansible_collections.nanny.ops.plugins.module_utils.pve_api import Pve
from ansible_collections.nanny.ops.plugins.modules.proxmox_access import SPEC, work

from nanny_ops.cli.node.join import access, cluster, installation, join, step
from nanny_ops.errors import MachineError
from nanny_ops.helper import settings as helper_settings
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.state.access import Grant, Token, User
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, FOR_JOBS, LEGACY_READER, LEGACY_WORKER, READER, WORKER
from tests.support.tree import ROOT

pytestmark = pytest.mark.process
ROLE = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles/proxmox_access"
JOBS = ["snapshots", "backups", "power", "machines"]
#: The options with which the role calls the module, and with which it did before 0.9.
KINDS: dict[str, dict[str, Any]] = {
    "read": {"user": READER, "role": "NannyLook", "may": []},
    "jobs": {"user": WORKER, "role": "NannyJob", "may": JOBS},
}
EARLIER = {"read": LEGACY_READER, "jobs": LEGACY_WORKER}


@dataclass
class Site:
    """A cluster, with a folder for the token files of its nodes."""

    lab: Lab
    folder: Path

    def file(self, purpose: str, node: str = "pve1") -> Path:
        return self.folder / f"{node}.{purpose}"

    def held(self, purpose: str, node: str = "pve1") -> str:
        return access.held_token_id(self.file(purpose, node))

    def module(self, kind: str, node: str = "pve1", **options: Any) -> dict[str, Any]:
        """Run the module as the role does, and save a new secret as the role agent does."""
        secret = self.lab.tokens[ADMIN_TOKEN].secret
        api = Pve(self.lab.nodes[0].url, "root@pam", token_id="lab", token_secret=secret, verify=str(self.lab.ca_file))
        chosen = {name: spec.get("default") for name, spec in SPEC.items()} | KINDS[kind]
        chosen |= {"purpose": kind, "held": self.held(kind, node), "token": f"node-{node}"} | options
        result: dict[str, Any] = work(chosen, api, self.lab.now(), False)
        if result["secret"]:
            self.file(kind, node).write_text(f"{result['token_id']}={result['secret']}\n")
        return result

    def both(self, node: str = "pve1", **options: Any) -> list[str]:
        return [change for kind in KINDS for change in self.module(kind, node, **options)["changes"]]

    def as_before(self, node: str = "pve1", **options: Any) -> None:
        for kind, user in EARLIER.items():
            self.module(kind, node, **{"purpose": None, "user": user} | (options if kind == "jobs" else {}))

    def join(self) -> list[str]:
        """Make the steps of a join on pve1 that concern access."""
        options = argparse.Namespace(package="", rehearsals=False)
        grants, retirement = join.Joining(Mock(), Mock(), options, cluster.read(Pvesh()))._access()
        step.make([*grants, *retirement], "")
        return [one.text for one in (*grants, *retirement)]

    def names(self) -> tuple[set[str], ...]:
        found = self.lab.access
        return set(found.users), set(found.custom), set(found.tokens), set(self.lab.cluster.pools)

    def privileges(self, purpose: str, path: str, node: str = "pve1") -> frozenset[str]:
        token_id, _, secret = self.file(purpose, node).read_text().strip().partition("=")
        assert self.lab.access.tokens[token_id].secret == secret
        return self.lab.access.privileges(token_id, path)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    with Lab(LabPlan(nodes=2, guests=2, real=0, version="9.2"), tmp_path / "lab") as lab:
        made = Site(lab, tmp_path)
        monkeypatch.setenv("PATH", f"{lab.nodes[0].bin_dir}:{os.environ['PATH']}")
        monkeypatch.setattr(join, "READ_TOKEN", made.file("read"))
        monkeypatch.setattr(helper_settings, "load", lambda _: Mock(pve_token_file=made.file("jobs")))
        monkeypatch.setattr(join.Joining, "_is_refused", lambda *_: False)
        yield made


def test_the_defaults_and_permissions_of_the_role_are_those_of_a_join() -> None:
    defaults = yaml.safe_load((ROLE / "defaults/main.yml").read_text())
    assert (defaults["proxmox_access_look_user"], defaults["proxmox_access_job_user"]) == (READER, WORKER)
    assert pve_access.privileges(pve_access.USUAL_JOBS, "9.2") == sorted(FOR_JOBS)


def test_ansible_after_a_join_changes_nothing_and_gives_another_node_the_same_access(site: Site) -> None:
    site.join()
    assert site.both() == site.both(token="node-pve1.example.com") == []
    assert site.module("jobs", state="unmanaged", may=[])["kept"]
    users, roles, *_ = site.names()
    site.both("pve2")
    assert site.names()[:2] == (users, roles)
    for kind in KINDS:
        for path in ("/", "/access", "/vms/101", "/storage/local"):
            assert site.privileges(kind, path, "pve2") == site.privileges(kind, path)
    assert site.module("jobs", "pve2", state="unmanaged", may=[])["changes"] == [f"remove the token {WORKER}!node-pve2"]


def test_a_node_that_leaves_takes_the_grants_of_its_tokens_along(site: Site) -> None:
    site.both()
    site.both("pve2")
    step.make(list(access.plan_removal(access.read_present(Pvesh()), "pve2")), "")
    assert f"{WORKER}!node-pve2" not in site.lab.access.tokens
    assert site.lab.access.invalid_grants == []


@pytest.mark.parametrize("name", ["node-pve1", "node-pve1.example.com"])
def test_a_join_after_ansible_changes_nothing(site: Site, name: str) -> None:
    site.both(token=name)
    assert site.join() == []
    assert site.both(token=name) == []


def test_the_token_on_a_copied_disk_stays_with_its_node(site: Site) -> None:
    site.both()
    site.file("jobs", "pve2").write_text(site.file("jobs").read_text())
    assert site.module("jobs", "pve2", state="absent")["changes"] == []
    assert site.module("jobs", "pve2")["token_id"] == f"{WORKER}!node-pve2"
    assert "VM.Snapshot" in site.privileges("jobs", "/vms/101")


def test_earlier_users_go_with_the_last_node_that_has_its_new_tokens(site: Site) -> None:
    site.as_before()
    site.as_before("pve2")
    assert site.both("pve2", state="retired") == []
    site.join()
    assert {name for name in site.lab.access.tokens if name.startswith("nanny-job")} == {f"{LEGACY_WORKER}!node-pve2"}
    assert "VM.Snapshot" in site.privileges("jobs", "/vms/101", "pve2")
    site.both("pve2")
    assert f"{LEGACY_WORKER}!node-pve2" in site.lab.access.tokens
    site.both("pve2", state="retired")
    assert {LEGACY_READER, LEGACY_WORKER, "NannyLook", "NannyJob"}.isdisjoint(set.union(*site.names()))
    assert site.join() == site.both("pve2") == []


@pytest.mark.parametrize(
    "options", [{"may": ["snapshots"]}, {"guests": ["/vms/101"]}, {"storages": ["/storage/a"]}, {"user": "own@pve"}]
)
def test_own_names_and_narrowed_permissions_are_kept(site: Site, options: dict[str, Any]) -> None:
    site.as_before(**options)
    site.both("pve2")
    paths = ("/vms/101", "/vms/102", "/storage/local")
    before = [site.privileges("jobs", path) for path in paths], site.held("jobs")
    result = site.module("jobs", **options)
    assert (result["changes"], result["former"]) == ([], [])
    site.join()
    assert ([site.privileges("jobs", path) for path in paths], site.held("jobs")) == before
    assert site.held("read") == f"{READER}!node-pve1"


def test_rehearsals_reach_only_the_node_that_asks_for_them(site: Site) -> None:
    site.both()
    site.module("jobs", "pve2", may=[*JOBS, "rehearsals"])
    assert ["VM.Clone" in site.privileges("jobs", "/vms/101", node) for node in ("pve1", "pve2")] == [False, True]
    assert site.both() == []
    site.module("jobs", "pve2")
    assert "VM.Clone" not in site.privileges("jobs", "/vms/101", "pve2")


def test_removal_takes_both_generations_and_spares_what_was_made_by_hand(site: Site) -> None:
    start = site.names()
    site.as_before(may=[*JOBS, "rehearsals"])
    site.both()
    site.both("pve2")
    site.both(state="absent")
    assert CLONE_POOL in site.lab.cluster.pools
    assert "VM.Snapshot" in site.privileges("jobs", "/vms/101", "pve2")
    site.both("pve2", state="absent")
    assert site.names() == start
    found = site.lab.access
    found.users[LEGACY_WORKER], found.custom["NannyJob"] = User(LEGACY_WORKER), frozenset(FOR_JOBS)
    found.tokens[f"{LEGACY_WORKER}!agent"] = Token(f"{LEGACY_WORKER}!agent", "secret", False)
    found.grants.append(Grant("/", LEGACY_WORKER, "NannyJob"))
    site.file("jobs").write_text(f"{LEGACY_WORKER}!agent=secret\n")
    assert site.both(state="absent") == []
    assert list(access.plan_removal(access.read_present(Pvesh()), "pve1", [site.held("jobs")])) == []


def test_leave_removes_what_earlier_runs_of_ansible_made(site: Site) -> None:
    start = site.names()
    site.as_before(user="own@pve", token="mine")
    step.make(list(access.plan_removal(access.read_present(Pvesh()), "pve1", [*map(site.held, KINDS)])), "")
    assert site.names() == start


def test_a_join_removes_former_tokens_after_the_restart_and_the_running_jobs(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.as_before()
    monkeypatch.setattr(join.control_plane, "progress", lambda *_: Mock(agents=[]))
    monkeypatch.setattr(join, "agent_id_of", lambda _: "")
    for name in ("_policy", "_settings"):
        monkeypatch.setattr(join.Joining, name, lambda *_, **__: ())
    options = argparse.Namespace(package="", rehearsals=False)
    steps = join.Joining(Mock(), Mock(), options, cluster.read(Pvesh())).plan(None)
    first = next(index for index, one in enumerate(steps) if one.text.startswith("Delete"))
    assert [one.make for one in steps[first - 2 : first]] == [installation.start, installation.wait_for_jobs]


@pytest.mark.parametrize("holder", [("--users", "nobody@pve"), ("--tokens", "root@pam!nothing")])
@pytest.mark.usefixtures("site")
def test_the_simulator_refuses_a_grant_to_an_unknown_holder(holder: tuple[str, str]) -> None:
    with pytest.raises(MachineError, match="ACL update failed"):
        step.must("pveum", "acl", "modify", "/", *holder, "--roles", "PVEAuditor")


def play(site: Site, **variables: Any) -> str:
    """Run the role with real Ansible. Its files are in the test's folder, and ``systemctl`` only keeps a log."""
    kinds = yaml.safe_load((ROLE / "vars/main.yml").read_text())["proxmox_access_kinds"]
    tasks = []
    for name, kind in kinds.items():
        kind["file"], secret = str(site.file(kind["purpose"])), f"proxmox_access_{name}_token"
        copy = {"dest": kind["file"], "content": f"{{{{ {secret} }}}}"}
        tasks.append({"ansible.builtin.copy": copy, "when": f"{secret} is defined"})
    variables |= {
        "ansible_python_interpreter": sys.executable,
        "proxmox_access_kinds": kinds,
        "proxmox_access_api_url": site.lab.nodes[0].url,
        "proxmox_access_ca_certificate": site.lab.ca_file.read_text(),
    }
    plays = [{"hosts": "all", "gather_facts": False, "roles": ["nanny.ops.proxmox_access"], "tasks": tasks}]
    home = site.folder
    (home / "play.json").write_text(json.dumps(plays))
    (home / "variables.json").write_text(json.dumps(variables))
    (home / "systemctl").write_text(
        f'#!/bin/sh\nif [ "$1" = list-units ]; then cat {home}/running; else echo "$2" >>{home}/restarted; fi\n'
    )
    (home / "systemctl").chmod(0o755)
    environ = {
        "PATH": f"{home}:{os.environ['PATH']}",
        "HOME": str(home),
        "LC_ALL": "C.UTF-8",
        "ANSIBLE_COLLECTIONS_PATH": str(ROOT / "ansible/collections"),
        "ANSIBLE_PIPELINING": "true",
        "PROXMOX_TOKEN_ID": "lab",
        "PROXMOX_TOKEN_SECRET": site.lab.tokens[ADMIN_TOKEN].secret,
    }
    program = Path(sys.executable).parent / "ansible-playbook"
    argv = [str(program), "play.json", "-i", "pve1,", "-c", "local", "-e", "@variables.json"]
    done = subprocess.run(argv, env=environ, cwd=home, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "WARNING" not in done.stderr
    return done.stdout


@pytest.mark.timeout(400)
def test_the_role_replaces_earlier_tokens_once_no_job_uses_them_and_removes_all(site: Site) -> None:
    start = site.names()
    site.as_before()
    (site.folder / "running").write_text("nanny-job-op-1.service loaded active running\n")
    assert "A job is running" in play(site, proxmox_access_jobs=JOBS)
    assert (site.folder / "restarted").read_text().split() == ["nanny-agent-helper.service", "nanny-agent.service"]
    assert site.held("jobs") == f"{WORKER}!node-pve1"
    assert f"{LEGACY_WORKER}!node-pve1" in site.lab.access.tokens
    (site.folder / "running").write_text("")
    play(site, proxmox_access_jobs=JOBS)
    assert site.names()[0] - start[0] == {READER, WORKER}
    assert "changed=0" in play(site, proxmox_access_jobs=JOBS)
    play(site, proxmox_access_state="absent")
    assert site.names() == start
    assert not site.file("jobs").exists()
