"""Ask a model once why a patch was rolled back.

The request is recorded before it is sent, so neither a second control plane nor a restart repeats it. A request that
fails or is interrupted leaves the patch without an explanation.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations import rollback_evidence
from nanny_ops.control.investigations.model import Decision, ModelAdvisor
from nanny_ops.control.investigations.rollback_evidence import Failure
from nanny_ops.control.llm.answer import warnings_for
from nanny_ops.control.patching import explanation
from nanny_ops.control.settings import Settings
from nanny_ops.errors import ModelFailed
from nanny_ops.protocol.diagnosis import Diagnosis
from nanny_ops.protocol.explanation import Explanation

log = structlog.get_logger()
#: How long after a rollback a model is still asked, and how long a report waits for its answer at most.
PERIOD, WAIT = timedelta(hours=1), timedelta(seconds=60)
#: Requests at a time.
PARALLEL = 4
#: Characters that are kept of a cause or an advice, and of a quote; and the number of quotes.
TEXT_CAP, QUOTE_CAP, MAX_QUOTES = 320, 200, 3
TASK = """\
An update has broken a guest or its clone, and was undone. The evidence was saved while it was broken; nothing more can
be examined. The suspects are guesses of rules, and may be wrong. Say in one or two short sentences what broke, and
which change has caused it. Quote the line that shows it best first. Advise in at most two short steps what lets this
update succeed. Do not advise a rollback, which is done, and propose no actions."""


@dataclass(frozen=True)
class Explainer:
    """Explains the rollbacks of all teams; any number of control planes may run it."""

    advisor: ModelAdvisor | None
    database: Database
    settings: Settings
    clock: Callable[[], datetime]

    async def round(self) -> float | None:
        """Ask about the oldest rollbacks that are due; return 0 if there may be more."""
        if self.advisor is None or not _is_on(self.settings):
            return None
        due = await self.database.read(lambda tx: _find_due(tx, self.clock()))
        async with asyncio.TaskGroup() as tasks:
            for failure in due[:PARALLEL]:
                tasks.create_task(self._explain(self.advisor, failure))
        return 0 if due else None

    async def _explain(self, advisor: ModelAdvisor, failure: Failure) -> None:
        patch, answer = failure.patch, None
        if not await self.database.write(lambda tx: explanation.claim(tx, patch, self.clock())):
            return
        try:
            evidence = await self.database.read(lambda tx: rollback_evidence.sections(tx, failure))
            async with asyncio.timeout(self.settings.investigation_timeout_seconds):
                decision = await advisor.ask_once(failure.last, evidence, TASK)
            errors = (saved["error_line"] for saved in evidence.get("saved_evidence", ()))
            answer = _to_explanation(decision, told=next(filter(None, errors), ""))
        except ModelFailed as error:
            log.warning("rollback not explained", order=patch.id, reason=error.message)
        except TimeoutError:
            log.warning("rollback not explained", order=patch.id, reason="The time limit was reached.")
        except Exception as error:  # it would cancel the requests about other rollbacks, which are not repeated
            log.error("rollback not explained", order=patch.id, exc_info=error)
        await self.database.write(lambda tx: explanation.settle(tx, patch, answer, self.clock()))


def awaited(tx: Tx, settings: Settings, now: datetime) -> set[str]:
    """Return the IDs of the patches whose explanation is worth waiting for."""
    if not _is_on(settings):
        return set()
    recent = rollback_evidence.undone_since(tx, now - WAIT)
    return {
        one.patch.id for one in recent if one.ended_at + WAIT > now and not explanation.is_settled(tx, one.patch.id)
    }


def _is_on(settings: Settings) -> bool:
    return settings.asks_models_after_patch and bool(settings.models)


def _find_due(tx: Tx, now: datetime) -> list[Failure]:
    return [
        failure
        for failure in rollback_evidence.undone_since(tx, now - PERIOD)
        if not explanation.is_asked(tx, failure.patch.id)
    ]


def _to_explanation(decision: Decision, told: str) -> Explanation | None:
    """Return an answer in short lines; quotes of the line that the verdict has ``told`` already come last."""
    diagnosis = decision.content
    if not isinstance(diagnosis, Diagnosis) or (opinion := diagnosis.opinion) is None:
        return None
    quotes = sorted(opinion.evidence, key=lambda quote: quote in told)
    advice = _line(" ".join(_sentence(step.text) for step in opinion.plan if not step.action), TEXT_CAP)
    cause = _line(opinion.title, TEXT_CAP)
    return Explanation(
        model=decision.provider,
        found=bool(diagnosis.causes),
        cause=cause,
        confidence=opinion.confidence,
        evidence=[_line(quote, QUOTE_CAP) for quote in quotes[:MAX_QUOTES]],
        advice=advice,
        warnings=replace(opinion, never=warnings_for(advice)).warnings(),
    )


def _sentence(step: str) -> str:
    """End a step, so that it does not run into the next one."""
    step = step.strip()
    return step if step.endswith((".", "!", "?", ":", ";")) else f"{step};"


def _line(text: str, size: int) -> str:
    """Return a text as one line, so that no part of it can pass for a line of ours or steer a terminal."""
    clean = "".join(char if char.isprintable() else "\N{REPLACEMENT CHARACTER}" for char in " ".join(text.split()))
    clean = clean.removesuffix(";")
    return clean if len(clean) <= size else f"{clean[: size - 1]}…"
