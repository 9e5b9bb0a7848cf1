"""Frames: what is sent is what is read, and nothing else is a verb."""

import hashlib
from dataclasses import replace
from typing import get_args

import msgspec
import pytest

from nanny_ops.errors import DiskFull, HelperAway, MachineError, ValidationFailed, VerbRefused
from nanny_ops.machine.interface.frame import (
    ANSWER_TO,
    ANSWERS,
    HEAD,
    PROTOCOL,
    VERB_CAP,
    VERBS,
    read_reply,
    read_verb,
    write_reply,
    write_verb,
)
from nanny_ops.machine.interface.update_verbs import UpdateVerb
from nanny_ops.machine.interface.verbs import (
    CancelJob,
    DecideJob,
    DeleteJob,
    DescribeHelper,
    DescribeTracing,
    GetJob,
    HelperFacts,
    HelperVerb,
    JobPhase,
    JobResult,
    JobState,
    KeySignature,
    KeysLearned,
    LearnKeys,
    PruneJob,
    RebootJob,
    ScriptJob,
    StartJob,
    TracingFacts,
)
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.diagnosis import CommandResult, StepResults
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.prune import Doomed, Removal
from nanny_ops.protocol.repair_wait import RepairDecision
from nanny_ops.protocol.signature import Endorsement, SigningKey
from tests.support.steps import CONTAINER, step

SCRIPT = b"#!/bin/sh\n\xff\0"
JOB = ScriptJob(
    job_id="op-1",
    vmid=101,
    script=SCRIPT,
    sha256=hashlib.sha256(SCRIPT).hexdigest(),
    argv=["--dry-run", "\u00e4"],
    timeout_seconds=60,
    dry_run=True,
    output_cap=1000,
    script_id="s-1",
    signatures=[KeySignature(public_key="k", signature="s")],
    threshold=1,
)
ASKED = [
    StartJob(job=JOB),
    StartJob(job=replace(JOB, vmid=None)),
    *(kind(job_id="a") for kind in (GetJob, CancelJob, DeleteJob)),
    DecideJob(job_id="a", decision=RepairDecision(number=1, action="continue")),
    StartJob(job=RebootJob(job_id="r", vmid=101, reason="new libc", timeout_seconds=60)),
    StartJob(
        job=PruneJob(job_id="p", vmid=101, snapshots=[Doomed(name="nanny-1", operation_id="a")], timeout_seconds=60)
    ),
    DescribeHelper(),
    DescribeTracing(),
    LearnKeys(
        keys=[
            SigningKey(
                key_id="k", public_key="p", origin="offline", endorsements=[Endorsement(key_id="k", signature="s")]
            )
        ]
    ),
    step("journalctl -u ssh", scope=CONTAINER),
]
RESULT = JobResult(
    outcome="ok",
    reason="1 package.",
    exit_code=0,
    started_at="a",
    finished_at="b",
    duration_ms=3,
    packages=[PackageChange(name="a", version="2", old_version="1", action="upgrade")],
    removals=[Removal(name="n-1", outcome="gone")],
)
pack = msgspec.msgpack.encode


def content(frame: bytes) -> bytes:
    assert HEAD.unpack(frame[: HEAD.size])[0] == len(frame) - HEAD.size
    return frame[HEAD.size :]


@pytest.mark.parametrize("verb", ASKED, ids=lambda verb: type(verb).__name__)
def test_verb_round_trips_through_a_frame(verb):
    assert read_verb(content(write_verb(verb))) == verb


def test_verb_list_is_exactly_the_expected_set():
    jobs = {
        "StartJob script",
        "StartJob reboot",
        "StartJob prune",
        "StartJob restart",
        "StartJob rollback",
        "StartJob drain",
        "StartJob readiness",
        "StartJob unpin",
        "GetJob",
        "CancelJob",
        "DecideJob",
        "DeleteJob",
    }
    versions = {"LookUpdate", "StageUpdate", "SwitchUpdate", "ConfirmUpdate", "EndUpdate"}
    others = {"DescribeHelper", "LearnKeys", "RunStep", "DescribeTracing", "ReadDetails", "ReadJobPrivileges"}
    assert set(VERBS) == jobs | versions | others
    assert set(ANSWER_TO) == {*get_args(HelperVerb), *get_args(UpdateVerb)}
    assert set(ANSWER_TO.values()) == set(ANSWERS.values())


