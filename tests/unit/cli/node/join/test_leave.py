"""``nanny-agent leave`` with the lab's ``pveum``; systemd, apt, SSH and the control plane are replaced."""

import argparse
import os
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nanny_ops.agent.settings import CONFIG_ENV, load
from nanny_ops.cli.node.join import access, cluster, leave, step
from nanny_ops.cli.node.join.cluster import Cluster, Member
from nanny_ops.cli.terminal.exit_code import DONE, FAILED, NOT_REVOKED
from nanny_ops.errors import Conflict, MachineError, NannyError, Unreachable
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.machine.procedure.downgrade.record_file import SHARED_FOLDER
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.agents.join import JoinProgress
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, POOL_COMMENT, READER, WORKER
from tests.unit.machine.procedure.stage import ended
from tests.unit.machine.proxmox.recorded import Recorded

pytestmark = pytest.mark.process


@dataclass
class Node:
    """The node pve1; ``calls`` has what was done outside Proxmox VE, in order."""

    lab: Lab
    folder: Path
    calls: list[str] = field(default_factory=list)
    progress: JoinProgress | None = None

    @property
    def shared(self) -> Path:
        return self.folder / "pve" / SHARED_FOLDER

    def program(self, name: str, text: str) -> None:
        (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / "bin" / name).chmod(0o755)

    def access(self) -> tuple[set[str], ...]:
        return set(self.lab.access.users), set(self.lab.access.custom), set(self.lab.access.tokens)

    def make_token(self, user: str, name: str, role: str, file: str = "", *, by_ansible: bool = True) -> None:
        """Make a token as the Ansible role did before 0.9, or as the manual describes."""
        if user not in self.lab.access.users:
            step.must("pveum", "user", "add", user)
            step.must("pveum", "role", "add", role, "--privs", "VM.Audit")
        step.must("pveum", "user", "token", "add", user, name)
        for holder in (["--users", user], ["--tokens", f"{user}!{name}"]):
            step.must("pveum", "acl", "modify", "/", *holder, "--roles", role, "--propagate", str(int(not by_ansible)))
        if file:
            (self.folder / file).write_text(f"{user}!{name}=secret\n")

    def leave(self, *, dry_run: bool = False, whole: bool = False) -> int:
        settings = load({"url": "https://127.0.0.1:1", "state_dir": str(self.folder)}, {CONFIG_ENV: os.devnull})
        options = argparse.Namespace(cluster=whole, yes=True, dry_run=dry_run)
        return leave.leave(replace(settings, pmxcfs_root=self.folder / "pve"), None, options)


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    with Lab(LabPlan(nodes=2, guests=2, real=0, version="9.3"), tmp_path / "lab") as lab:
        made = Node(lab, tmp_path)
        for folder in (tmp_path / "bin", tmp_path / "cache", made.shared):
            folder.mkdir(parents=True)
        (tmp_path / "static").write_text("nsk_static")
        made.program("systemctl", "")
        made.program("ssh", "echo none")
        monkeypatch.setenv("PATH", f"{tmp_path}/bin:{lab.nodes[0].bin_dir}:{os.environ['PATH']}")
        for name, file in {"READ_TOKEN": "read", "APT_CACHE": "cache"}.items():
            monkeypatch.setattr(leave, name, tmp_path / file)
        monkeypatch.setattr(leave.control_plane, "STATIC_TOKEN", tmp_path / "static")
        monkeypatch.setattr(leave.control_plane, "progress", lambda *_: made.progress)
        monkeypatch.setattr(leave.hold_pins, "remove", lambda *_: made.calls.append("unpin") or "")
        monkeypatch.setattr(leave.helper_settings, "load", lambda _: SimpleNamespace(pve_token_file=tmp_path / "job"))
        monkeypatch.setattr(leave, "STATE_DIRS", [tmp_path / "helper"])
        monkeypatch.setattr(leave, "require_root", lambda: None)
        monkeypatch.setattr(leave, "read_cluster", lambda _: cluster.read(Pvesh()))
        monkeypatch.setattr(leave.control_plane, "request", lambda *_: made.calls.append("revoke") or True)
        monkeypatch.setattr(leave.remains, "describe", lambda *_: made.calls.append("list") or "A snapshot remains.")
        monkeypatch.setattr(leave.installation, "wait_for_jobs", lambda: made.calls.append("wait"))
        monkeypatch.setattr(leave.installation, "installed_version", lambda: "0.9.0")
        monkeypatch.setattr(leave.installation, "purge", lambda: made.calls.append("purge"))
        yield made


