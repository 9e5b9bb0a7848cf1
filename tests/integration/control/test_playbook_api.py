"""Playbooks run by Ansible itself, through the API: checked, run, followed, cancelled, killed, and refused."""

import json
import os
import signal
import tarfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.cli.operator.server import backup as copies
from nanny_ops.cli.operator.server.recovery.installation import Installation
from nanny_ops.control.playbooks import process_tree
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import Server, make_server, sign_in
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

#: Seconds for what takes some on a quiet machine.
PATIENCE = TIME_LIMIT
LOOK = """
- name: Look
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Write a note
      ansible.builtin.copy: {content: "{{ note }}", dest: "{{ where }}", mode: "0600"}
    - name: Say what should not be said
      ansible.builtin.debug: {msg: "password=hunter2 of {{ note }}"}
    - name: Say it hidden
      ansible.builtin.debug: {msg: "swordfish"}
      no_log: true
    - name: Say the vault's password
      ansible.builtin.debug: {msg: "correct-horse-vault"}
    - name: Many
      ansible.builtin.debug: {msg: "item {{ item }}"}
      loop: "{{ range(100) | list }}"
"""
LOOK_META = """
argument_specs:
  Look:
    options:
      note: {type: str, required: true}
      where: {type: path, required: true}
      level: {type: int, choices: [1, 2]}
      api_key: {type: str, no_log: true}
"""
#: Its processes lead sessions of their own, and say their numbers in a file.
HANG = """
- name: Hang
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Sleep
      ansible.builtin.shell: |
        setsid sleep 876 &
        echo $! $$ > {{ where }}.new && mv {{ where }}.new {{ where }}
        sleep {{ seconds | default(875) }}
        kill %1 || true
"""
HANG_META = """
argument_specs: {Hang: {options: {where: {type: path, required: true}, seconds: {type: int}}}}
nanny_ops: {changes: false}
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A control plane with playbooks of its own, and a vault's password that a play will say."""
    home = tmp_path_factory.mktemp("playbooks")
    own = home / "own"
    own.mkdir(mode=0o755)
    for name, text, meta in (("look", LOOK, LOOK_META), ("hang", HANG, HANG_META)):
        (own / f"{name}.yml").write_text(text)
        (own / f"{name}.meta.yml").write_text(meta)
    vault = home / "vault"
    vault.write_text("correct-horse-vault\n")
    vault.chmod(0o600)
    server = make_server(home / "data", NANNY_PLAYBOOK_DIR=str(own), NANNY_PLAYBOOK_VAULT_PASSWORD_FILE=str(vault))
    server.start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def boss(site: Server) -> Iterator[httpx.Client]:
    """A client of an admin there."""
    with sign_in(site, "admin") as client:
        yield client


def order(client: httpx.Client, playbook: str, **asked: Any) -> dict[str, Any]:
    """Order a run."""
    answer = client.post("/api/playbook-runs", json={"playbook": playbook, **asked})
    assert answer.status_code == 201, answer.text
    placed: dict[str, Any] = answer.json()
    return placed


def ended(client: httpx.Client, run: dict[str, Any]) -> dict[str, Any]:
    """Wait for the end of a run and return it."""

    def look() -> dict[str, Any] | None:
        try:
            shown: dict[str, Any] = client.get(f"/api/playbook-runs/{run['id']}").json()
        except httpx.TransportError:  # the control plane is being started again
            return None
        return shown if shown.get("status") not in {"pending", "running"} else None

    found: dict[str, Any] = until(look)
    return found


def pids(where: Path) -> list[int]:
    """Wait for the numbers of a hanging task's processes."""
    text: str = until(lambda: where.exists() and where.read_text())
    return [int(word) for word in text.split()]


def alive(numbers: list[int]) -> list[int]:
    """Return which of these processes live."""
    return [pid for pid in numbers if _lives(pid)]


