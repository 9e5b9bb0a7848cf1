"""Put the questions of one look to a target's servers, from inside its network."""

import json
import re
from collections.abc import Sequence
from pathlib import Path

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_network, target_query
from nanny_ops.machine.procedure.health import certificate
from nanny_ops.machine.procedure.health.answer import Answer, Outcome
from nanny_ops.machine.procedure.health.asking import client, questions
from nanny_ops.machine.procedure.health.asking.client import Exchange, Result
from nanny_ops.machine.procedure.health.asking.protocols import DNS, TLS
from nanny_ops.machine.procedure.health.asking.questions import Question
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.protocol.text.redaction import masked_text

#: Seconds for the client, bytes of its output, and exchanges that fit into one call of a virtual machine.
SECONDS, MAX_OUTPUT, PER_CALL = client.SECONDS + 3 * client.STEP_SECONDS, 400_000, 8
#: Ends with 127 in a virtual machine whose Python is missing or too old.
_IN_MACHINE = """
python3 -I -c 'import ssl, sys; sys.exit(sys.version_info < (3, 8))' || exit 127
exec python3 -I -c "$@"
"""


def first(context: JobContext, seen: Sample) -> dict[str, Answer]:
    """Return the answers before the patch. Raises MachineError, StepFailed."""
    return _ask(context, questions.choose(seen), seen, seen)


def again(context: JobContext, course: Course, seen: Sample) -> dict[str, Answer]:
    """Return the present answers of the servers that served before. Raises MachineError, StepFailed.

    Each question leaves a line in a log, so a process that has answered well in this watch is not asked again.
    """
    before = course.before
    earlier = course.last.answers if course.last and course.last_at is not None else {}
    due = [one for one in questions.choose(seen) if one.name in before.answers and before.answers[one.name].serves]
    due += [
        one for one in questions.knocks(before, seen) if (unit := seen.find(one.unit)) and course.is_new(unit, seen)
    ]
    kept = {}
    for question in due:
        answer, old = earlier.get(question.name), before.answers.get(question.name)
        if answer and answer.process == _process(question, seen) and not (old and answer.worsening(old, seen.time)):
            kept[question.name] = answer
    unasked = {one.name: Answer(protocol=one.protocol.name, unit=one.unit) for one in due}
    return unasked | kept | _ask(context, [question for question in due if question.name not in kept], before, seen)


def _ask(context: JobContext, asked: Sequence[Question], before: Sample, seen: Sample) -> dict[str, Answer]:
    exchanges = [question.exchange(before) for question in asked]
    if not exchanges:
        return {}
    if context.job.vmid is not None and context.job.guest == "qemu":
        results = _in_machine(context, exchanges)
    else:
        output = target_network.run_python(context, ["-I", client.__file__, json.dumps(exchanges)], SECONDS)
        results = _decode(output, len(exchanges))
    pairs = zip(asked, results, strict=False)
    return {question.name: to_answer(question, result, seen) for question, result in pairs if result.steps}


def _in_machine(context: JobContext, exchanges: Sequence[Exchange]) -> list[Result]:
    """Hold exchanges with the Python of a virtual machine, since nothing else enters its network; none without it."""
    source, results = Path(client.__file__).read_text(), []
    for start in range(0, len(exchanges), PER_CALL):
        some = exchanges[start : start + PER_CALL]
        argv = ["sh", "-c", _IN_MACHINE, "client", source, json.dumps(some)]
        (answer,) = target_query.run_queries(context.target, [Query(argv=argv, seconds=SECONDS, max_output=MAX_OUTPUT)])
        if answer.code == 127:
            return []
        results += _decode(answer.output.encode(), len(some))
    return results


def _decode(output: bytes, count: int) -> list[Result]:
    try:
        results = msgspec.json.decode(output, type=list[Result])
    except msgspec.DecodeError:
        results = []
    if len(results) != count:
        raise MachineError("The requests to the services returned no result.")
    return results


def to_answer(question: Question, result: Result, seen: Sample) -> Answer:
    """Return the answer in the client's result. Raises MachineError."""
    protocol, steps = question.protocol, dict[str, Outcome]()
    for name, problem, said in result.steps:
        is_firm = _is_firm(question, name, is_first=not steps)
        words = _printable(protocol.explain(said) if protocol.explain else said) if problem and said else ""
        steps["completes a handshake" if protocol is TLS else name] = Outcome(problem, words, is_firm)
    heard = "".join(said for _name, problem, said in result.steps if not problem)
    offered = re.findall(protocol.offers, heard) if protocol.offers else []
    return Answer(
        protocol=protocol.name,
        unit=question.unit,
        steps=steps | {f"offers {name}": Outcome() for name in offered},
        certificate=certificate.read(result.certificate) if result.certificate else None,
        server_name=question.site,
        process=_process(question, seen),
    )


def _is_firm(question: Question, step: str, *, is_first: bool) -> bool:
    """Return whether the failure of a step is firm evidence, and so no other machine can be its cause."""
    if question.protocol is TLS:  # it may be passed on; its page tells more
        return False
    if question.protocol is DNS and not is_first:  # PowerDNS has its zones in a database
        return step.startswith("serves") and question.port.program != "pdns_server"
    return is_first or step in question.protocol.firm


def _printable(said: str) -> str:
    """Return the longest line of text in a reply, which may be binary."""
    longest = max(re.findall(r"[ -~]{4,}", said), key=len, default="")
    return masked_text(longest).strip()[:200]


def _process(question: Question, seen: Sample) -> str:
    unit = seen.find(question.unit)
    return f"{seen.boot} {unit.pid if unit else 0}"
