"""The owner's policy counts as soon as its file has changed, and the control plane hears of it at once."""

import asyncio
import json
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.agent import policy_watch
from nanny_ops.agent.context import Context
from nanny_ops.agent.policy_watch import PATH, PolicyWatch
from nanny_ops.cli.node.join.first_updates import FIRST_REPORT
from nanny_ops.errors import HelperAway
from nanny_ops.machine.interface.verbs import (
    DescribeHelper,
    HelperFacts,
    ProxmoxAccess,
    ReadJobPrivileges,
    ReadPrivileges,
)
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.agents.policy import JobToken
from tests.fakes.control_plane import FakeControlPlane, make_context, refuse
from tests.fakes.machine_client import FakeMachineClient

AT = 1_800_000_000.0


class Collector:
    """Somebody who works by the policy."""

    name = "proxmox"

    def __init__(self) -> None:
        self.given: list[Context] = []

    def renew(self, context: Context) -> None:
        self.given.append(context)


class Owner:
    """A machine with a policy, and a clock."""

    def __init__(self, tmp_path: Path, text: str = 'modes = ["dry-run"]\n') -> None:
        self.file, self.now, self.user = tmp_path / "policy.toml", AT, Collector()
        self.write(text)
        self.plane = FakeControlPlane()
        rules = policy.load(str(self.file))
        self.context = make_context(self.plane, FakeMachineClient(tmp_path), policy=rules, policy_file=str(self.file))
        self.watch = PolicyWatch(self.context, str(self.file), [self.user], lambda: self.now)

    def write(self, text: str) -> None:
        self.file.write_text(text)
        os.utime(self.file, (self.now, self.now))

    def told(self) -> list[dict[str, Any]]:
        return [json.loads(one.content) for one in self.plane.seen if one.url.path == PATH]

    def live(self, story: Callable[[], Any], count: int) -> None:
        """Run the watch until it has told so many policies."""

        async def go() -> None:
            task = asyncio.create_task(self.watch.run())
            async with asyncio.timeout(60):
                await asyncio.sleep(0)
                story()
                while len(self.told()) < count:
                    await asyncio.sleep(0.005)
            task.cancel()
            await asyncio.wait([task])
            await self.context.client.close()

        asyncio.run(go())


@pytest.fixture
def owner(tmp_path: Path) -> Owner:
    return Owner(tmp_path)


def test_a_changed_file_counts_for_the_next_order(owner: Owner) -> None:
    taken: list[Any] = []
    submit = owner.watch.wrap_receiver(lambda *order: taken.append((order, len(owner.user.given))))
    submit("topic", "create", {"id": "1"})
    owner.now += 60
    owner.write("")
    owner.now += 2
    submit("topic", "create", {"id": "2"})
    assert [known for _, known in taken] == [0, 1]
    assert owner.user.given[0].policy.modes is None
    assert owner.context.trust.policy is owner.user.given[0].policy


def test_a_file_that_is_being_written_is_not_read_yet(owner: Owner) -> None:
    """An empty file allows patches, and that is what one looks like whose text is still to come."""
    owner.now += 60
    owner.write("")
    assert not owner.watch.refresh()
    owner.write('modes = ["dry-run"]\noperations = ["patch"]\n')
    owner.now += 2
    assert owner.watch.refresh()
    assert owner.user.given[0].policy.modes == {"dry-run"}


@pytest.mark.skipif(policy.DEFAULT_FILE.exists(), reason="this machine has a policy of its own")
def test_missing_policy_file_allows_only_read_access(owner: Owner) -> None:
    owner.watch = PolicyWatch(owner.context, "", [owner.user], lambda: owner.now)
    assert owner.watch.refresh()
    assert (owner.user.given[0].policy, owner.user.given[0].policy_file) == (policy.READING, "")


def test_broken_policy_file_is_ignored_and_logged_once(owner: Owner, caplog: pytest.LogCaptureFixture) -> None:
    owner.now += 60
    owner.write("modes = [")
    owner.now += 2
    for _ in range(3):
        assert not owner.watch.refresh()
    assert caplog.text.count("event=policy_unreadable") == 1
    assert owner.user.given == []


def test_policy_is_reported_immediately_on_request(owner: Owner) -> None:
    owner.live(lambda: owner.watch.on_question("policy", lambda _name: None), 1)
    assert [one["modes"] for one in owner.told()] == [["dry-run"]]


