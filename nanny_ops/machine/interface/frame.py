"""Framing of the helper's verbs and replies: a four-byte big-endian length, then msgpack; one frame each way.

The set of verbs is fixed, and only the canonical encoding is accepted: an extra field, a duplicate field or a
differently encoded number is malformed. During an upgrade, a daemon and a helper of adjacent versions may meet for a
few seconds. A verb of the other version then starts nothing and refuses no order; it is retried.
"""

import struct
from dataclasses import dataclass
from typing import Any, get_args

import msgspec

from nanny_ops.errors import DiskFull, HelperAway, MachineError, NannyError, ProgramMissing, ProgramTimeout, VerbRefused
from nanny_ops.machine.interface.update_verbs import UpdateState, UpdateVerb
from nanny_ops.machine.interface.verbs import (
    JOBS,
    DescribeHelper,
    DescribeTracing,
    Details,
    HelperAnswer,
    HelperFacts,
    HelperVerb,
    Job,
    JobState,
    JobVerb,
    KeysLearned,
    LearnKeys,
    ReadDetails,
    ReadJobPrivileges,
    RunStep,
    StartJob,
    TracingFacts,
)
from nanny_ops.protocol.agents.policy import JobToken
from nanny_ops.protocol.diagnosis import StepResults

#: Protocol version, which identifies a helper of another release.
PROTOCOL = 8
HEAD = struct.Struct(">I")
#: Maximum bytes of a script, of a verb that may carry one, and of a reply that may list thousands of packages.
SCRIPT_CAP, VERB_CAP, ANSWER_CAP = 2 * 1024 * 1024, 3 * 1024 * 1024, 16 * 1024 * 1024
#: All verbs by wire name; each kind of job has a start verb whose body is the job.
VERBS: dict[str, type] = {
    **{kind.__name__: kind for kind in (*get_args(HelperVerb), *get_args(UpdateVerb)) if kind is not StartJob},
    **{f"{StartJob.__name__} {name}": kind for name, kind in JOBS.items()},
}
#: Verbs of earlier protocols. Their daemon is about to be replaced: it gets no reply, and its successor retries.
EARLIER = frozenset(
    f"{verb}{kind}"
    for verb, kinds in (
        ("Start", ("Script", "Reboot", "Prune")),
        ("Look", ("Job", "Reboot", "Prune")),
        ("Forget", ("Job", "Reboot", "Prune")),
    )
    for kind in kinds
)
#: The cause of a refusal whose verb the helper does not know.
UNKNOWN_VERB = "unknown_verb"
ANSWERS: dict[str, type] = {kind.__name__: kind for kind in (*get_args(HelperAnswer), UpdateState)}
#: The reply type of each verb.
ANSWER_TO: dict[type, type] = {
    **dict.fromkeys(get_args(JobVerb), JobState),
    **dict.fromkeys(get_args(UpdateVerb), UpdateState),
    DescribeHelper: HelperFacts,
    LearnKeys: KeysLearned,
    RunStep: StepResults,
    DescribeTracing: TracingFacts,
    ReadDetails: Details,
    ReadJobPrivileges: JobToken,
}
#: Errors that keep their type across the socket.
_ERRORS = {kind.code: kind for kind in (DiskFull, MachineError, ProgramMissing, ProgramTimeout)}


@dataclass(frozen=True, kw_only=True)
class Reply:
    """A named result, or an error with its code, its message, and for a refusal the order's outcome or a cause."""

    kind: str = ""
    body: bytes = b""
    code: str = ""
    message: str = ""
    outcome: str = ""
    cause: str = ""


def write_verb(verb: HelperVerb | UpdateVerb) -> bytes:
    """Return a verb's frame. Raises VerbRefused for one that is too large."""
    return _framed(_encoded(verb), VERB_CAP)


def read_verb(content: bytes) -> HelperVerb | UpdateVerb:
    """Read a verb from a frame's content. Raises VerbRefused for anything else, HelperAway for an earlier protocol."""
    try:
        name, body = msgspec.msgpack.decode(content, type=tuple[str, msgspec.Raw])
        if name in EARLIER:
            raise HelperAway(f"{name} is a verb of an earlier version; its agent will retry.")
        if name not in VERBS:
            raise VerbRefused(f"{name[:64]!r} is no verb of this helper.", cause=UNKNOWN_VERB)
        decoded: Any = msgspec.msgpack.decode(body, type=VERBS[name])
        verb: HelperVerb | UpdateVerb = StartJob(job=decoded) if isinstance(decoded, Job) else decoded
        exact = _encoded(verb) == content
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise VerbRefused(f"The verb is malformed: {error}") from error
    if not exact:
        raise VerbRefused("The verb is malformed: its encoding is not canonical.")
    return verb


def _encoded(verb: HelperVerb | UpdateVerb) -> bytes:
    name = type(verb).__name__
    if isinstance(verb, StartJob):
        return msgspec.msgpack.encode((f"{name} {verb.job.kind}", verb.job))
    return msgspec.msgpack.encode((name, verb))


def write_reply(answer: HelperAnswer | UpdateState | NannyError) -> bytes:
    """Return an answer's frame."""
    if isinstance(answer, NannyError):
        outcome, cause = (str(answer.details.get(name, "")) for name in ("outcome", "cause"))
        reply = Reply(code=answer.code, message=answer.message, outcome=outcome, cause=cause)
    else:
        reply = Reply(kind=type(answer).__name__, body=msgspec.msgpack.encode(answer))
    return _framed(msgspec.msgpack.encode(reply), ANSWER_CAP)


def read_reply(content: bytes) -> HelperAnswer | UpdateState:
    """Return the answer, or raise its error: VerbRefused, MachineError or a subclass."""
    try:
        reply = msgspec.msgpack.decode(content, type=Reply)
        known = ANSWERS.get(reply.kind)
        answer: HelperAnswer | None = None if known is None else msgspec.msgpack.decode(reply.body, type=known)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise MachineError(f"The helper's answer cannot be read: {error}") from error
    if reply.code == VerbRefused.code and reply.cause == UNKNOWN_VERB:
        raise HelperAway(f"The helper is of another version, and about to be replaced: {reply.message}")
    if reply.code == VerbRefused.code:
        raise VerbRefused(reply.message, outcome=reply.outcome)
    if answer is None:
        message = reply.message or "The helper's answer is of another release; restart nanny-agent and its helper."
        raise _ERRORS.get(reply.code, MachineError)(message)
    return answer


def _framed(content: bytes, cap: int) -> bytes:
    if len(content) > cap:
        raise VerbRefused(f"{len(content)} bytes exceed the frame limit of {cap}.")
    return HEAD.pack(len(content)) + content
