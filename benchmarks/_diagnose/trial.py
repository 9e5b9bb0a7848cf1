"""Set a scenario up, investigate it, and grade the diagnosis."""

import os
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

import httpx
import msgspec

from benchmarks._diagnose.investigator import Investigator, by_rules, keep_profile
from benchmarks._diagnose.recording import Exchange, replay
from benchmarks._diagnose.scenario import Scenario, grade, grade_first_cause, harmful_advice
from benchmarks._diagnose.site import scope_of, site
from nanny_ops.errors import NannyError
from nanny_ops.protocol.diagnosis import CommandResult, Diagnosis


@dataclass(frozen=True)
class Trial:
    """The result of a scenario; ``error`` says why it has no diagnosis, or what a replay lacked."""

    scenario: Scenario
    verdict: str
    diagnosis: Diagnosis | None = None
    seconds: float = 0
    pct_execs: int = 0
    harmful: list[str] = field(default_factory=list)
    error: str = ""
    results: list[CommandResult] = field(default_factory=list)
    #: The load of this host in the minute before the investigation.
    load: float = 0
    #: With a model: the diagnosis of the rules alone, and the rest of the recording.
    by_rules: Diagnosis | None = None
    model_results: list[CommandResult] = field(default_factory=list)
    exchanges: list[Exchange] = field(default_factory=list)


def run_trial(scenario: Scenario, image: Path, investigator: Investigator = by_rules, *, profile: bool = True) -> Trial:
    """Run a scenario on a new node; the time covers only the investigation."""
    try:
        with (
            site(scenario, image, keep_profile if profile else None) as node,
            investigator(node, scenario) as investigate,
        ):
            node.take_pct_execs()
            started, load = time.monotonic(), os.getloadavg()[0]
            recording = investigate()
            seconds, pct_execs = time.monotonic() - started, node.take_pct_execs()
    except (NannyError, httpx.HTTPError, SystemExit) as error:  # the last is a control plane that has not started
        return Trial(scenario, "error", error=str(error))
    trial = Trial(scenario, "", seconds=seconds, pct_execs=pct_execs, results=recording.results, load=load)
    trial = replace(
        trial, by_rules=recording.by_rules, model_results=recording.model_results, exchanges=recording.exchanges
    )
    return _graded(trial, recording.diagnosis)


def replay_trial(scenario: Scenario, file: Path, *, profile: bool = True) -> Trial:
    """Give saved results to today's rules; the time and the calls stay as they were measured."""
    saved = msgspec.json.decode(file.read_bytes(), type=Trial) if file.exists() else None
    if not saved or not saved.results:
        return Trial(scenario, "error", error=f"{file} has no command results; run the scenario with --save.")
    diagnosis, lacking = replay(scenario.question, scope_of(scenario), saved.results, profile=profile)
    error = f"not recorded: {'; '.join(lacking)[:200]}" if lacking else ""
    without_model = replace(saved, by_rules=None, model_results=[], exchanges=[])
    return _graded(replace(without_model, scenario=scenario, error=error), diagnosis)


def _graded(trial: Trial, diagnosis: Diagnosis) -> Trial:
    grading = grade_first_cause if trial.by_rules else grade
    verdict = grading(trial.scenario, diagnosis)
    return replace(trial, verdict=verdict, diagnosis=diagnosis, harmful=harmful_advice(diagnosis))
