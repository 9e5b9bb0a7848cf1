"""Users, roles and tokens, made by the lab's ``pveum``."""

import argparse
import os
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.agent.settings import CONFIG_ENV, load
from nanny_ops.cli.node.join import access, allowance, cluster, control_plane, installation, join, migrations, step
from nanny_ops.cli.node.join.access import READER, WORKER, Present
from nanny_ops.cli.node.join.options import add_options
from nanny_ops.errors import MachineError
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Caller, Grant
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.interface.verbs import ProxmoxAccess, ReadPrivileges
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.agents.join import JoinProgress
from nanny_ops.protocol.agents.policy import JobToken
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, CLONE_ROLE, FORMER_ROLE, ONLY_AUDITS, POOL_COMMENT
from tests.unit.machine.proxmox.recorded import Recorded

pytestmark = pytest.mark.process
NOTHING = Present({}, {}, set())


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    with Lab(LabPlan(nodes=2, guests=2, real=0, version="9.3"), tmp_path / "lab") as made:
        monkeypatch.setenv("PATH", f"{made.nodes[0].bin_dir}:{os.environ['PATH']}")
        yield made


def plan(release: str, folder: Path) -> list[step.Step]:
    present = access.read_present(Pvesh())
    tokens = (access.plan_token(present, user, "pve1", folder / user, lambda _: False) for user in (READER, WORKER))
    steps = [*access.plan_users(present, release), *(one for steps in tokens for one in steps)]
    return [*steps, *migrations.plan_revocation(present, "pve1", ["pve2"])]


def test_users_roles_and_tokens_are_created_once_and_removed(lab: Lab, tmp_path: Path) -> None:
    before, found = (set(lab.access.users), set(lab.access.custom), list(lab.access.grants)), cluster.read(Pvesh())
    assert (found.node, found.quorate, [member.name for member in found.others]) == ("pve1", True, ["pve2"])
    with pytest.raises(MachineError, match=r"(?s)invalid privilege 'VM.Monitor'.*first step. Go on"):
        step.make(plan("8.4", tmp_path), "Go on.")
    step.make(plan(found.release, tmp_path), "")
    assert plan(found.release, tmp_path) == []
    reader, worker = (f"{user}!node-pve1" for user in (READER, WORKER))
    assert (tmp_path / WORKER).read_text() == f"{worker}={lab.access.tokens[worker].secret}\n"
    assert {"Sys.Audit", "Sys.Modify"} & set(lab.access.privileges(reader, "/nodes/pve2")) == {"Sys.Audit"}
    assert lab.access.privileges(worker, "/vms/101") - lab.access.privileges(reader, "/vms/101") == {
        *("VM.Snapshot", "VM.PowerMgmt", "VM.GuestAgent.Unrestricted", "VM.Backup", "Datastore.AllocateSpace")
    }
    step.make(list(access.plan_removal(access.read_present(Pvesh()), "pve1")), "")
    assert (set(lab.access.users), set(lab.access.custom), lab.access.grants) == before


