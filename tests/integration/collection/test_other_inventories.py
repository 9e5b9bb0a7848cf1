"""The playbooks with inventories that admins already have: other host names, and variables for all hosts."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.integration.collection.conftest import PATIENCE, Ansible
from tests.integration.control.conftest import Server, enrol_by
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("guests")
#: Each of these breaks a task on the controller that inherits it.
FOR_ALL_HOSTS = {
    "ansible_become": True,
    "ansible_become_exe": "/bin/false",
    "ansible_become_user": "nobody",
    "ansible_connection": "ssh",
    "ansible_host": "127.0.0.1",
    "ansible_port": 1,
    "ansible_python_interpreter": "/missing/python",
    "ansible_remote_tmp": "/dev/null/tmp",
    "ansible_shell_executable": "/missing/sh",
    "ansible_shell_type": "powershell",
    "ansible_user": "missing",
}
WEB = {"web1.example.com": {"proxmox_vmid": 101, "proxmox_vmtype": "lxc", "proxmox_node": "pve1"}}


@pytest.fixture(scope="module")
def guests(server: Server, admin: httpx.Client) -> None:
    """A node has reported web1, db1, the stopped guest zoo, and two guests named app.

    web1 is excluded, so that a rollout names it and waits for no agent.
    """
    rows = [
        {**LXC, "name": name, "vmid": vmid, "lxc_id": f"lxc/{vmid}", "node": "pve1"}
        | {"rootfs": f"local-lvm:vm-{vmid}-disk-0,size=8G"}
        for vmid, name in ((101, "web1"), (102, "db1"), (103, "app"), (104, "zoo"), (903, "app"))
    ]
    rows[3]["status"] = "stopped"
    report = {"at": datetime.now(UTC).isoformat(), "node": "pve1", "nodes": [{**NODE, "name": "pve1"}]}
    report |= {
        "cluster": {**CLUSTER, "nodes": 1, "guests": [101, 102, 103, 104, 903]},
        "guests": [101, 102, 103, 104, 903],
        "lxc": rows,
    }
    agent = enrol_by(server, admin, "pve1", platform="debian", platform_family="debian")
    agent.client.post("/api/proxmox/inventory", json=report).raise_for_status()
    agent.client.close()
    (web,) = admin.get("/api/proxmox/guests", params={"vmid": 101}).json()["items"]
    admin.put(f"/api/proxmox/guests/{web['id']}/exclusion").raise_for_status()


def run(ansible: Ansible, hosts: dict[str, Any], *arguments: str, group: str = "debian") -> tuple[int, str]:
    """Run a playbook with these hosts, and with the inventory's token file as the only credentials."""
    inventory = ansible.home / "site/hosts.json"
    inventory.parent.mkdir(exist_ok=True)
    (folder := ansible.home / ".config/nanny-ops/sites/one").mkdir(parents=True, exist_ok=True)
    (folder / "token.json").write_text(json.dumps({"url": ansible.url, "token": ansible.token}))
    (folder / "inventory").write_text(str(inventory))
    inventory.write_text(json.dumps({"all": {"vars": FOR_ALL_HOSTS}, group: {"hosts": hosts}}))
    done = replace(ansible, url="", token="").program("ansible-playbook", "-i", str(inventory), *arguments)
    return done.returncode, done.stdout + done.stderr


def test_patch_finds_the_guest_and_skips_the_other_hosts(ansible: Ansible) -> None:
    hosts = {"pve1": {}, "localhost": {}, "printer": {}} | WEB
    code, printed = run(ansible, hosts, "nanny.ops.patch")
    assert code == 0, printed
    assert "web1 is skipped: It is excluded" in printed
    assert "db1" not in printed
    assert "pve1 is skipped. It is a node" in printed
    assert "localhost is skipped. It is the controller." in printed
    assert "printer is skipped. No agent has reported a guest named printer." in printed


def test_patch_goes_on_without_a_guest_that_it_cannot_identify_and_then_fails(ansible: Ansible) -> None:
    code, printed = run(ansible, {"shop": {"proxmox_vmid": 102}} | WEB, "nanny.ops.patch")
    assert code == 2, printed
    assert "web1 is skipped: It is excluded" in printed
    assert "shop: The guest db1 (102 on pve1" in printed