def _lives(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except FileNotFoundError:
        return False


def test_a_check_changes_nothing_and_allows_the_run(site: Server, boss: httpx.Client, tmp_path: Path) -> None:
    note = tmp_path / "note"
    asked = {"vars": {"note": "hello", "where": str(note)}}
    refused = boss.post("/api/playbook-runs", json={"playbook": "look", **asked})
    assert refused.status_code == 409, refused.text
    check = ended(boss, order(boss, "look", check=True, **asked))
    assert check["outcome"] == "ok", check
    assert not note.exists(), check
    run = order(boss, "look", **asked)
    assert run["checked_by"] == check["id"]
    heard = [event for event in followed(boss, run["id"]) if event["run_id"] == run["id"]]
    run = ended(boss, run)
    assert (run["outcome"], run["hosts"]["localhost"]["changed"], note.read_text()) == ("ok", 1, "hello")
    assert heard[0]["kind"] == "play"
    assert heard[-1] == {**heard[-1], "kind": "ended", "outcome": "ok"}
    states = {event["task"]: (event["state"], event["message"]) for event in heard if event["kind"] == "host"}
    assert states["Write a note"] == ("changed", "")
    assert states["Say it hidden"] == ("ok", "hidden: no_log")
    assert len(heard) < 30, "a loop's items are not told one by one"
    listed = boss.get(f"/api/playbook-runs/{run['id']}/events?limit=500").json()["items"]
    assert [event["kind"] for event in listed] == [event["kind"] for event in heard]
    output = boss.get(f"/api/playbook-runs/{run['id']}/output").text
    assert "item 99" in output
    folder = site.data_dir / "playbooks" / "runs" / run["id"]
    kept = "".join(path.read_text() for path in folder.rglob("*") if path.is_file()) + json.dumps(listed)
    for secret in ("hunter2", "swordfish", "correct-horse-vault"):
        assert secret not in kept
    assert not (folder / "runner").exists()
    assert boss.get(f"/api/orders/{run['id']}").json()["result"]["hosts"] == run["hosts"]
    told = boss.get("/api/audit?action=playbook.run").json()["items"]
    assert {entry["object"] for entry in told} >= {check["id"], run["id"]}


def followed(client: httpx.Client, run_id: str) -> Iterator[dict[str, Any]]:
    """Yield a run's events as its stream sends them, to the last."""
    with client.stream("GET", f"/api/playbook-runs/{run_id}/stream", timeout=PATIENCE) as stream:
        for line in stream.iter_lines():
            if line.startswith('data: {"action"'):
                record = json.loads(line.removeprefix("data: "))["record"]
                yield record
                if record["kind"] == "ended":
                    return


def test_hosts_with_documentation_addresses_are_excluded_from_the_run(boss: httpx.Client) -> None:
    asked = {"playbook": "facts", "new_hosts": [{"name": "web1", "address": "192.0.2.9"}]}
    scope = boss.post("/api/playbook-runs/scope", json=asked).json()
    assert (scope["hosts"], list(scope["excluded"])) == ([], ["web1"])
    run = ended(boss, order(boss, **asked))
    assert (run["status"], run["outcome"], run["hosts"]) == ("completed", "nothing_to_do", {})
    assert run["excluded"] == scope["excluded"]
    assert "web1 was skipped" in run["reason"]
    told = boss.get(f"/api/playbook-runs/{run['id']}/events").json()["items"]
    assert told[0]["kind"] == "excluded"
    assert "web1" in told[0]["message"]


@pytest.mark.parametrize(
    ("asked", "status", "words"),
    [
        ({"playbook": "nope"}, 404, "There is no playbook 'nope'"),
        ({"playbook": "../own/look"}, 404, "There is no playbook"),
        ({"playbook": "look", "vars": {"note": "x"}}, 422, "'where' is required"),
        ({"playbook": "look", "vars": {"note": 1, "where": "/x"}}, 422, "'note' must be a text"),
        ({"playbook": "look", "vars": {"note": "x", "where": "/x", "level": 3}}, 422, "one of: 1, 2"),
        ({"playbook": "look", "vars": {"note": "x", "where": "/x", "more": 3}}, 422, "has no variable 'more'"),
        ({"playbook": "look", "vars": {"note": "x", "where": "/x", "api_key": "s"}}, 422, "is a secret"),
        ({"playbook": "look", "vars": {"note": "{{ 1 }}", "where": "/x"}}, 422, "must not contain a template"),
        ({"playbook": "facts", "limit": ["@/etc/passwd"]}, 422, "no host or group"),
        ({"playbook": "facts", "limits": ["x"]}, 422, ""),
        (
            {"playbook": "look", "vars": {"note": "x", "where": "/x"}, "no_check_first": True},
            422,
            "required for a run without a check",
        ),
    ],
)
def test_invalid_playbook_run_is_rejected_with_a_message(
    boss: httpx.Client, asked: dict[str, Any], status: int, words: str
) -> None:
    answer = boss.post("/api/playbook-runs", json=asked)
    assert answer.status_code == status, answer.text
    assert words in answer.json()["error"]["message"]


def test_viewers_look_and_operators_read_but_neither_runs(site: Server) -> None:
    for role in ("viewer", "operator"):
        with sign_in(site, role) as client:
            assert client.post("/api/playbook-runs", json={"playbook": "facts", "check": True}).status_code == 403
            shipped = [
                one["name"] for one in client.get("/api/playbooks").json()["items"] if one["origin"] == "shipped"
            ]
            assert "facts" in shipped
            assert client.get("/api/playbooks/facts").json()["changes"] is False
            for run in client.get("/api/playbook-runs").json()["items"]:
                allowed = client.get(f"/api/playbook-runs/{run['id']}/output").status_code != 403
                assert allowed == (role == "operator")
            assert client.get("/api/playbooks/..%2fown%2flook").status_code == 404


def test_cancel_and_timeout_leave_no_process(boss: httpx.Client, tmp_path: Path) -> None:
    one, two = tmp_path / "one", tmp_path / "two"
    slow = order(boss, "hang", vars={"where": str(one)})
    short = order(boss, "hang", vars={"where": str(two)}, timeout_seconds=10)
    mine = pids(one)
    assert len(alive(mine)) == 2
    assert boss.post(f"/api/playbook-runs/{slow['id']}/cancel").json()["cancel_requested_at"]
    assert ended(boss, slow)["outcome"] == "cancelled"
    assert alive(mine) == []
    assert ended(boss, short)["outcome"] == "timed_out"
    assert alive(pids(two) if two.exists() else []) == []
    assert boss.post(f"/api/playbook-runs/{short['id']}/cancel").status_code == 409


def test_runs_outlive_the_control_plane_and_a_lost_one_is_unknown(
    site: Server, boss: httpx.Client, tmp_path: Path
) -> None:
    one, two = tmp_path / "one", tmp_path / "two"
    good = order(boss, "hang", vars={"where": str(one), "seconds": 5})
    lost = order(boss, "hang", vars={"where": str(two)})
    pids(one)
    mine = pids(two)
    site.kill()
    [keeper] = [
        pid
        for pid in process_tree.marked(lost["id"])
        if b"playbooks.supervisor" in Path(f"/proc/{pid}/cmdline").read_bytes()
    ]
    os.kill(keeper, signal.SIGKILL)
    assert alive(mine), "they outlive their keeper"
    site.start()
    assert ended(boss, good)["outcome"] == "ok"
    kinds = [event["kind"] for event in boss.get(f"/api/playbook-runs/{good['id']}/events").json()["items"]]
    assert kinds == ["play", "task", "host", "stats", "ended"]
    shown = ended(boss, lost)
    assert shown["outcome"] == "unknown"
    assert "ended without a result" in shown["reason"]
    until(lambda: not alive(mine))


def test_unreadable_vault_file_returns_503_before_the_run(site: Server, boss: httpx.Client) -> None:
    vault = Path(site.env["NANNY_PLAYBOOK_VAULT_PASSWORD_FILE"])
    aside = vault.rename(vault.with_name("aside"))
    answer = boss.post("/api/playbook-runs", json={"playbook": "facts", "check": True})
    aside.rename(vault)
    assert answer.status_code == 503
    assert "playbook_vault_password_file" in answer.json()["error"]["message"]


def test_a_restored_backup_has_the_output_and_starts_no_run_again(site: Server, tmp_path: Path) -> None:
    old = make_server(
        tmp_path / "old", **site.env, NANNY_PLAYBOOK_PARALLEL="1", NANNY_BACKUP_DIR=str(tmp_path / "kept")
    )
    new = replace(old, data_dir=tmp_path / "new", env=old.env | {"NANNY_PORT": "0"})
    old.start()
    try:
        with sign_in(old, "admin") as client:
            given = {"note": "a note", "where": str(tmp_path / "note")}
            done = ended(client, order(client, "look", vars=given, check=True))
            said = client.get(f"/api/playbook-runs/{done['id']}/output").text
            running, waiting = (order(client, "hang", vars={"where": str(tmp_path / name)}) for name in ("one", "two"))
            pids(tmp_path / "one")
            file = copies.make(Installation(old.settings), now()).file
            for run in (waiting, running):
                client.post(f"/api/playbook-runs/{run['id']}/cancel").raise_for_status()
                ended(client, run)
    finally:
        old.stop()
    with tarfile.open(file) as tar:
        assert [name for name in tar.getnames() if "/runner/" in name or "/ansible/" in name] == []
    copies.restore(Installation(new.settings), file, force=False)
    new.start()
    try:
        with sign_in(new, "admin") as client:
            assert "PLAY RECAP" in said
            assert client.get(f"/api/playbook-runs/{done['id']}/output").text == said
            assert [ended(client, run)["outcome"] for run in (running, waiting)] == ["unknown", "unknown"]
    finally:
        new.stop()
    assert not (tmp_path / "two").exists()
