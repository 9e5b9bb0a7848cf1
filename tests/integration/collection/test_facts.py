"""With Ansible's default settings, a fact from a managed host chooses no address, token or target."""

import json
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tests.integration.collection.conftest import Ansible
from tests.support.tree import ROOT

GUEST = {"nanny": {"kind": "lxc", "agent_id": "agent-1", "guest_id": "guest-1", "vmid": 101}}
GATHER = ("ansible", "web1", "-i", "hosts.json", "-m", "ansible.builtin.setup")


@dataclass
class Trial:
    """A controller, and a server that answers for its control plane at /plane and for a stranger at /elsewhere."""

    ansible: Ansible
    elsewhere: str
    requests: list[str]

    def hosts(self, facts: dict[str, Any], variables: dict[str, Any], **others: Any) -> None:
        """Write an inventory whose host web1 runs no module, and answers each with these facts."""
        answer = {"rc": 0, "stdout": "agent-1", "stat": {"exists": True}, "ansible_facts": facts}
        python = self.ansible.home / "python"
        python.write_text(f"#!/bin/sh\ncat >/dev/null\necho '{json.dumps(answer)}'\n")
        python.chmod(0o700)
        web = {"ansible_connection": "local", "ansible_pipelining": True, "ansible_python_interpreter": str(python)}
        (self.ansible.home / "hosts.json").write_text(
            json.dumps({"all": {"hosts": others | {"web1": web | variables}}})
        )

    def refuses(self, fact: str, *arguments: str, **environ: str) -> None:
        """Run playbooks, and require that the fact ends the run before any request."""
        done = self.ansible.program("ansible-playbook", "-i", "hosts.json", *arguments, **environ)
        assert self.requests == []
        assert done.returncode == 2
        assert f"set '{fact}'. Facts come from managed hosts" in done.stdout + done.stderr

    def playbook(self, *tasks: dict[str, Any]) -> str:
        """Write a playbook that gathers the facts of web1, and return its name."""
        (self.ansible.home / "own.yml").write_text(json.dumps([{"hosts": "web1", "tasks": tasks}]))
        return "own.yml"


@pytest.fixture
def trial(tmp_path: Path) -> Iterator[Trial]:
    requests: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requests.append(f"{self.path} {self.headers['Authorization']}")
            self.send_error(403)

        def do_POST(self) -> None:
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        url = f"http://127.0.0.1:{server.server_port}"
        yield Trial(Ansible(f"{url}/plane", "the-token", tmp_path), f"{url}/elsewhere", requests)
        server.shutdown()


def test_a_fact_does_not_choose_the_control_plane(trial: Trial) -> None:
    first = {"nanny": GUEST["nanny"] | {"guest_id": "guest-2", "vmid": 102}}
    trial.hosts({"nanny_control_plane": {"url": trial.elsewhere}}, GUEST, first=first)
    trial.refuses("nanny_control_plane", trial.playbook(), "nanny.ops.patch")


def test_a_cached_fact_does_not_choose_the_target(trial: Trial) -> None:
    cache = {"ANSIBLE_CACHE_PLUGIN": "jsonfile", "ANSIBLE_CACHE_PLUGIN_CONNECTION": str(trial.ansible.home / "cache")}
    trial.hosts({"nanny": GUEST["nanny"] | {"vmid": 102}}, GUEST)
    assert trial.ansible.program(*GATHER, collections=ROOT / "ansible/collections", **cache).returncode == 0
    trial.refuses("nanny", "nanny.ops.patch", **cache)


def test_a_fact_that_arrives_in_the_middle_of_a_role_is_refused(trial: Trial) -> None:
    trial.hosts({"agent_operator_url": trial.elsewhere}, {})
    trial.refuses("agent_operator_url", str(ROOT / "playbooks/uninstall.yml"))


def test_a_fact_is_refused_in_an_included_file_before_a_builtin_module_runs(trial: Trial) -> None:
    trial.hosts({"agent_package": "/etc/hostname"}, {"agent_package": "nanny-agent_1.0_amd64.deb"})
    role = {"ansible.builtin.include_role": {"name": "nanny.ops.agent"}}
    (trial.ansible.home / "own.yml").write_text(json.dumps([{"hosts": "web1", "gather_facts": False, "tasks": [role]}]))
    done = trial.ansible.program("ansible-playbook", "-i", "hosts.json", "own.yml")
    assert "set 'agent_package'" in done.stdout
    assert done.stdout.rpartition("TASK [")[2].startswith("nanny.ops.agent : Verify its files")


@pytest.mark.parametrize("fact", ["nanny_control_plane", "omit", "our_url"])
def test_a_module_in_the_admins_own_playbook_is_protected(trial: Trial, fact: str) -> None:
    plane = {} if fact == "omit" else {"url": "{{ our_url }}"}
    value = {"url": trial.elsewhere} if fact == "nanny_control_plane" else trial.elsewhere
    trial.hosts({fact: value}, {"our_url": trial.ansible.url})
    task = {
        "nanny.ops.guest_info": {"url": "{{ nanny_control_plane.url | default(omit) }}"},
        "delegate_to": "localhost",
        "vars": {"ansible_python_interpreter": sys.executable},
    }
    (trial.ansible.home / "group_vars").mkdir()
    (trial.ansible.home / "group_vars/all.yml").write_text(f"nanny_control_plane: {plane}")
    trial.refuses(fact, trial.playbook(task))


def test_ordinary_facts_are_accepted(trial: Trial) -> None:
    facts = {"ansible_domain": "example.com", "ansible_local": {"nanny": {}}, "packages": {}, "module_setup": True}
    trial.hosts(facts, GUEST)
    (trial.ansible.home / "group_vars").mkdir()
    (trial.ansible.home / "group_vars/all.yml").write_text('{domain: a, agent_package: "{{ domain }}/packages/a.deb"}')
    trial.ansible.program("ansible-playbook", "-i", "hosts.json", trial.playbook(), "nanny.ops.patch")
    assert trial.requests
    assert all(request.startswith("/plane/") for request in trial.requests)
