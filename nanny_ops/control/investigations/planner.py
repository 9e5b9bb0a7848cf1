"""Choose the next step of an investigation: first the rules, then the model, both within the limits."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any

from nanny_ops.control.investigations.kind import spec_of
from nanny_ops.control.investigations.model import Decision, ModelAdvisor
from nanny_ops.control.investigations.transcripts import Transcript
from nanny_ops.control.investigations.trigger import FAILED_PATCH
from nanny_ops.control.settings import Settings
from nanny_ops.errors import BudgetExhausted, ModelFailed
from nanny_ops.protocol.diagnosis import Diagnosis, Scope, StepResults

if TYPE_CHECKING:  # probes and rules are loaded by the first investigation
    from nanny_ops.diagnosis.rule import Rule

#: Number of fully refused steps after which a model is not asked again.
MAX_REFUSED_STEPS = 3
REFUSED = "The model kept requesting commands that are not permitted; none of these was run."


class Planner:
    """Decides from a transcript alone, so that a repeated turn or another process can decide again."""

    def __init__(self, settings: Settings, advisor: ModelAdvisor | None, clock: Callable[[], datetime]) -> None:
        """Read the site's rules, if any. Raises SettingsError."""
        self._settings, self._advisor, self._clock = settings, advisor, clock
        if settings.rule_dir is not None:
            _ = self._rules

    @cached_property
    def _rules(self) -> Sequence["Rule"]:
        from nanny_ops.diagnosis.rule import load_rules

        return load_rules(self._settings.rule_dir)

    async def decide(self, transcript: Transcript) -> Decision:
        """Return the next step or the diagnosis. Raises ModelFailed, unless the rules answer in the model's place."""
        from nanny_ops.diagnosis import engine

        verdict = await asyncio.to_thread(lambda: engine.next_step(*self._inputs(transcript)))
        limit = self._resource_limit(transcript)
        if not isinstance(verdict, Diagnosis):
            limit = limit or self._step_limit(transcript)
            return await self.conclude(transcript, limit) if limit else Decision(verdict)
        if self._advisor is None or not self._may_ask_model(transcript):
            return Decision(_with_gap(verdict, verdict, self._output_limit(transcript) or _nothing_ran(transcript)))
        if limit:
            return await self.conclude(transcript, limit)
        try:
            async with asyncio.timeout((transcript.deadline - self._clock()).total_seconds()):
                return await self._ask_model(self._advisor, transcript, verdict)
        except TimeoutError:
            return await self.conclude(transcript, _time_limit(transcript))
        except ModelFailed as error:
            if self._settings.llm_on_failure == "fail" and not isinstance(error, BudgetExhausted):
                raise
            return await self.conclude(transcript, error.message)

    async def conclude(self, transcript: Transcript, reason: str) -> Decision:
        """Return the rules' diagnosis of the results so far, marked as partial with a reason."""
        from nanny_ops.diagnosis import engine

        return Decision(await asyncio.to_thread(lambda: engine.conclude(*self._inputs(transcript), partial=reason)))

    def _may_ask_model(self, transcript: Transcript) -> bool:
        """Return whether the model may see the results; all other investigations were requested or set up by a user."""
        if transcript.order.created_by == FAILED_PATCH and not self._settings.asks_models_after_patch:
            return False
        return not spec_of(transcript.order).rules_only

    async def _ask_model(self, advisor: ModelAdvisor, transcript: Transcript, verdict: Diagnosis) -> Decision:
        measures = await self.measures(transcript)
        limit = self._step_limit(transcript)
        steps_left = max(self._settings.investigation_max_steps - len(transcript.steps), 0)
        decision = await advisor.decide(transcript, verdict, measures, steps_left=steps_left)
        if not isinstance(decision.content, Diagnosis):
            return await self.conclude(transcript, limit) if limit else decision
        return replace(decision, content=_with_gap(decision.content, verdict, limit))

    async def measures(self, transcript: Transcript) -> dict[str, Any]:
        """Return what the probes have measured in the steps of the rules."""
        from nanny_ops.diagnosis import engine

        return await asyncio.to_thread(lambda: engine.measures(*self._inputs(transcript)))

    def _inputs(self, transcript: Transcript) -> tuple[str, Scope, list[StepResults], Sequence["Rule"]]:
        return transcript.question, transcript.scope, transcript.rule_results, self._rules

    def _resource_limit(self, transcript: Transcript) -> str:
        if self._clock() >= transcript.deadline:
            return _time_limit(transcript)
        if sum(step.permitted is None for step in transcript.model_steps) >= MAX_REFUSED_STEPS:
            return REFUSED
        return self._output_limit(transcript)

    def _output_limit(self, transcript: Transcript) -> str:
        limit = self._settings.investigation_max_bytes
        return f"The limit of {limit} bytes of output was reached." if transcript.output_bytes >= limit else ""

    def _step_limit(self, transcript: Transcript) -> str:
        limit = self._settings.investigation_max_steps
        return f"The limit of {limit} steps was reached." if len(transcript.steps) >= limit else ""


def _nothing_ran(transcript: Transcript) -> str:
    results = [result for step in transcript.rule_results for result in step.command_results if result.on == "target"]
    if not results or any(result.status == "exited" for result in results):
        return ""
    return f"No command ran on the target. {results[0].error}".rstrip()


def _with_gap(answer: Diagnosis, of_rules: Diagnosis, limit: str) -> Diagnosis:
    """Mark an answer as ended by a limit; without one, it is as incomplete as the diagnosis of the rules."""
    if limit:
        return replace(answer, partial=limit, only_lacks_readings=False)
    return replace(answer, partial=of_rules.partial, only_lacks_readings=of_rules.only_lacks_readings)


def _time_limit(transcript: Transcript) -> str:
    return f"The time limit of {spec_of(transcript.order).timeout_seconds} s was reached."
