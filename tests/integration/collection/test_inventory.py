"""ansible-inventory of a thousand guests: one request, the right groups, and who carries out orders."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.integration.collection.conftest import PATIENCE, Ansible, task
from tests.integration.control.conftest import Agent, Server, enrol_by
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

GUESTS = 1000
#: Ansible is slow where all cores are busy; each of a test's programs has its own limit.
pytestmark = pytest.mark.timeout(4 * PATIENCE)


@pytest.fixture(scope="module")
def fleet(admin: httpx.Client, server: Server) -> Iterator[Agent]:
    """An agent that has told of a thousand containers."""
    agent = enrol_by(server, admin, "pve50", platform="debian", platform_family="debian")
    vmids = list(range(1000, 1000 + GUESTS))
    whole = {
        "at": datetime.now(UTC).isoformat(),
        "node": "pve50",
        "cluster": {**CLUSTER, "cluster_name": "large", "cluster_id": "c-large", "nodes": 1, "guests": vmids},
        "nodes": [{**NODE, "name": "pve50"}],
        "guests": vmids,
    }
    for begin in (0, 500):
        told = [container(vmid) for vmid in vmids[begin : begin + 500]]
        agent.client.post("/api/proxmox/inventory", json={**whole, "lxc": told}).raise_for_status()
        whole = {"at": whole["at"], "node": "pve50"}
    yield agent
    agent.client.close()


def container(vmid: int) -> dict[str, Any]:
    name = "same" if vmid in {1998, 1999} else f"web{vmid}"
    return {
        **LXC,
        "name": name,
        "vmid": vmid,
        "lxc_id": f"lxc/{vmid}",
        "node": "pve50",
        "tags": "web;prod" if vmid % 2 else "db",
        # Between networks for tests of networks (RFC 2544), which no real machine has, one is made up.
        "addresses": ["198.51.100.3/24" if vmid == 1003 else f"198.18.{vmid // 250}.{vmid % 250}/16"],
        "template": vmid == 1000,
    }


def asked(ansible: Ansible) -> int:
    lines = httpx.get(f"{ansible.url}/metrics", timeout=TIME_LIMIT).text.splitlines()
    return sum(int(float(line.split()[-1])) for line in lines if 'nanny_http_requests_total{method="GET"' in line)


def listed(ansible: Ansible, file: Path, **env: str) -> dict[str, Any]:
    done = ansible.program("ansible-inventory", "-i", str(file), "--list", **env)
    assert done.returncode == 0, done.stderr
    found: dict[str, Any] = json.loads(done.stdout, object_hook=plain)
    return found


def plain(found: dict[str, Any]) -> Any:
    """Return a text that came from elsewhere, which Ansible marks so that it is never taken for a template."""
    return found.get("__ansible_unsafe", found)


def test_a_thousand_guests_are_one_request(ansible: Ansible, fleet: Agent, tmp_path: Path) -> None:
    file = tmp_path / "nanny.yml"
    base = {"plugin": "nanny.ops.fleet", "cache": True, "cache_plugin": "ansible.builtin.jsonfile"}
    rules = {
        "groups": {"even": "nanny.vmid is number and nanny.vmid % 2 == 0"},
        "keyed_groups": [{"key": "nanny.kind"}],
    }
    file.write_text(json.dumps({**base, "cache_connection": str(tmp_path / "cache"), "kinds": ["lxc"], **rules}))
    before = asked(ansible)
    found = listed(ansible, file)
    assert asked(ansible) - before == 2  # one of them is the question itself
    known = found["_meta"]["hostvars"]
    assert len(known) == GUESTS - 1
    assert {"same-1998", "same-1999"} <= set(known)
    assert "web1000" not in known
    web = known["web1001"]
    assert (web["ansible_host"], web["nanny"]["agent_id"], web["nanny"]["vmid"]) == ("198.18.4.1", fleet.id, 1001)
    assert web["nanny"]["facts"]["lxc_id"] == "lxc/1001"
    assert {"nanny_lxc", "nanny_node_pve50", "nanny_cluster_large", "nanny_tag_web", "nanny_upkeep_unknown"} <= set(
        found
    )
    assert len(found["nanny_tag_web"]["hosts"]) == 500
    assert len(found["even"]["hosts"]) == 499
    assert len(found["nanny_condition_works"]["hosts"]) == GUESTS - 1
    assert len(found["_lxc"]["hosts"]) == GUESTS - 1
    before = asked(ansible)
    assert len(listed(ansible, file)["_meta"]["hostvars"]) == GUESTS - 1
    assert asked(ansible) - before == 1  # the question itself: the rest came from the cache


def test_containers_can_be_reached_through_their_node(ansible: Ansible, fleet: Agent, tmp_path: Path) -> None:
    file = tmp_path / "nanny.yaml"
    file.write_text('{"plugin": "nanny.ops.fleet", "connection": "proxmox_pct_remote", "facts": false}')
    known = listed(ansible, file)["_meta"]["hostvars"]
    assert known["web1001"]["ansible_connection"] == "community.proxmox.proxmox_pct_remote"
    assert (known["web1001"]["ansible_host"], known["web1001"]["proxmox_vmid"]) == ("pve50", 1001)
    assert "facts" not in known["web1001"]["nanny"]
    assert known["pve50"]["nanny"]["target"] == "host"


def test_hosts_with_documentation_addresses_are_marked_unreachable(
    ansible: Ansible, fleet: Agent, tmp_path: Path
) -> None:
    file = tmp_path / "nanny.yml"
    file.write_text('{"plugin": "nanny.ops.fleet", "facts": false}')
    found = listed(ansible, file)
    made_up = found["_meta"]["hostvars"]["web1003"]
    assert "ansible_host" not in made_up
    assert made_up["nanny"]["reachable"] is False
    assert "198.51.100.3 is reserved for documentation" in made_up["nanny"]["unreachable_reason"]
    assert {"web1003", "pve50"} <= set(found["nanny_unreachable"]["hosts"])
    done = ansible.program("ansible", "-i", str(file), "web1003", "-m", "ansible.builtin.ping")
    assert "UNREACHABLE" in done.stdout
    assert "an address for documentation" in done.stdout


def test_inventory_fails_with_401_on_a_wrong_token(ansible: Ansible, tmp_path: Path) -> None:
    file = tmp_path / "nanny.yml"
    file.write_text('{"plugin": "nanny.ops.fleet", "token": "nop_wrong"}')
    done = ansible.program(
        "ansible-inventory", "-i", str(file), "--list", ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED="true"
    )
    assert done.returncode != 0
    assert "401" in done.stderr


def test_the_patch_playbook_reaches_the_control_plane_of_the_inventory(
    ansible: Ansible, fleet: Agent, tmp_path: Path
) -> None:
    file = tmp_path / "nanny.yml"
    file.write_text(json.dumps({"plugin": "nanny.ops.fleet", "url": ansible.url}))
    # No agent runs, so the order is one that the control plane refuses at once.
    options = ["-i", str(file), "--limit", "web1001", "-e", "patch_exclude=no/package", "--check"]
    done = ansible.program("ansible-playbook", "nanny.ops.patch", *options, NANNY_URL="")
    assert '"status": 422' in done.stdout, done.stdout


@pytest.fixture
def excluded(ansible: Ansible, admin: httpx.Client, fleet: Agent, tmp_path: Path) -> Iterator[list[str]]:
    """The command that patches only web1002, which is excluded."""
    file = tmp_path / "nanny.yml"
    file.write_text(json.dumps({"plugin": "nanny.ops.fleet", "url": ansible.url}))
    (guest,) = admin.get("/api/proxmox/guests", params={"vmid": 1002}).json()["items"]
    exclusion = f"/api/proxmox/guests/{guest['id']}/exclusion"
    admin.put(exclusion).raise_for_status()
    yield ["ansible-playbook", "nanny.ops.patch", "-i", str(file), "--limit", "web1002"]
    admin.delete(exclusion).raise_for_status()


def test_an_excluded_guest_does_not_end_the_patch_playbook(ansible: Ansible, excluded: list[str]) -> None:
    done = ansible.program(*excluded)
    assert "web1002 is skipped: It is excluded" in done.stdout, done.stdout
    assert done.returncode == 0


def test_check_mode_makes_a_dry_run_of_an_excluded_guest(
    ansible: Ansible, admin: httpx.Client, excluded: list[str]
) -> None:
    def placed() -> list[dict[str, Any]]:
        assert not playing.done(), playing.result().stdout
        return [row for row in admin.get("/api/patches").json()["items"] if row["status"] == "pending"]

    with ThreadPoolExecutor() as pool:
        playing = pool.submit(ansible.program, *excluded, "--check", "-e", "patch_only=vim")
        (order,) = until(placed, seconds=PATIENCE, pause=0.5)
        admin.post(f"/api/patches/{order['id']}/cancel").raise_for_status()  # no agent runs
    assert (order["vmid"], order["mode"], order["only"]) == ("1002", "dry-run", ["vim"])


def test_a_relative_ca_file_is_beside_the_inventory(ansible: Ansible, fleet: Agent, tmp_path: Path) -> None:
    file = tmp_path / "nanny.yml"
    file.write_text(json.dumps({"plugin": "nanny.ops.fleet", "ca_file": "ca.pem", "kinds": ["host"]}))
    found = listed(ansible, file)["_meta"]["hostvars"]["pve50"]["nanny_control_plane"]
    assert found == {"url": ansible.url, "ca_file": str(tmp_path / "ca.pem"), "validate_certs": True}
    missing = ansible.program("ansible-inventory", "-i", str(file), "--list", NANNY_OPS_URL="https://127.0.0.1:9")
    assert f"There is no file {tmp_path / 'ca.pem'}" in " ".join(missing.stderr.split())


@pytest.mark.usefixtures("fleet")
def test_guest_info_has_the_condition_and_refuses_an_unknown_name(ansible: Ansible) -> None:
    run = ansible.play([task("one", "guest_info", guest="1001"), task("wrong", "guest_info", guest="wbe1001")])
    (guest,) = run["one"].result["guests"]
    assert (guest["name"], guest["condition"]["state"]) == ("web1001", "works")
    assert "no guest 'wbe1001'" in run["wrong"].result["msg"]