def test_the_last_node_removes_the_access_of_a_join_and_of_ansible(
    node: Node, capsys: pytest.CaptureFixture[str]
) -> None:
    before = node.access()
    step.make(list(access.plan_users(access.read_present(Pvesh()), "9.0")), "")
    step.make(list(access.plan_rehearsals(access.read_present(Pvesh()), Pvesh())), "")
    for user in (READER, WORKER):
        step.must("pveum", "user", "token", "add", user, "node-pve1")
    node.make_token("nanny-look@pve", "node-pve1.example.com", "NannyLook", "read")
    node.make_token("nanny-job@pve", "node-pve1.example.com", "NannyJob", "job")
    saved = [node.folder / "pending-changes", node.folder / "helper/pending-changes"]
    for folder in saved:
        folder.mkdir(parents=True)
    assert node.leave() == 0
    assert not any(folder.exists() for folder in saved)
    assert (node.access(), node.calls) == (before, ["revoke", "wait", "unpin", "list", "purge"])
    assert CLONE_POOL not in {row["poolid"] for row in Pvesh().get("pools")}
    assert (node.shared.exists(), (node.folder / "cache").exists()) == (False, False)
    assert capsys.readouterr().out.endswith("pve1 has left.\nA snapshot remains.\n")


def test_another_node_keeps_its_token_and_the_shared_record(node: Node) -> None:
    node.make_token("nanny-look@pve", "node-pve2", "NannyLook")
    before = node.access()
    node.make_token("nanny-look@pve", "node-pve1", "NannyLook", "read")
    node.leave()
    assert (node.access(), node.shared.exists()) == (before, True)


@pytest.mark.parametrize("ssh", ["echo agent", "exit 255", "exit 0"])
def test_the_shared_record_stays_unless_each_node_says_that_it_has_no_agent(
    node: Node, ssh: str, capsys: pytest.CaptureFixture[str]
) -> None:
    node.program("ssh", ssh)
    node.leave()
    assert node.shared.exists()
    assert (
        f"pve2 may still have an agent. When no node has an agent, run:\n  rm -rf {node.shared}"
        in capsys.readouterr().out
    )