def test_patch_refuses_a_host_into_which_two_guests_may_be_merged(ansible: Ansible) -> None:
    hosts = {"app": {"proxmox_vmid": 903, "proxmox_name": "app"}} | WEB
    code, printed = run(ansible, hosts, "nanny.ops.patch")
    assert code == 2, printed
    assert "app: Several guests are named app" in printed


@pytest.mark.parametrize("others", [{}, WEB, {"web1": {"patch_holds": [{"name": "vim"}]}}])
def test_patch_fails_if_its_guests_are_stopped(ansible: Ansible, others: dict[str, Any]) -> None:
    code, printed = run(ansible, others | {"zoo": {}}, "nanny.ops.patch")
    assert code == 2, printed
    assert "zoo is skipped" in printed
    assert "Nothing was patched" in printed


@pytest.mark.parametrize(("options", "reboot"), [((), "never"), (("-e", "careful=true"), "if-required")])
def test_patch_starts_a_rollout_with_the_safeguards_and_fails_with_it(
    ansible: Ansible, admin: httpx.Client, options: tuple[str, ...], reboot: str
) -> None:
    def started() -> list[dict[str, Any]]:
        assert not playing.done(), playing.result()[1]
        return [row for row in admin.get("/api/rollouts").json()["items"] if not row["finished_at"]]

    hosts: dict[str, Any] = {"db1": {"patch_exclude": "a,b", "patch_holds": [{"name": "c", "reason": "no"}]}}
    with ThreadPoolExecutor() as pool:
        playing = pool.submit(run, ansible, hosts, "nanny.ops.patch", *options)
        (rollout,) = until(started, seconds=PATIENCE, pause=0.5)
        admin.post(f"/api/rollouts/{rollout['id']}/abort", json={}).raise_for_status()
        code, printed = playing.result()
    request = admin.get(f"/api/rollouts/{rollout['id']}").json()["request"]
    policy = request["policy"]
    assert (policy["protect"], [probe["kind"] for probe in policy["probes"]]) == ("prefer-snapshot", ["services"])
    assert (request["reboot"], request["rings"][0]["canary"], policy["exclude"]) == (reboot, True, ["a", "b", "c"])
    assert code == 2, printed


def test_check_mode_asks_for_a_dry_run_of_the_guest(ansible: Ansible) -> None:
    # The control plane refuses this exclusion at once, so nothing waits for the node.
    _, printed = run(ansible, {"db1": {}}, "nanny.ops.patch", "--check", "-e", "patch_exclude=no/package")
    assert '"status": 422' in printed


def imported(ansible: Ansible, *variables: dict[str, Any]) -> str:
    """Write a playbook that imports nanny.ops.patch with each set of variables, and return its name."""
    plays = [{"ansible.builtin.import_playbook": "nanny.ops.patch", "vars": given} for given in variables]
    (ansible.home / "own.yml").write_text(json.dumps(plays))
    return str(ansible.home / "own.yml")


def test_patch_runs_no_task_for_each_host_and_counts_the_rollout_for_a_guest(ansible: Ansible) -> None:
    hosts: dict[str, Any] = {f"printer{number}": {} for number in range(3)} | {"my web": {"proxmox_vmid": 101}}
    hosts["my web"]["proxmox_name"] = "web1"
    code, printed = run(ansible, hosts, "nanny.ops.patch")
    assert code == 0, printed
    assert "web1 is skipped: It is excluded" in printed
    assert re.findall(r"(?m)^(printer\d) +: ok=", printed) == ["printer0"]
    assert re.search(r"TASK \[Patch the guests in a rollout .*\nok: \[my web", printed), printed


def test_a_guest_whose_mode_is_a_dry_run_gets_one_and_its_failure_ends_the_playbook(ansible: Ansible) -> None:
    hosts: dict[str, Any] = {"web1": {}, "db1": {"patch_mode": "dry-run", "patch_exclude": "no/package"}}
    code, printed = run(ansible, hosts, "nanny.ops.patch")
    dry_runs = printed.partition("PLAY [Make dry runs]")[2].partition("PLAY RECAP")[0]
    assert code == 2, printed
    assert '"status": 422' in dry_runs
    assert "web1" not in dry_runs
    assert "TASK [Patch the guests" not in printed


