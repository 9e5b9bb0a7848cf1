"""The helper's verbs and its answers as frames: four bytes of length, big-endian, then msgpack; one each way.

The verbs are a closed list, and a verb is read only from the very bytes that it would be written as: a field more, a
field twice or a number written otherwise is malformed. During an upgrade a daemon and a helper of neighbouring versions
may meet for seconds: a verb of the other version begins nothing and refuses no order, it is asked again.
"""

import struct
from dataclasses import dataclass
from typing import Any, get_args

import msgspec

from nanny_ops.errors import DiskFull, HelperAway, MachineError, NannyError, ProgramMissing, ProgramTimeout, VerbRefused
from nanny_ops.machine.update_verbs import UpdateState, UpdateVerb
from nanny_ops.machine.verbs import (
    JOBS,
    DescribeHelper,
    DescribeTracing,
    HelperAnswer,
    HelperFacts,
    HelperVerb,
    Job,
    JobState,
    JobVerb,
    KeysLearned,
    LearnKeys,
    RunStep,
    StartJob,
    TracingFacts,
)
from nanny_ops.protocol.diagnosis import StepResults

#: Which verbs and answers these are; a helper of another release is recognised by it.
PROTOCOL = 7
HEAD = struct.Struct(">I")
#: Bytes of a script, of a verb that may carry one, and of an answer that may list thousands of packages.
SCRIPT_CAP, VERB_CAP, ANSWER_CAP = 2 * 1024 * 1024, 3 * 1024 * 1024, 16 * 1024 * 1024
#: The closed list, by the names that travel: for each kind of job its start, whose body is the job.
VERBS: dict[str, type] = {
    **{kind.__name__: kind for kind in (*get_args(HelperVerb), *get_args(UpdateVerb)) if kind is not StartJob},
    **{f"{StartJob.__name__} {name}": kind for name, kind in JOBS.items()},
}
#: Verbs of earlier protocols, whose daemon is about to be replaced: it gets no answer, and its successor asks again.
EARLIER = frozenset(
    f"{verb}{kind}"
    for verb, kinds in (
        ("Start", ("Script", "Reboot", "Prune")),
        ("Look", ("Job", "Reboot", "Prune")),
        ("Forget", ("Job", "Reboot", "Prune")),
    )
    for kind in kinds
)
#: What a helper of an earlier protocol says of a verb that it does not know.
UNKNOWN = "is no verb of this helper."
ANSWERS: dict[str, type] = {kind.__name__: kind for kind in (*get_args(HelperAnswer), UpdateState)}
#: Which answer belongs to which verb.
ANSWER_TO: dict[type, type] = {
    **dict.fromkeys(get_args(JobVerb), JobState),
    **dict.fromkeys(get_args(UpdateVerb), UpdateState),
    DescribeHelper: HelperFacts,
    LearnKeys: KeysLearned,
    RunStep: StepResults,
    DescribeTracing: TracingFacts,
}
#: Errors that are the same on the other side.
_ERRORS = {kind.code: kind for kind in (DiskFull, MachineError, ProgramMissing, ProgramTimeout)}


@dataclass(frozen=True, kw_only=True)
class Reply:
    """An answer by its name, or an error: its code, its sentence, and for a refusal the order's outcome."""

    kind: str = ""
    body: bytes = b""
    code: str = ""
    message: str = ""
    outcome: str = ""


def write_verb(verb: HelperVerb | UpdateVerb) -> bytes:
    """Return a verb's frame. Raises VerbRefused for one that is too large."""
    return _framed(_encoded(verb), VERB_CAP)


def read_verb(content: bytes) -> HelperVerb | UpdateVerb:
    """Read a verb from a frame's content. Raises VerbRefused for anything else, HelperAway for an earlier protocol."""
    try:
        name, body = msgspec.msgpack.decode(content, type=tuple[str, msgspec.Raw])
        if name in EARLIER:
            raise HelperAway(f"{name} is a verb of an earlier version; its agent is asked to ask again.")
        if name not in VERBS:
            raise VerbRefused(f"{name[:64]!r} {UNKNOWN}")
        found: Any = msgspec.msgpack.decode(body, type=VERBS[name])
        verb: HelperVerb | UpdateVerb = StartJob(job=found) if isinstance(found, Job) else found
        exact = _encoded(verb) == content
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise VerbRefused(f"The verb is malformed: {error}") from error
    if not exact:
        raise VerbRefused("The verb is malformed: it is not written as it would be here.")
    return verb


def _encoded(verb: HelperVerb | UpdateVerb) -> bytes:
    name = type(verb).__name__
    if isinstance(verb, StartJob):
        return msgspec.msgpack.encode((f"{name} {verb.job.kind}", verb.job))
    return msgspec.msgpack.encode((name, verb))


def write_reply(answer: HelperAnswer | UpdateState | NannyError) -> bytes:
    """Return an answer's frame."""
    if isinstance(answer, NannyError):
        reply = Reply(code=answer.code, message=answer.message, outcome=str(answer.details.get("outcome", "")))
    else:
        reply = Reply(kind=type(answer).__name__, body=msgspec.msgpack.encode(answer))
    return _framed(msgspec.msgpack.encode(reply), ANSWER_CAP)


def read_reply(content: bytes) -> HelperAnswer | UpdateState:
    """Return the answer, or raise its error: VerbRefused, MachineError and what is below it."""
    try:
        reply = msgspec.msgpack.decode(content, type=Reply)
        known = ANSWERS.get(reply.kind)
        answer: HelperAnswer | None = None if known is None else msgspec.msgpack.decode(reply.body, type=known)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise MachineError(f"The helper's answer cannot be read: {error}") from error
    if reply.code == VerbRefused.code and reply.message.endswith(UNKNOWN):
        raise HelperAway(f"The helper is of another version, and about to be replaced: {reply.message}")
    if reply.code == VerbRefused.code:
        raise VerbRefused(reply.message, outcome=reply.outcome)
    if answer is None:
        message = reply.message or "The helper's answer is of another release; restart nanny-agent and its helper."
        raise _ERRORS.get(reply.code, MachineError)(message)
    return answer


def _framed(content: bytes, cap: int) -> bytes:
    if len(content) > cap:
        raise VerbRefused(f"{len(content)} bytes are too many for one frame of at most {cap}.")
    return HEAD.pack(len(content)) + content