def test_a_token_made_by_hand_stays_and_is_named(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    node.make_token("nanny-job@pve", "agent", "NannyJob", "job", by_ansible=False)
    before = node.access()
    node.leave()
    assert node.access() == before
    assert "\n  pveum user token delete nanny-job@pve agent\n" in capsys.readouterr().out


def test_a_second_run_completes_an_interrupted_one(node: Node) -> None:
    before = node.access()
    node.make_token("nanny-look@pve", "node-pve1", "NannyLook", "read")
    node.program("pveum", f'[ "$1" != role ] || exit 255\nexec {node.lab.nodes[0].bin_dir}/pveum "$@"')
    with pytest.raises(MachineError, match="Delete the role NannyLook"):
        node.leave()
    assert "purge" not in node.calls
    (node.folder / "bin/pveum").unlink()
    node.leave()
    assert (node.access(), node.calls[-1]) == (before, "purge")


def test_a_failed_revocation_is_repeated_at_the_end(
    node: Node, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def refuse(*_: object) -> None:
        raise Unreachable("Connection refused.")

    monkeypatch.setattr(leave.control_plane, "request", refuse)
    assert node.leave() == 7
    steps, _, end = capsys.readouterr().out.partition("has left.")
    assert "did not confirm the revocation: Connection refused.\n[2/" in steps
    assert "] Ask https://127.0.0.1:1 to revoke the agent\n" in steps  # this line marks a completed step
    assert "revocation is not confirmed" in end


@pytest.mark.parametrize("whole", [False, True])
def test_no_node_leaves_during_a_run(node: Node, monkeypatch: pytest.MonkeyPatch, whole: bool) -> None:
    monkeypatch.setattr(leave, "RUN_WAIT", 0)
    monkeypatch.setattr(leave.cluster, "exit_code_on", lambda *_: node.calls.append("ssh"))
    node.progress = JoinProgress(agents=[], checks=[], open_changes=["rollout-1"])
    with pytest.raises(NannyError, match="still needed for rollout-1"):
        node.leave(whole=whole)
    assert node.calls == []


def test_a_dry_run_only_lists(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    node.make_token("nanny-look@pve", "node-pve1", "NannyLook", "read")
    before = node.access()
    node.leave(dry_run=True)
    assert (node.access(), node.calls, node.shared.exists()) == (before, ["list"], True)
    assert "A snapshot remains." in capsys.readouterr().out


THREE = Cluster("pve1", "9.3", True, [Member(name, "127.0.0.1", True) for name in ("pve2", "pve3")])


@pytest.fixture
def doings(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Replace all that ``leave`` does on the nodes of :data:`THREE`."""
    made = Mock(ssh=Mock(return_value=DONE), removal=Mock(is_unconfirmed=False))
    monkeypatch.setattr(leave, "require_root", Mock())
    monkeypatch.setattr(leave, "read_cluster", lambda _: THREE)
    monkeypatch.setattr(leave, "Removal", lambda *_: made.removal)
    monkeypatch.setattr(leave, "step", made.step)
    monkeypatch.setattr(leave.cluster, "exit_code_on", made.ssh)
    return made


def leave_cluster(*, yes: bool = True, dry_run: bool = False) -> int:
    return leave.leave(Mock(), None, argparse.Namespace(cluster=True, yes=yes, dry_run=dry_run))


@pytest.mark.safeguard
@pytest.mark.parametrize(("code", "leaves"), [(DONE, True), (NOT_REVOKED, True), (FAILED, False), (None, False)])
def test_the_node_leaves_only_after_the_last_other_node(doings: Mock, code: int | None, leaves: bool) -> None:
    doings.ssh.side_effect = [DONE, code]
    with nullcontext() if leaves else pytest.raises(MachineError, match="pve3"):
        assert leave_cluster() == code
    assert doings.step.make.called is leaves


@pytest.mark.safeguard
def test_no_node_is_changed_by_a_dry_run_without_consent_or_during_a_run(doings: Mock) -> None:
    doings.step.is_confirmed.return_value = False
    assert (leave_cluster(dry_run=True), leave_cluster(yes=False)) == (DONE, FAILED)
    doings.removal.wait_for_runs.side_effect = Conflict("A run is open.")
    with pytest.raises(Conflict):
        leave_cluster()
    assert (doings.ssh.called, doings.step.make.called) == (False, False)


@pytest.mark.safeguard
def test_runs_and_jobs_end_before_anything_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leave.uninstall, "has_trial", lambda _: False)
    monkeypatch.setattr(leave.installation, "installed_version", lambda: "0.9.0")
    removal = leave.Removal(Mock(state_dir=tmp_path), None, None)
    wait, revoke, _stop, jobs, pins, *_, purge = (one.make for one in removal.plan())
    assert (wait, revoke, pins) == (removal.wait_for_runs, removal._revoke, removal._remove_hold_pins)
    assert (jobs, purge) == (leave.installation.wait_for_jobs, leave.installation.purge)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("tokens", "members", "third", "removed"),
    [
        pytest.param([], [], ended(0, b"none\n"), ["pool", "record"], id="the last node"),
        pytest.param(["node-pve3"], [], ended(0, b"none\n"), [], id="a token of another node"),
        pytest.param([], [{"id": "lxc/900"}], ended(0, b"none\n"), ["record"], id="a guest in the pool"),
        pytest.param([], [], ended(0, b"agent\n"), ["pool"], id="an agent on the third node"),
        pytest.param([], [], ended(0), ["pool"], id="an empty answer"),
        pytest.param([], [], ended(255, b"none\n"), ["pool"], id="a lost connection"),
        pytest.param([], [], MachineError("ssh is missing."), ["pool"], id="no ssh"),
    ],
)
def test_what_the_cluster_shares_is_removed_only_if_nothing_can_need_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, tokens: list[str], members: list, third: object, removed: list[str]
) -> None:
    (tmp_path / SHARED_FOLDER).mkdir(parents=True)
    api = Recorded().say("pools", [{"poolid": CLONE_POOL, "comment": POOL_COMMENT}])
    present = access.Present({}, {READER: {"tokens": dict.fromkeys(["node-pve1", *tokens])}}, set())
    monkeypatch.setattr(leave, "Pvesh", lambda: api.say(f"pools/{CLONE_POOL}", {"members": members}))
    monkeypatch.setattr(leave, "_held_tokens", lambda _: set())
    monkeypatch.setattr(access, "read_present", lambda _: present)
    monkeypatch.setattr(cluster, "run", Mock(side_effect=[ended(0, b"none\n"), third]))
    texts = " ".join(one.text for one in leave.Removal(Mock(pmxcfs_root=tmp_path), None, THREE)._plan_in_cluster(THREE))
    shared = {"pool": f"pool {CLONE_POOL}", "record": str(tmp_path / SHARED_FOLDER), "token": "node-pve3"}
    assert [name for name, words in shared.items() if words in texts] == removed


@pytest.mark.safeguard
@pytest.mark.parametrize("member", [Member("pve2", "127.0.0.1", False), Member("pve2", "", True)])
def test_a_node_that_cannot_be_asked_may_have_an_agent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, member: Member
) -> None:
    monkeypatch.setattr(cluster, "run", lambda *_, **__: ended(0, b"none\n"))
    assert cluster.may_have_agent(member, tmp_path)
