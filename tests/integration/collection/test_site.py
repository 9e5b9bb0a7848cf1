"""``nanny.ops.site`` ends the token that it made, whatever becomes of the nodes: real Ansible, pretended roles."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from nanny_ops import __version__
from tests.support.tree import ROOT

ROLES = {
    "control_plane/tasks/main": """
- ansible.builtin.set_fact:
    control_plane_address: https://ops.example.org:8443
    control_plane_ca_certificate: ""
    control_plane_pin_sha256: ""
""",
    "control_plane/tasks/token": """
- ansible.builtin.set_fact:
    control_plane_token: {id: tok-1, token: secret}
  when: make_token | default(true)
""",
    "control_plane/tasks/token_end": """
- ansible.builtin.lineinfile:
    path: "{{ told }}"
    line: "{{ control_plane_url }} {{ control_plane_token.id }} {{ control_plane_token.token }}"
    create: true
    mode: "0600"
  delegate_to: localhost
""",
    "agent/tasks/main": """
- ansible.builtin.ping:
- ansible.builtin.assert:
    that: agent_package is file
- ansible.builtin.fail:
    msg: the package is broken
  when: broken | default(true)
""",
    "proxmox_access/tasks/main": "[]",
}
LOCAL = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
#: Nobody listens there.
AWAY = {"ansible_connection": "ssh", "ansible_host": "127.0.0.1", "ansible_port": 1}
PLANE = {"hosts": {"ops": LOCAL}}


@pytest.fixture
def collections(tmp_path: Path) -> Path:
    home = tmp_path / "collections/ansible_collections/nanny/ops"
    for name, text in ROLES.items():
        file = home / f"roles/{name}.yml"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"---{text}" if text.startswith("\n") else f"---\n{text}\n")
    for name in ("plugins", "playbooks"):
        (home / name).symlink_to(ROOT / "ansible/collections/ansible_collections/nanny/ops" / name)
    return tmp_path / "collections"


def run_site(collections: Path, groups: dict[str, object], *more: str) -> subprocess.CompletedProcess[str]:
    home, told = collections.parent, collections.parent / "told"
    (home / "site.json").write_text(json.dumps({"all": {"children": groups, "vars": {"told": str(told)}}}))
    for name in (f"nanny-ops-{__version__}.tar", f"nanny-agent_{__version__}_amd64.deb", "nanny-agent_0.1.0_amd64.deb"):
        (home / name).touch()
    environ = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LC_ALL": "C.UTF-8",
        "ANSIBLE_HOME": str(home / "ansible"),
    }
    environ |= {"ANSIBLE_COLLECTIONS_PATH": str(collections), "ANSIBLE_DEPRECATION_WARNINGS": "false"}
    program = Path(sys.executable).parent / "ansible-playbook"
    argv = [program, "nanny.ops.site", "--inventory", home / "site.json", *more]
    return subprocess.run(argv, env=environ, cwd=home, capture_output=True, text=True, timeout=110)


@pytest.mark.parametrize(
    ("groups", "more", "code", "ended"),
    [
        ({"control_plane": PLANE, "nodes": {"hosts": {"a": LOCAL, "b": LOCAL}}}, (), 2, True),
        ({"control_plane": PLANE, "nodes": {"hosts": {"a": AWAY}}}, (), 4, True),
        ({"control_plane": PLANE, "nodes": {"hosts": {"ops": {}}}}, (), 2, True),
        ({"control_plane": PLANE, "nodes": {"hosts": {"a": LOCAL}}}, ("--limit", "ops,a"), 2, True),
        ({"control_plane": PLANE, "nodes": {"hosts": {"a": LOCAL}}}, ("-e", "{broken: false}"), 0, True),
        ({"control_plane": PLANE, "nodes": {"hosts": {"a": LOCAL}}}, ("-e", "{make_token: false}"), 2, False),
    ],
    ids=["all fail", "all are away", "one machine", "limited", "all is well", "no token"],
)
def test_site_playbook_revokes_its_temporary_token(
    collections: Path, groups: dict[str, object], more: tuple[str, ...], code: int, ended: bool
) -> None:
    told = collections.parent / "told"
    done = run_site(collections, groups, *more)
    said = done.stdout + done.stderr
    assert done.returncode == code, said
    assert told.exists() is ended, said
    if ended:
        assert told.read_text() == "https://ops.example.org:8443 tok-1 secret\n"


def test_site_playbook_installs_nothing_without_a_proxmox_login(collections: Path) -> None:
    nodes = {"hosts": {"a": LOCAL}}
    groups: dict[str, object] = {"control_plane": PLANE, "nodes": nodes, "proxmox": nodes}
    refused = run_site(collections, groups, "-e", "{broken: false}")
    assert refused.returncode == 2, refused.stdout
    assert "Set PROXMOX_PASSWORD" in refused.stdout
    assert "Install the control plane" not in refused.stdout
    done = run_site(collections, groups, "-e", "{broken: false, proxmox_access_api_password: secret}")
    assert done.returncode == 0, done.stdout
