"""Answers of servers in their protocols: whether each step still passes; see ``../asking``."""

import re
from collections.abc import Iterator

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.answer import Worsening
from nanny_ops.machine.procedure.health.finding import (
    RETRYING,
    WRONG,
    Finding,
    Weight,
    loss,
    unknown,
)
from nanny_ops.machine.procedure.health.kinds.kind import Kind, emptied, subject
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext

_FAILOVER = re.compile(r"patroni|repmgr|pgautofailover|-sentinel|pacemaker|maxscale|orchestrator")


def _observe(look: Sample) -> Iterator[Observation]:
    for name, answer in look.all_answers.items():
        yield from answer.observe(name)
    # Only its log tells that a broker blocks its publishers; the handshake succeeds all the same.
    for name, state in look.fields("publishers", 2):
        yield Observation("service", name, "accepts publishers", state == "accepted")


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    name = lost.seen.name
    if lost.seen.kind == "service":
        predicate = "blocks all publishers, with an alarm on memory or disk space"
        return None if lost.is_absent else loss(subject(lost), "changed", predicate, "lost", RETRYING)
    old, present = scene.before.all_answers[name], scene.now.all_answers.get(name)
    if present is None or not old.serves:  # a closed port is a finding of its own
        return None
    if not present.steps:
        return unknown(subject(lost), "can no longer be asked", WRONG)
    worse = present.lost_step(lost.seen.ability, old)
    return _finding(scene.before, name, worse) if worse else None


def _certificates(scene: SampleContext) -> Iterator[Finding]:
    for name, old in scene.before.answers.items():
        present = scene.now.answers.get(name)
        if present and old.serves and (worse := present.worse_certificate(old, scene.now.time)):
            yield _finding(scene.before, name, worse)


def _finding(before: Sample, name: str, worse: Worsening) -> Finding:
    old = before.all_answers[name]
    weight: Weight = "lost"
    if worse.is_firm:
        weight = "firm"
    elif old.protocol in ("PostgreSQL", "MySQL", "Redis") and any(
        _FAILOVER.search(one.name) for one in before.services
    ):
        weight = "weak"  # it may have become a replica at its restart, which no rollback would change
    return loss(Item("answer", name, "", unit=old.unit), "changed", worse.predicate, weight, WRONG)


KIND = Kind(_observe, _weigh, (_certificates,), quotes={"answer": emptied})
