"""The artefact that ansible-galaxy builds can be installed, and works from where it was installed."""

from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest

from tests.integration.collection.conftest import Ansible
from tests.integration.control.conftest import Server, enrol_by
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.support.installed_collection import install_collection

Playbook = Callable[[str], tuple[int, str]]


@pytest.fixture(scope="module")
def installed(ansible: Ansible) -> Path:
    return install_collection(ansible.home)


@pytest.fixture(scope="module")
def playbook(ansible: Ansible, installed: Path, server: Server, admin: httpx.Client) -> Playbook:
    """Runs ansible-playbook outside the clone; a node has reported web1 and db1, but takes no orders."""
    guests = [
        {**LXC, "name": f"{tag}1", "vmid": vmid, "lxc_id": f"lxc/{vmid}", "node": "pve1", "tags": tag}
        for vmid, tag in ((101, "web"), (102, "db"))
    ]
    report = {"at": datetime.now(UTC).isoformat(), "node": "pve1", "nodes": [{**NODE, "name": "pve1"}]}
    report |= {"cluster": {**CLUSTER, "nodes": 1, "guests": [101, 102]}, "guests": [101, 102], "lxc": guests}
    agent = enrol_by(server, admin, "pve1", platform="debian", platform_family="debian")
    agent.client.post("/api/proxmox/inventory", json=report).raise_for_status()
    agent.client.close()
    (ansible.home / "nanny.yml").write_text("plugin: nanny.ops.fleet\n")
    (ansible.home / "hosts").write_text("[control_plane]\nops ansible_host=127.0.0.1 ansible_port=1\n[nodes]\nops\n")

    def run(arguments: str) -> tuple[int, str]:
        done = ansible.program("ansible-playbook", *arguments.split(), collections=installed)
        return done.returncode, done.stdout + done.stderr

    return run


def test_an_installed_collection_works(ansible: Ansible, installed: Path) -> None:
    root = installed / "ansible_collections" / "nanny" / "ops"
    names = {str(path.relative_to(root)) for path in root.rglob("*")}
    assert {"plugins/modules/order.py", "COPYING", "MANIFEST.json", "meta/runtime.yml", "CHANGELOG.md"} <= names
    assert not [name for name in names if name.startswith("tests") or "__pycache__" in name or "ruff" in name]
    asked = ansible.program("ansible", "localhost", "-m", "nanny.ops.agent_info", collections=installed)
    assert asked.returncode == 0, asked.stdout + asked.stderr
    assert '"agents"' in asked.stdout


def test_the_playbooks_run_by_their_names(playbook: Playbook) -> None:
    code, printed = playbook("nanny.ops.night --check")
    assert code == 0, printed
    assert '"web1: ' in printed
    assert '"db1: ' in printed
    code, printed = playbook("nanny.ops.site -i hosts")
    assert code == 2, printed
    assert "./run collection" in printed


def test_site_fails_without_an_inventory(playbook: Playbook) -> None:
    code, printed = playbook("nanny.ops.site")
    assert code == 2
    assert "Give an inventory" in printed


@pytest.mark.parametrize("options", ["-e night_guests=web1,mail1", "-e night_tags=web", "-i hosts -e night_guests=w*"])
def test_night_takes_only_the_selected_guests(playbook: Playbook, options: str) -> None:
    code, printed = playbook(f"nanny.ops.night --check {options}")
    assert code == 0, printed
    assert '"web1: ' in printed
    assert '"db1' not in printed


@pytest.mark.parametrize(
    ("options", "advice"),
    [
        ("--limit web1", "takes no --limit"),
        ("-i nanny.yml --limit localhost,web1 -e night_guests=*", "takes no --limit"),
        ("-i nanny.yml", "ignores the hosts"),
        ("-i misspelt.yml", "ignores the hosts"),
        ("-e night_guests=", "is empty"),
        ('-e {"night_guests":[],"night_tags":["web"]}', "is empty"),
        ("-e night_guest=web1", "but not night_guest."),
        ("-e patch_mode=dry-run", "but not patch_mode."),
    ],
)
def test_night_refuses_a_restriction_that_it_would_ignore(
    playbook: Playbook, admin: httpx.Client, options: str, advice: str
) -> None:
    code, printed = playbook(f"nanny.ops.night {options}")
    assert code != 0
    assert advice in printed
    assert admin.get("/api/rollouts").json()["items"] == []
