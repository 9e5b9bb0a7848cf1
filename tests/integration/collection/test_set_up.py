"""Notifications and exclusions by their modules, and the manual's whole set-up, against a real control plane."""

import json
import re
import ssl
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import yaml

from nanny_ops.protocol.text.clock import now
from tests.integration.collection.conftest import BIN, COLLECTIONS, PATIENCE, Ansible, Play, task
from tests.integration.control.conftest import PASSWORD, Server, email, enrol_by, make_server, sign_in
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.support.tree import ROOT

pytestmark = pytest.mark.timeout(4 * PATIENCE)
GUESTS = {101: "erp1", 102: "erp10", 103: "twin", 104: "twin", 105: "db1"}
NO_VARIABLES = {"NANNY_URL": "", "NANNY_TOKEN": ""}
ROLE = "nanny.ops.control_plane : "
FOLDER = ["Create the folder of the token file", "Record the inventory and the CA of the token file"]
NEW_TOKEN = [f"{ROLE}Create the token for the token file", f"{ROLE}Write the token file"]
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


def test_a_pause_changes_only_when_it_differs_and_survives_a_restart(ansible: Ansible, server: Server) -> None:
    first = ansible.play(
        [task("would pause", "pause", check=True, reason="outage"), task("pause", "pause", reason="outage")]
    )
    assert first.changes() == ["would pause", "pause"], first.said[-4000:]
    server.kill()
    server.start()
    second = ansible.play(
        [
            task("same", "pause", reason="outage"),
            refused("patch", "rollout", all=True, mode="apply"),
            task("resume", "pause", state="absent"),
            task("again", "pause", state="absent"),
        ]
    )
    assert second.changes() == ["resume"], second.said[-4000:]
    assert "All changes are paused" in second["patch"].result["msg"]
    assert [second[name].result["paused"] for name in ("same", "resume")] == [True, False]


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


def last_play(ansible: Ansible, server: Server, *options: str, lists: bool = True, **environ: str) -> Play:
    """Run the last play of site.yml with the manual's inventory; the plays that install need machines."""
    (block,) = re.findall(r"(?s)# site.inventory.yml\n(.*?)```", (ROOT / "docs/ansible.md").read_text())
    inventory = yaml.safe_load(block.replace("# site_", "site_"))
    plane = inventory["control_plane"]["hosts"]["plane"]
    plane |= {"ansible_connection": "local", "control_plane_admin_email": email("admin")}
    plane |= {"control_plane_address": server.url, "control_plane_ca_certificate": ""}
    inventory["nodes"]["vars"]["site_complete"] = True
    inventory["control_plane"]["vars"]["site_notifications"][0]["mail"] |= MAIL
    if not lists:
        del inventory["control_plane"]["vars"]
    (ansible.home / "site.yml").write_text(yaml.safe_dump(inventory))
    program = ansible.home / "nanny-ops-admin"  # the real one needs systemd
    if not program.exists():
        (ansible.home / "tasks").symlink_to(COLLECTIONS / "ansible_collections/nanny/ops/playbooks/tasks")
        program.write_text(f'#!/bin/sh\nexec env -i NANNY_DATA_DIR={server.data_dir} {BIN}/nanny-ops "$@"\n')
        program.chmod(0o755)
    plays = yaml.safe_load((COLLECTIONS / "ansible_collections/nanny/ops/playbooks/site.yml").read_text())
    last = [play for play in plays if play["name"].startswith("Token file")]
    return ansible.book(last, "-i", "site.yml", "-e", f"control_plane_admin={program}", *options, **environ)


def token_files(ansible: Ansible) -> list[Path]:
    return list(ansible.home.glob(".config/nanny-ops/sites/*/token.json"))


def usable_tokens(admin: httpx.Client) -> dict[str, list[str]]:
    rows = admin.get("/api/tokens").json()["items"]
    return {row["id"]: row["scopes"] for row in rows if row["condition"] == "usable"}


