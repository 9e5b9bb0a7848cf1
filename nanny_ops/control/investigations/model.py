"""A model's turn in an investigation: its evidence, its budgets, and one attempt to repair an invalid answer."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any

from msgspec import convert, json, to_builtins

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations import context, software
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.investigations.combination import NO_FINDINGS, causes_by_id, combine, leads_by_id
from nanny_ops.control.investigations.transcripts import RULES, Transcript, add_tokens
from nanny_ops.control.llm.answer import Resolution, parse_answer
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.llm.placeholder import Placeholders, map_texts
from nanny_ops.control.llm.prompt import build_prompt, repair_prompt, single_prompt
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.control.llm.quotes import verified
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.errors import BudgetExhausted, ModelFailed
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, DiagnosticStep
from nanny_ops.protocol.investigation import InvestigationStep, TokenUsage
from nanny_ops.protocol.logic.timeline import result_of

_Parser = Callable[[str], DiagnosticStep | Resolution]


@dataclass(frozen=True)
class Decision:
    """The next step or the diagnosis, its provider, and its token usage."""

    content: DiagnosticStep | Diagnosis
    provider: str = RULES
    usage: TokenUsage = field(default_factory=TokenUsage)


@dataclass(frozen=True)
class ModelAdvisor:
    """Asks the configured models for the next step of an investigation."""

    models: ModelCache
    database: Database
    settings: Settings
    clock: Callable[[], datetime]

    async def decide(
        self, transcript: Transcript, verdict: Diagnosis, measures: Mapping[str, Any], *, steps_left: int
    ) -> Decision:
        """Return the model's next step, or its answer together with the rules'. Raises ModelFailed, BudgetExhausted."""

        def read(tx: Tx) -> tuple[dict[str, Any], Placeholders]:
            evidence = first_evidence(tx, transcript, findings_of(verdict, measures), self.clock())
            return evidence, placeholders_for(tx, transcript.order, self.settings, evidence, transcript.steps)

        evidence, placeholders = await self.database.read(read)
        build = partial(build_prompt, evidence, transcript.model_steps, placeholders, budget=self._budget)
        prompt = await asyncio.to_thread(build, steps_left=steps_left)
        # The results of a further step would be lost if no tokens were left to send them.
        if steps_left and transcript.tokens + 2 * prompt.tokens > self.settings.investigation_max_tokens:
            prompt = await asyncio.to_thread(build, steps_left=0)
        return await self._ask(transcript, prompt, placeholders, verdict, parse_answer)

    async def ask_once(self, order: StoredOrder, evidence: Mapping[str, Any], task: str) -> Decision:
        """Return the diagnosis of evidence about any order's target. Raises as ``decide``."""
        placeholders = await self.database.read(lambda tx: placeholders_for(tx, order, self.settings, evidence, []))
        prompt = await asyncio.to_thread(single_prompt, task, evidence, placeholders, self._budget)
        return await self._ask(Transcript(order), prompt, placeholders, NO_FINDINGS, _parse_resolution)

    @property
    def _budget(self) -> int:
        """Return the tokens of a request: the context without the answer, and at least half of it."""
        size = self.settings.llm_context_tokens
        return size - min(self.settings.llm_answer_tokens, size // 2)

    async def _ask(
        self,
        transcript: Transcript,
        prompt: Prompt,
        placeholders: Placeholders,
        verdict: Diagnosis,
        parse: _Parser,
    ) -> Decision:
        answer, completions = await self._valid_answer(transcript, prompt, parse)
        read = sum(completion.prompt_tokens for completion in completions)
        written = sum(completion.completion_tokens for completion in completions)
        usage = TokenUsage(prompt_tokens=read, completion_tokens=written, total_tokens=read + written)
        if isinstance(answer, Resolution):
            answer = await asyncio.to_thread(_checked, answer, prompt, placeholders)
            return Decision(combine(verdict, answer), completions[-1].model, usage)
        step = map_texts(to_builtins(answer), placeholders.restore)
        return Decision(convert(step, DiagnosticStep), completions[-1].model, usage)

    async def _valid_answer(
        self, transcript: Transcript, prompt: Prompt, parse: _Parser
    ) -> tuple[DiagnosticStep | Resolution, list[Completion]]:
        first = await self._complete(transcript, prompt, parse)
        try:
            return parse(first.text), [first]
        except ValueError as error:
            if first.defect:
                raise ModelFailed(first.defect) from None
            repair = repair_prompt(prompt, first.text, str(error), self._budget)
            second = await self._complete(transcript, repair, parse)
        try:
            return parse(second.text), [first, second]
        except ValueError as error:
            invalid = f"The model {second.model} gave an invalid answer twice: {error}."
            raise ModelFailed(second.defect or invalid) from None

    async def _complete(self, transcript: Transcript, prompt: Prompt, parse: _Parser) -> Completion:
        await check_budgets(self.database, self.settings, self.clock(), transcript.tokens, prompt.tokens)
        prompt, team_id = replace(prompt, episode_id=transcript.episode_id), transcript.order.team_id
        answer = await self.models.complete(prompt, team_id=team_id, config="investigation", accept=parse)
        tokens = answer.prompt_tokens + answer.completion_tokens
        await self.database.write(lambda tx: add_tokens(tx, transcript.order, tokens, answer.episode_id, self.clock()))
        transcript.tokens += tokens
        transcript.episode_id = transcript.episode_id or answer.episode_id
        return answer


def findings_of(verdict: Diagnosis, measures: Mapping[str, Any]) -> dict[str, Any]:
    """Return what the rules have gathered, as a model is sent it; the measures say what is normal."""
    parts = {
        "conclusion": "" if verdict.causes else result_of(verdict)[0],
        "causes": [_brief(key, cause) for key, cause in causes_by_id(verdict).items()],
        "leads": [_brief(key, lead) for key, lead in leads_by_id(verdict).items()],
        "timeline": to_builtins(verdict.timeline),
        "traces": verdict.ebpf_evidence,
        "unchecked": verdict.unchecked,
        "partial": verdict.partial,
    }
    return {"verdict": {name: part for name, part in parts.items() if part}, "measures": measures}


def first_evidence(tx: Tx, transcript: Transcript, findings: Mapping[str, Any], now: datetime) -> dict[str, Any]:
    """Return the sections of the first request to a model, not yet masked."""
    known = context.system_context(tx, transcript.order, now)
    return {"question": transcript.question, "system": transcript.description, "context": known, **findings}


def placeholders_for(
    tx: Tx, order: StoredOrder, settings: Settings, evidence: Mapping[str, Any], steps: Sequence[InvestigationStep]
) -> Placeholders:
    """Return the masking of evidence and steps; it keeps the names and versions of the target's own software."""
    text = json.encode([evidence, [step for step in steps if step.provider != RULES]]).decode().lower()
    # A pattern of a whole fleet's names would be slow.
    used = [name for name in context.site_names(tx, order) if name.lower() in text]
    found = software.of_target(tx, order, evidence, steps)
    names = [name for name in used if name.lower() not in found.names]
    return Placeholders.as_configured(names, settings.llm_redact, found.versions)


def _brief(key: str, cause: Cause) -> dict[str, Any]:
    plan = [f"{step.text} ({step.action} {step.argument})" if step.action else step.text for step in cause.plan]
    parts = {"evidence": cause.evidence, "plan": plan, "never": cause.never}
    head = {"id": key, "rule": cause.rule, "title": cause.title, "confidence": cause.confidence}
    return head | {name: part for name, part in parts.items() if part}


def _parse_resolution(text: str) -> Resolution:
    answer = parse_answer(text)
    if isinstance(answer, Resolution):
        return answer
    raise ValueError("no command can be run, so response_type must be resolution")


def _checked(answer: Resolution, prompt: Prompt, placeholders: Placeholders) -> Resolution:
    """Return an answer with verified evidence, and with the hidden names and addresses."""
    answer = verified(answer, [item.content for item in prompt.messages if item.role == "user"], placeholders.hide)
    return convert(map_texts(to_builtins(answer), placeholders.restore), Resolution)


async def check_budgets(database: Database, settings: Settings, now: datetime, used: int, needed: int) -> None:
    """Raise BudgetExhausted if a request would exceed the tokens of its order, or those of the day."""
    limit, daily = settings.investigation_max_tokens, settings.llm_daily_tokens
    if used + needed > limit:
        raise BudgetExhausted(f"The limit of {limit} tokens was reached.")
    midnight = now.replace(hour=0, minute=0, second=0, microsecond=0)
    if daily and await database.read(lambda tx: investigation_store.tokens_since(tx, midnight)) + needed > daily:
        raise BudgetExhausted(f"Today's budget of {daily} tokens is used up.")