def test_a_join_with_rehearsals_allows_destroying_only_the_guests_of_one_pool(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    parser, file = argparse.ArgumentParser(), tmp_path / "policy.toml"
    add_options(parser, "join")
    parser.set_defaults(url="", ca_file="", config=str(tmp_path / "agent.toml"))
    file.write_text(allowance.policy_text("guests"))
    # The node has joined before, and its agent runs.
    monkeypatch.setattr(join, "require_root", lambda: None)
    monkeypatch.setattr(join, "read_cluster", lambda _settings: cluster.read(Pvesh()))
    monkeypatch.setattr(access, "plan_token", lambda *_: ())
    monkeypatch.setattr(control_plane, "progress", lambda *_: JoinProgress(agents=[], checks=[]))
    monkeypatch.setattr(installation, "plan_settings", lambda *_: ())
    monkeypatch.setattr(installation, "is_running", lambda: True)
    monkeypatch.setattr(installation, "start", lambda: None)
    (tmp_path / "agent.toml").write_text(f'url = "https://ops.example.com"\npolicy_file = "{file}"\n')
    settings = load({}, {"NANNY_AGENT_STATE_DIR": str(tmp_path), CONFIG_ENV: str(tmp_path / "agent.toml")})
    for more in (["--yes", "--wait", "0"], ["--dry-run"]):
        assert join.join(settings, Mock(), parser.parse_args(["--rehearsals", *more])) == 0
    said = capsys.readouterr().out
    assert "pve1 needs no change" in said
    assert "stays as it is" not in said
    assert policy.load(str(file)).rehearsals is True
    assert "The policy is not strict" not in said
    lab.cluster.pools["nanny-rehearsal"].vmids = {900_001}
    worker = Caller(lab.access, WORKER, lab.cluster.pool_of())
    assert worker.may("/vms/101", "VM.Clone")
    assert worker.privileges("/vms/900001") - worker.privileges("/vms/101") == {
        *("VM.Allocate", "VM.Config.Network", "VM.Config.Options")
    }
    removals = [one.text for one in access.plan_removal(access.read_present(Pvesh()), "pve1")]
    assert {"Delete the role NannyOpsClone", "Delete the role NannyOpsCloneSource"} <= set(removals)


def test_tokens_obey_the_token_policy_and_are_renewed_before_they_expire(lab: Lab, tmp_path: Path) -> None:
    day, worker = 86_400, f"{WORKER}!node-pve1"
    lab.cluster.token_policy = {"max-lifetime": 90 * day, "require-privilege-separation": 1}
    step.make(plan("9.3", tmp_path), "")
    step.make(list(access.plan_rehearsals(access.read_present(Pvesh()), Pvesh())), "")
    assert {"VM.Audit", "VM.Snapshot", "VM.Clone"} <= lab.access.privileges(worker, "/vms/101")
    soon = lab.access.tokens[worker].expire = int(lab.now()) + 10 * day
    own = ProxmoxAccess(url=lab.nodes[0].url, token=(tmp_path / WORKER).read_text().strip(), ca_file=str(lab.ca_file))
    reported = perform(ReadPrivileges(access=own), jobs_dir=tmp_path)
    assert isinstance(reported, JobToken)
    assert reported.expires == soon
    (renewal,) = plan("9.3", tmp_path)
    step.make([renewal], "")
    assert lab.access.tokens[worker].expire > lab.now() + 89 * day
    assert "VM.Clone" in lab.access.privileges(worker, "/vms/101")
    step.make(list(access.plan_end_of_rehearsals(access.read_present(Pvesh()), Pvesh())), "")
    assert not {"NannyOpsClone", "NannyOpsCloneSource"} & lab.access.custom.keys()


def test_release_8_has_one_privilege_for_guest_agents() -> None:
    texts = " ".join(one.text for one in access.plan_users(NOTHING, "8.4.21"))
    assert texts.count("VM.Monitor") == 1
    assert "VM.GuestAgent" not in texts


def test_a_repeated_join_takes_the_former_privileges_from_the_reader(lab: Lab, tmp_path: Path) -> None:
    step.make(plan("9.2", tmp_path), "")
    lab.access.custom["NannyOpsDetails"] = frozenset({"Datastore.AllocateSpace", "VM.Backup"})
    lab.access.grants += [Grant("/", READER, "NannyOpsDetails"), Grant("/vms/101", READER, "PVEVMUser", "user", False)]
    step.make(plan("9.2", tmp_path), "")
    for path in ("/", "/vms/101"):
        assert all(name.endswith(".Audit") for name in lab.access.privileges(f"{READER}!node-pve1", path))
    assert "NannyOpsDetails" not in lab.access.custom


def test_the_former_role_stays_until_the_last_older_agent_has_joined_again(lab: Lab, tmp_path: Path) -> None:
    step.make(plan("9.2", tmp_path), "")
    for node in ("pve2", "removed"):
        step.must(
            "pveum", "user", "token", "add", READER, f"node-{node}", "--privsep", "0", "--comment", access.COMMENT
        )
    lab.access.custom["NannyOpsDetails"] = frozenset({"Datastore.AllocateSpace", "VM.Backup"})
    lab.access.grants.append(Grant("/", READER, "NannyOpsDetails"))
    step.make(plan("9.2", tmp_path), "")
    assert "VM.Backup" in lab.access.privileges(f"{READER}!node-pve2", "/vms/101")
    assert plan("9.2", tmp_path) == []
    step.make(list(migrations.plan_revocation(access.read_present(Pvesh()), "pve2", ["pve1"])), "")
    assert "VM.Backup" not in lab.access.privileges(f"{READER}!node-pve2", "/vms/101")
    assert "NannyOpsDetails" not in lab.access.custom


@pytest.mark.safeguard
def test_former_role_is_revoked_only_from_our_own_user() -> None:
    grants = {("/", who, "NannyOpsDetails") for who in (READER, "ada@pve")}
    texts = [
        one.text for one in migrations.plan_revocation(Present({"NannyOpsDetails": {"VM.Backup"}}, {}, grants), "a", [])
    ]
    assert [text.partition(";")[0] for text in texts if "Details" in text] == [
        f"Take the role NannyOpsDetails on / from {READER}"
    ]


@pytest.mark.safeguard
def test_removal_keeps_users_and_roles_that_others_still_use() -> None:
    users = {READER: {"tokens": {"node-pve1": {}, "node-pve2": {}}}, WORKER: {"tokens": {"node-pve1": {}}}}
    present = Present({"NannyOpsDetails": set(), "NannyOpsJob": set()}, users, {("/vms", "ada@pve", "NannyOpsJob")})
    assert [one.text.removeprefix("Delete the ") for one in access.plan_removal(present, "pve1")] == [
        *(f"API token {READER}!node-pve1", f"API token {WORKER}!node-pve1", f"user {WORKER}")
    ]


def test_replaced_admin_token_is_named_without_its_secret(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("nanny@pve!agent=s3cret\n")
    (one,) = access.plan_token(NOTHING, READER, "1", tmp_path / "token", lambda _: False)
    assert "nanny@pve!agent is no longer used" in one.text
    assert "s3cret" not in one.text


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("comment", "holders", "deleted"),
    [
        (POOL_COMMENT, [WORKER], ["role", "pool"]),
        ("mine", [WORKER], ["role"]),
        (None, [WORKER], ["role"]),
        (POOL_COMMENT, [WORKER, "zoe@pve"], []),
    ],
)
def test_the_pool_and_role_of_clones_stay_if_somebody_else_has_made_or_uses_them(
    comment: str | None, holders: list[str], deleted: list[str]
) -> None:
    present = Present({CLONE_ROLE: set()}, {}, {(f"/pool/{CLONE_POOL}", who, CLONE_ROLE) for who in holders})
    pools = [{"poolid": "other", "comment": POOL_COMMENT}, {"poolid": CLONE_POOL, "comment": comment}]
    revocation, *others = (
        one.make.args for one in access.plan_end_of_rehearsals(present, Recorded().say("pools", pools))
    )
    assert WORKER in revocation
    assert [words[1] for words in others] == deleted


@pytest.mark.safeguard
@pytest.mark.parametrize(("third", "is_revoked"), [({"comment": ONLY_AUDITS}, True), ({}, False)])
def test_the_reader_keeps_its_former_role_while_any_other_node_needs_it(third: dict, is_revoked: bool) -> None:
    tokens = {"node-pve1": {}, "node-pve2": {"comment": ONLY_AUDITS}, "node-pve3": third}
    present = Present({}, {READER: {"tokens": tokens}}, {("/", READER, FORMER_ROLE), ("/", "zoe@pve", FORMER_ROLE)})
    (change,) = migrations.plan_revocation(present, "pve1", ["pve2", "pve3"])
    assert change.make.args[1:3] == (("acl", "delete") if is_revoked else ("user", "token"))
    assert READER in change.make.args