def test_policy_is_reported_when_the_file_changes(owner: Owner, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(policy_watch, "POLL_INTERVAL", 0.01)

    def change() -> None:
        owner.now += 60
        owner.write("")
        owner.now += 2

    owner.live(change, 1)
    assert owner.told()[-1]["modes"] is None


def test_policy_report_is_retried_on_503_but_not_on_404(owner: Owner, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(policy_watch, "POLL_INTERVAL", 0.01)
    answers = [503, 503, 404]
    owner.plane.rules.append(lambda asked: refuse(answers.pop(0)) if asked.url.path == PATH and answers else None)
    owner.live(lambda: None, 3)
    assert (len(owner.told()), answers) == (3, [])


def test_proxmox_question_triggers_a_new_collection(owner: Owner) -> None:
    hastened: list[str] = []
    owner.watch.on_question("proxmox", hastened.append)
    assert (len(owner.user.given), hastened) == (1, ["proxmox"])


@pytest.mark.parametrize("text", ["", '# operations = ["investigation"]\n\n'])
def test_a_file_that_became_empty_is_logged(tmp_path: Path, caplog: pytest.LogCaptureFixture, text: str) -> None:
    owner = Owner(tmp_path, 'operations = ["patch", "investigation"]\n')
    owner.write(text)
    owner.now += 2
    assert owner.watch.refresh()
    assert caplog.text.count("The policy file has no settings") == 1


@pytest.mark.parametrize(
    ("token_id", "state"), [("job@pve!a", "known"), ("", "missing"), (None, "unknown"), (HelperAway("No."), "unknown")]
)
def test_the_token_of_the_helper_is_reported_with_the_policy(
    owner: Owner, tmp_path: Path, token_id: Any, state: str
) -> None:
    def describe(_verb: DescribeHelper) -> HelperFacts:
        if isinstance(token_id, HelperAway):
            raise token_id
        return HelperFacts(version="1", protocol=1, keys=[], keys_from="", policy=None, job_token_id=token_id)

    machine, owner.user.name = FakeMachineClient(tmp_path), "metrics"
    machine.answers[DescribeHelper] = describe
    machine.answers[ReadPrivileges] = JobToken(state="known", expires=100)
    machine.answers[ReadJobPrivileges] = JobToken(state="known", privileges={"/vms": ["VM.Backup"]}, expires=200)
    context = replace(owner.context, machine=machine, proxmox=ProxmoxAccess(url="https://127.0.0.1:9", token="t"))
    owner.watch = PolicyWatch(context, str(owner.file), [owner.user], lambda: owner.now, helper=True)
    owner.live(lambda: owner.watch.on_question("policy", lambda _name: None), 1)
    assert owner.told()[0]["job_token"]["state"] == state
    if state == "known":
        assert owner.told()[0]["job_token"].items() >= {"privileges": {"/vms": ["VM.Backup"]}, "expires": 100}.items()
    assert [given.job_token and given.job_token.state for given in owner.user.given] == [state]


def test_a_token_that_was_not_read_is_read_again_while_a_join_waits(
    owner: Owner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[float] = []

    def describe(_verb: DescribeHelper) -> HelperFacts:
        asked.append(owner.now)
        if len(asked) == 1:
            raise HelperAway("It was being restarted.")
        return HelperFacts(version="1", protocol=1, keys=[], keys_from="", policy=None, job_token_id="")

    def clock() -> float:
        owner.now += 1
        return owner.now

    monkeypatch.setattr(policy_watch, "POLL_INTERVAL", 0.001)
    machine = FakeMachineClient(tmp_path)
    machine.answers[DescribeHelper] = describe
    owner.watch = PolicyWatch(replace(owner.context, machine=machine), str(owner.file), [], clock, helper=True)
    owner.live(lambda: None, 2)
    assert [told["job_token"]["state"] for told in owner.told()] == ["unknown", "missing"]
    assert asked[1] - asked[0] < FIRST_REPORT - 2 * policy_watch.TOKEN_DEADLINE


def test_requested_collection_is_repeated_after_the_proxmox_status_lag(
    owner: Owner, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(policy_watch, "POLL_INTERVAL", 0.01)
    hastened: list[str] = []

    def ask() -> None:
        owner.watch.on_question("proxmox", hastened.append)
        owner.now += policy_watch.STATUS_LAG

    owner.live(ask, 1)
    assert hastened == ["proxmox", "proxmox"]


@pytest.mark.parametrize(("helper", "surplus"), [(True, ["VM.Backup"]), (False, [])])
def test_privileges_of_jobs_are_surplus_only_beside_a_helper(
    owner: Owner, tmp_path: Path, helper: bool, surplus: list[str]
) -> None:
    machine = FakeMachineClient(tmp_path)
    machine.answers[DescribeHelper] = lambda _: HelperFacts(version="1", protocol=1, keys=[], keys_from="", policy=None)
    machine.answers[ReadPrivileges] = lambda _: JobToken(state="known", privileges={"/vms": ["VM.Audit", "VM.Backup"]})
    context = replace(owner.context, machine=machine, proxmox=ProxmoxAccess(url="https://127.0.0.1:9", token="t"))
    owner.watch = PolicyWatch(context, str(owner.file), [owner.user], lambda: owner.now, helper=helper)
    owner.live(lambda: owner.watch.on_question("policy", lambda _name: None), 1)
    assert owner.told()[0]["surplus_privileges"] == surplus