@pytest.mark.parametrize(
    "forged",
    [
        b"",
        b"\xc1",
        b"GET / HTTP/1.1\r\n",
        pack(["Reboot", {}]),
        pack(["ReadProxmox", {"access": {"url": "https://x", "token": "t"}}]),
        pack(["GetJob"]),
        pack(["GetJob", {}]),
        pack(["GetJob", {"job_id": 7}]),
        pack(["GetJob", {"job_id": "a", "jobs_dir": "/etc"}]),
        pack(["GetJob", {"job_id": "a"}, 1]),
        pack(["GetJob", {"job_id": "a"}]) + b"\x00",
        b"\x92\xa6GetJob\x82\xa6job_id\xa1a\xa6job_id\xa1b",
        b"\x92\xa6GetJob\x81\xa6job_id\xd9\x01a",
        b"\x92\xa6GetJob" + b"\x91" * 100_000,
        pack(["StartJob script", {"job_id": "a"}]),
        pack(["StartJob", {"job": {"job_id": "a"}}]),
        pack(["DescribeHelper", {"policy": {}}]),
        pack(["StartJob reboot", {"job_id": "r", "vmid": None}]),
        pack(["LearnKeys", {"keys": [{"key_id": "k", "public_key": "p", "origin": "root"}]}]),
        pack(["RunStep", {"name": "df", "arguments": ["-h"], "vmid": None}]),
        pack(["RunStep", {"name": "df", "arguments": {"a": 1}, "vmid": None}]),
        pack(["RunStep", {"name": "df", "arguments": {}, "vmid": "101; id"}]),
        pack(["StartJob script", {**msgspec.to_builtins(JOB, builtin_types=(bytes,)), "vmid": True}]),
        pack(["StartJob script", {**msgspec.to_builtins(JOB, builtin_types=(bytes,)), "argv": "--all"}]),
        pack(["StartJob script", {**msgspec.to_builtins(JOB, builtin_types=(bytes,)), "environment": {}}]),
    ],
    ids=lambda raw: repr(raw)[:40],
)
def test_a_forged_verb_is_refused(forged):
    with pytest.raises(VerbRefused):
        read_verb(forged)


def test_write_verb_rejects_an_oversized_request():
    with pytest.raises(VerbRefused, match="exceed the frame limit"):
        write_verb(StartJob(job=replace(JOB, script=bytes(VERB_CAP))))


@pytest.mark.parametrize(
    "answer",
    [
        HelperFacts(version="1", protocol=PROTOCOL, keys=["k"], keys_from="file", policy=PolicyReport(), problem="p"),
        KeysLearned(keys=["k"]),
        StepResults(command_results=[CommandResult(id="a", command="df", output="b")]),
        TracingFacts(tracers=["bcc"], btf=True, kprobes=None, problem="p"),
    ],
    ids=lambda answer: type(answer).__name__,
)
def test_each_reply_type_round_trips(answer):
    assert read_reply(content(write_reply(answer))) == answer


def test_reply_round_trips_through_a_frame():
    state = JobState(job_id="op-1", phase=JobPhase.DONE, stdout_path="/a", stderr_path="/b", result=RESULT, claim="c")
    assert read_reply(content(write_reply(state))) == state


@pytest.mark.parametrize(
    ("wrong", "kind"),
    [
        (DiskFull("Full."), DiskFull),
        (MachineError("No."), MachineError),
        (ValidationFailed("No."), MachineError),
        (VerbRefused("No."), VerbRefused),
    ],
)
def test_error_reply_is_raised_with_its_type(wrong, kind):
    with pytest.raises(kind, match=wrong.message) as found:
        read_reply(content(write_reply(wrong)))
    assert type(found.value) is kind


def test_a_refusal_keeps_its_outcome():
    with pytest.raises(VerbRefused) as found:
        read_reply(content(write_reply(VerbRefused("No.", outcome="signature_missing"))))
    assert found.value.details["outcome"] == "signature_missing"


def test_malformed_or_unknown_reply_raises():
    with pytest.raises(MachineError, match="cannot be read"):
        read_reply(b"nonsense")
    with pytest.raises(MachineError, match="another release"):
        read_reply(pack({"kind": "Novelty", "body": b""}))


@pytest.mark.parametrize("name", ["StartScript", "LookJob", "ForgetReboot", "StartPrune"])
def test_neighbouring_versions_refuse_no_order_of_each_other(name):
    """An agent of 0.1 gets no answer and asks again; what its helper says of a verb of ours is no refusal either."""
    with pytest.raises(HelperAway):
        read_verb(pack([name, {"job_id": "a"}]))
    with pytest.raises(HelperAway):
        read_reply(content(write_reply(VerbRefused("Unknown.", cause="unknown_verb"))))


def test_an_unknown_verb_is_retried_by_its_cause():
    with pytest.raises(VerbRefused) as refused:
        read_verb(pack(["Novelty", {}]))
    with pytest.raises(HelperAway):
        read_reply(content(write_reply(VerbRefused("In other words.", **refused.value.details))))