def test_the_set_up_of_the_manual_changes_nothing_again(ansible: Ansible, server: Server, admin: httpx.Client) -> None:
    assert "Check mode creates no token" in last_play(ansible, server, "--check", **NO_VARIABLES).said
    assert not (ansible.home / ".config").exists()
    misspelt = "{site_exclusions: [{guest: erp}], site_wait_seconds: 0}"
    typo = last_play(ansible, server, "-vvv", "--diff", "-e", misspelt, **NO_VARIABLES)
    assert "No agent has reported a guest 'erp'" in typo.said
    checked = last_play(ansible, server, "--check")
    assert admin.get("/api/schedules").json()["total"] == 0
    first, second = (last_play(ansible, server, "-vvv", **NO_VARIABLES) for _ in range(2))
    assert (first.code, second.code) == (0, 0), first.said[-4000:]
    assert typo.changes() == [*FOLDER, *NEW_TOKEN, "Set the notifications"]
    assert first.changes() == ["Set the exclusions", "Set the holds", "Set the windows", "Set the schedules"]
    assert checked.changes() == first.changes()
    assert second.changes() == []
    (file,) = token_files(ansible)
    stored = json.loads(file.read_text())
    assert [stat.S_IMODE(path.stat().st_mode) for path in (file, *file.parents[:3])] == [0o600, 0o700, 0o700, 0o700]
    assert not list(ansible.home.glob("*token.json"))
    for inventory in ((), ("-i", "site.yml")):
        night = ansible.program("ansible-playbook", "nanny.ops.night", "--check", *inventory, **NO_VARIABLES)
        assert "erp10" in night.stdout, night.stdout + night.stderr
    assert usable_tokens(admin) == {stored["id"]: ["patch", "read"]}
    for hidden in ("hidden-word", stored["token"], "WARNING"):
        assert hidden not in typo.said + first.said + second.said
    shown = first["Show how to continue"].result["msg"]
    assert shown[0].endswith(f" {server.url}/console")
    assert shown[-1].endswith(" ansible-playbook nanny.ops.night -i site.yml --check")


def test_a_lost_revoked_or_expiring_token_is_replaced(ansible: Ansible, server: Server, admin: httpx.Client) -> None:
    def replace(*options: str) -> str:
        before = usable_tokens(admin)
        play = last_play(ansible, server, *options, lists=False)  # NANNY_TOKEN must not pass for the file's token
        assert play.code == 0, play.said[-4000:]
        new: str = json.loads(token_files(ansible)[0].read_text())["id"]
        assert new not in before
        assert list(usable_tokens(admin)) == [new]
        return new

    admin.post(f"/api/tokens/{replace()}/revoke").raise_for_status()
    replace()
    token_files(ansible)[0].write_text("{")
    replace()
    replace("-e", "{control_plane_renew_days: 367}")


def test_the_token_beside_the_inventory_is_revoked(ansible: Ansible, server: Server, admin: httpx.Client) -> None:
    ours, foreign = ansible.home / "nanny-ops-token.json", ansible.home / ".nanny-ops-token.json"
    foreign.write_text(json.dumps({"url": "http://127.0.0.1:1", "id": "token-other", "token": "other"}))
    assert last_play(ansible, server, "-e", f"site_token_file={ours}", lists=False).code == 0
    former = json.loads(ours.read_text())
    assert last_play(ansible, server, "--check", lists=False).code == 0
    assert (list(usable_tokens(admin)), token_files(ansible)) == ([former["id"]], [])

    play = last_play(ansible, server, "-vvv", "--diff", lists=False)
    assert play.code == 0, play.said[-4000:]
    assert list(usable_tokens(admin)) == [json.loads(token_files(ansible)[0].read_text())["id"]] != [former["id"]]
    assert (ours.exists(), foreign.exists()) == (False, True)
    assert former["token"] not in play.said


