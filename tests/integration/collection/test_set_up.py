"""Notifications and exclusions by their modules, and the manual's whole set-up, against a real control plane."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import yaml

from nanny_ops.protocol.text.clock import now
from tests.integration.collection.conftest import BIN, PATIENCE, Ansible, task
from tests.integration.control.conftest import Server, email, enrol_by, make_server, sign_in
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.support.tree import ROOT

pytestmark = pytest.mark.timeout(4 * PATIENCE)
GUESTS = {101: "erp1", 102: "erp10", 103: "twin", 104: "twin"}
MAIL = {"to": "you@example.com", "server": "127.0.0.1:1", "user": "you", "password": "first-hidden-word"}


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    """A control plane for each test, since a schedule of all guests conflicts with any other."""
    running = make_server(tmp_path / "data")
    running.start()
    yield running
    running.stop()


@pytest.fixture
def admin(server: Server) -> Iterator[httpx.Client]:
    with sign_in(server, "admin") as client, enrol_by(server, client, "pve1", platform="debian").client as agent:
        about = {"node": "pve1", "tags": ""}
        inventory = {
            "at": now().isoformat(),
            "node": "pve1",
            "cluster": {**CLUSTER, "nodes": 1, "guests": list(GUESTS)},
            "nodes": [{**NODE, "name": "pve1"}],
            "guests": list(GUESTS),
            "lxc": [
                {**LXC, **about, "vmid": vmid, "lxc_id": f"lxc/{vmid}", "name": name} for vmid, name in GUESTS.items()
            ],
        }
        agent.post("/api/proxmox/inventory", json=inventory).raise_for_status()
        yield client


@pytest.fixture
def ansible(server: Server, admin: httpx.Client, tmp_path: Path) -> Ansible:
    return Ansible(server.url, admin.headers["Authorization"].removeprefix("Bearer "), tmp_path)


def refused(label: str, module: str, /, **arguments: Any) -> dict[str, Any]:
    return {**task(label, module, **arguments), "ignore_errors": True}


def test_a_notification_changes_only_when_it_differs_and_shows_no_secret(ansible: Ansible) -> None:
    hook = {"name": "hook", "target_url": "http://127.0.0.1:1/hidden-word"}
    play = ansible.play(
        [
            task("would add", "notification", check=True, name="me", mail=MAIL),
            task("add", "notification", check=False, name="me", mail=MAIL),
            task("same", "notification", name="me", mail=MAIL, rules=["failures", "report"]),
            task("would stay", "notification", check=True, name="me", mail=MAIL),
            task("would change", "notification", check=True, name="me", mail=MAIL | {"to": "they@example.com"}),
            task("password", "notification", check=False, name="me", mail=MAIL | {"password": "next-hidden-word"}),
            task("hook", "notification", **hook),
            task("same hook", "notification", **hook),
            refused("kind", "notification", **hook, heartbeat=True),
            refused("url", "notification", name="hook", target_url="no-scheme"),
            refused("address", "notification", name="me", mail=MAIL | {"to": "you"}),
            task("would remove", "notification", check=True, name="me", state="absent"),
            task("remove", "notification", name="me", state="absent"),
            refused("nowhere", "notification", name="me"),
        ],
        "-vvv",
    )
    assert play.code == 0, play.said[-4000:]
    assert play.changes() == ["would add", "add", "would change", "password", "hook", "would remove", "remove"]
    assert "hidden-word" not in play.said
    assert play["password"].result["diff"]["before"]["recipients"] == ["you@example.com"]
    assert play["hook"].result["secret"]
    assert "remove 'hook' first" in play["kind"].result["msg"]
    assert "target_url: give one URL" in play["url"].result["msg"]
    assert "mail.to: give a mail address" in play["address"].result["msg"]
    assert "needs mail or target_url" in play["nowhere"].result["msg"]


def test_a_guest_is_excluded_and_held_by_its_name_or_vmid(ansible: Ansible) -> None:
    terms = {"reason": "a  migration", "expires_at": "2999-01-07"}
    hold = {"package": "vim", "reason": "why", "scope": "guest"}
    play = ansible.play(
        [
            task("would exclude", "guest_exclusion", check=True, guest="erp1", **terms),
            task("exclude", "guest_exclusion", guest="erp1", **terms),
            task("same", "guest_exclusion", guest=101, cluster=CLUSTER["cluster_name"], **terms),
            task("passed", "guest_exclusion", guest="erp1", expires_at="2020-01-01"),
            task("include", "guest_exclusion", check=False, guest="erp1", state="absent"),
            task("included", "guest_exclusion", guest="erp1", state="absent"),
            refused("twins", "guest_exclusion", guest="twin"),
            task("hold", "hold", guest="erp1", **hold),
            task("held", "hold", guest=101, **hold),
        ]
    )
    assert play.code == 0, play.said[-4000:]
    assert play.changes() == ["would exclude", "exclude", "include", "hold"]
    assert play["include"].result["diff"]["before"]["reason"] == "a migration"
    assert "103 on pve1, 104 on pve1" in play["twins"].result["msg"]
    assert play["held"].result["held"]["guest_id"] == play["same"].result["guest_id"]


def test_the_set_up_of_the_manual_changes_nothing_again(ansible: Ansible, server: Server, admin: httpx.Client) -> None:
    """Runs the last play of site.yml; the plays that install need machines, as in the scenario ``cluster``."""
    (block,) = re.findall(r"(?s)# site.inventory.yml\n(.*?)```", (ROOT / "docs/ansible.md").read_text())
    inventory = yaml.safe_load(block)
    plane = inventory["control_plane"]["hosts"]["plane"]
    plane |= {"ansible_connection": "local", "control_plane_admin_email": email("admin")}
    plane |= {"control_plane_address": server.url, "control_plane_ca_certificate": ""}
    lists = inventory["control_plane"]["vars"]
    lists["site_notifications"][0]["mail"] |= MAIL
    (ansible.home / "site.yml").write_text(yaml.safe_dump(inventory))
    (ansible.home / "tasks").symlink_to(ROOT / "playbooks/tasks")
    last = yaml.safe_load((ROOT / "playbooks/site.yml").read_text())[-1:]
    program = ansible.home / "nanny-ops-admin"  # the real one needs systemd
    program.write_text(f'#!/bin/sh\nexec env -i NANNY_DATA_DIR={server.data_dir} {BIN}/nanny-ops "$@"\n')
    program.chmod(0o755)
    options = [
        "-i",
        "site.yml",
        "-e",
        f"control_plane_admin={program} ansible_python_interpreter={sys.executable}",
    ]
    environ = {"NANNY_URL": "", "NANNY_TOKEN": ""}

    assert "Check mode creates no token" in ansible.book(last, *options, "--check", **environ).said
    typo = ansible.book(last, *options, "-e", "{site_exclusions: [{guest: erp}], site_wait_seconds: 0}", **environ)
    assert "No agent has reported a guest 'erp'" in typo.said
    checked = ansible.book(last, *options, "--check")
    assert admin.get("/api/schedules").json()["total"] == 0
    first, second = (ansible.book(last, *options, **environ) for _ in range(2))
    assert (first.code, second.code) == (0, 0), first.said[-4000:]
    assert typo.changes() == ["Set the notifications"]
    assert first.changes() == ["Set the exclusions", "Set the holds", "Set the schedules"]
    assert checked.changes() == first.changes()
    assert second.changes() == []
    assert "hidden-word" not in typo.said + second.said
    assert [token["condition"] for token in admin.get("/api/tokens").json()["items"]] == ["revoked"] * 3