def test_patch_reads_the_variables_of_an_import_for_each_host(ansible: Ansible) -> None:
    hosts: dict[str, Any] = {"web1": {"own": "a"}, "zoo": {"own": "b", "patch_exclude": ["outranked"]}}
    _, printed = run(ansible, hosts, imported(ansible, {"patch_exclude": "{{ own }},c", "patch_only": "{{ omit }}"}))
    assert re.findall(r"\(item=(\{.*?\})\)", printed) == [
        "{'exclude': ['a', 'c'], 'reboot': 'never'}",
        "{'exclude': ['b', 'c'], 'reboot': 'never'}",
    ], printed


def test_an_import_that_the_limit_leaves_without_hosts_repeats_no_rollout(ansible: Ansible) -> None:
    playbook = imported(ansible, {"patch_hosts": "web1"}, {"patch_hosts": "zoo"})
    code, printed = run(ansible, {"web1": {}, "zoo": {}}, playbook, "--limit", "web1")
    assert code == 0, printed
    assert printed.count("TASK [Patch the guests in a rollout") == 1


def test_patch_refuses_a_hold_without_a_name(ansible: Ansible) -> None:
    code, printed = run(ansible, {"web1": {}, "zoo": {"patch_holds": ["vim"]}}, "nanny.ops.patch")
    assert code == 2
    assert "Nothing was patched. Correct the variables of zoo" in printed
    assert "PLAY [Patch]" not in printed


def test_patch_shows_a_token_error_no_more_often_than_any_failed_task(ansible: Ansible) -> None:
    (ansible.home / "hosts.json").write_text(json.dumps({"debian": {"hosts": WEB}}))
    (ansible.home / "token.json").write_text("broken")
    argv = ("ansible-playbook", "-i", str(ansible.home / "hosts.json"), "nanny.ops.patch")
    done = replace(ansible, url="", token="").program(*argv, NANNY_TOKEN_FILE=str(ansible.home / "token.json"))
    assert done.returncode == 2
    assert (done.stdout + done.stderr).count("is not JSON") in (1, 2)  # ansible-core 2.19 prints each failure twice


@pytest.mark.parametrize("hosts", [{"pve1": {}, "printer": {}}, {}])
def test_patch_fails_without_a_guest(ansible: Ansible, hosts: dict[str, Any]) -> None:
    code, printed = run(ansible, hosts, "nanny.ops.patch")
    assert code != 0
    assert "Nothing was patched" in printed


@pytest.mark.parametrize("selection", [(), ("-e", "night_guests=102"), ("-e", "night_guests=101,db1")])
def test_night_takes_the_inventory_of_site_and_vmids(ansible: Ansible, selection: tuple[str, ...]) -> None:
    hosts: dict[str, Any] = {"plane": {}, "localhost": {}}
    code, printed = run(ansible, hosts, "nanny.ops.night", "--check", *selection, group="control_plane")
    assert code == 0, printed
    assert '"db1: package updates' in printed
    assert ("web1" in printed) is ("night_guests=102" not in selection)


def test_night_refuses_an_unknown_vmid(ansible: Ansible) -> None:
    code, printed = run(ansible, WEB, "nanny.ops.night", "--check", "-e", "night_guests=102,999")
    assert code == 2
    assert "the VMID 999" in printed


def test_follow_up_runs_the_tasks_on_the_controller_and_leaves_become_to_them(ansible: Ansible, tmp_path: Path) -> None:
    content = "{{ lookup('nanny.ops.guest', 'web1.example.com').guest.vmid }}"
    tasks = [
        {"ansible.builtin.copy": {"content": content, "dest": str(tmp_path / "plain")}},
        {"ansible.builtin.command": f"touch {tmp_path}/privileged", "become": True},
    ]
    (tmp_path / "tasks.yml").write_text(json.dumps(tasks))
    variables = {"nanny_tasks": str(tmp_path / "tasks.yml"), "nanny_done": str(tmp_path / "done")}
    event = {"ansible_eda": {"event": {"meta": {"uuid": "0b0e3f0c-6a0f-4a55-9d0c-2f4f6c1d7a11"}}}}
    code, printed = run(ansible, WEB | {"localhost": {}}, "nanny.ops.follow_up", "-e", json.dumps(variables | event))
    assert (tmp_path / "plain").exists(), printed
    assert (tmp_path / "plain").read_text() == "101"
    assert code == 2
    assert not (tmp_path / "privileged").exists()