def test_modules_and_the_inventory_read_the_token_file(ansible: Ansible, server: Server) -> None:
    stored = json.dumps({"url": server.url, "token": ansible.token})
    (ansible.home / "site").mkdir()
    (folder := ansible.home / ".config/nanny-ops/sites/one").mkdir(parents=True)
    (folder / "token.json").write_text(f"\ufeff{stored}\r\n")
    (ansible.home / "site/nanny.yml").write_text("plugin: nanny.ops.fleet\n")
    found = {"token_file": "{{ lookup('nanny.ops.token_file') }}"}
    play = ansible.play(
        [
            {
                "name": "hosts",
                "ansible.builtin.assert": {"that": f"hostvars.erp1.nanny_control_plane.url == '{server.url}'"},
            },
            task("file", "guest_info", **found),
            refused("token wins", "guest_info", url=server.url, token="wrong", **found),
            refused("other url", "guest_info", url="http://127.0.0.1:1", **found),
            refused("missing", "guest_info", token_file="gone.json"),
        ],
        *("-i", "site/nanny.yml"),
        **NO_VARIABLES,
    )
    assert play.code == 0, play.said[-4000:]
    assert len(play["file"].result["guests"]) == len(GUESTS)
    assert play["token wins"].result["status"] == 401
    assert "names another control plane" in play["other url"].result["msg"]
    assert "gone.json cannot be read" in play["missing"].result["msg"]


def role_tasks(file: str, **variables: Any) -> dict[str, Any]:
    role = {"name": "nanny.ops.control_plane", "tasks_from": file}
    return {"ansible.builtin.include_role": role, "vars": variables}


def test_only_a_new_control_plane_gets_the_default_sources(tmp_path: Path) -> None:
    every = ["advisory_feeds", "application_checks", "image_checks"]
    new = (ROOT / "packaging/control/control.toml").read_text()
    cases = [
        (new, {}, every),
        (new, {"advisory_feeds": "off"}, []),
        (new, {"image_checks": "off"}, ["advisory_feeds"]),
        ("port = 8443\n", {}, []),
        ('port = 8443\nadvisory_feeds = "on"\nimage_checks = "off"\n', {}, ["advisory_feeds"]),
    ]
    tasks = []
    for number, (present, given, _) in enumerate(cases):
        (file := tmp_path / f"{number}.toml").write_text(present)
        tasks.append(role_tasks("sources", control_plane_settings_file=str(file), control_plane_settings=given))
    play = Ansible("", "", tmp_path).play(tasks)
    assert play.code == 0, play.said[-4000:]
    chosen = [one.result["ansible_facts"]["control_plane_sources"] for one in play.tasks if "Choose" in one.task]
    assert chosen == [dict.fromkeys(wanted, "on") for _, _, wanted in cases]


def test_the_command_line_is_signed_in_once(tmp_path: Path) -> None:
    tls, login = tmp_path / "tls", tmp_path / "config/nanny-ops/login.json"
    options = ["--name=127.0.0.1", f"--directory={tls}", f"--group={tmp_path.group()}"]
    subprocess.run([BIN / "nanny-ops", "certificate", "make", *options], check=True)
    server = make_server(tmp_path / "data", NANNY_TLS_CERT=f"{tls}/cert.pem", NANNY_TLS_KEY=f"{tls}/key.pem")
    server.authorities = ssl.create_default_context(cafile=tls / "ca.pem")
    (tmp_path / "first-password").write_text(f"{PASSWORD}\n")
    server.start()
    try:
        sign = role_tasks(
            "sign_in",
            control_plane_url=server.url,
            control_plane_admin_email=email("admin"),
            control_plane_program=str(BIN / "nanny-ops"),
            control_plane_tls_folder=str(tls),
            control_plane_login=str(login),
            control_plane_password_file=str(tmp_path / "first-password"),
        )
        elsewhere = {**sign, "vars": sign["vars"] | {"control_plane_url": "https://127.0.0.1:1"}}
        play = Ansible("", "", tmp_path).play([sign, sign, elsewhere], "-vvv")
    finally:
        server.stop()
    assert play.code == 0, play.said[-4000:]
    assert play.changes() == [f"{ROLE}Sign the command line in"]
    states = [one.result["ansible_facts"] for one in play.tasks if "Record whether" in one.task]
    assert [state["control_plane_signed_in"] for state in states] == [False, True, False]
    assert server.url in login.read_text()
    assert PASSWORD not in play.said
