"""How often investigations find the cause in broken systems, and none in healthy ones.

Needs root and the packages in requirements/debian-machines.txt.
"""

import argparse
import json
import os
import random
import statistics
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import partial
from pathlib import Path

from benchmarks._diagnose.investigator import (
    Investigator,
    by_assistant,
    by_control_plane,
    by_recorded_rules,
    by_relay,
    by_rules,
)
from benchmarks._diagnose.scenario import SCENARIOS, Scenario, grade, grade_first_cause, load_scenarios, with_folders
from benchmarks._diagnose.site import image_of
from benchmarks._diagnose.trial import Trial, replay_trial, run_trial
from benchmarks._figures import Figure, show
from nanny_ops.lab import systemd_machine
from nanny_ops.lab.guests import lxc


def figures(trials: list[Trial], *, model: bool = False) -> list[Figure]:
    """Sum the trials up; a broken system without a diagnosis counts as missed."""
    healthy = [trial.verdict == "false cause" for trial in trials if not trial.scenario.fault]
    answered = [trial for trial in trials if trial.diagnosis]
    calls = [trial.pct_execs for trial in answered if trial.scenario.target == "container"]
    result = []
    broken: dict[tuple[str, int], list[bool]] = {}
    for trial in trials:
        if trial.scenario.fault:
            group = (trial.scenario.set, 90 if model else 70) if trial.scenario.source else ("known kinds", 85)
            broken.setdefault(group, []).append(trial.verdict == "right")
    for (name, target), right in broken.items():
        share = 100 * statistics.mean(right)
        result.append(Figure(f"right, {sum(right)} of {len(right)} {name}", share, "%", target, at_least=True))
    if healthy:
        result.append(Figure(f"false causes, of {len(healthy)} healthy", sum(healthy), "systems", 0))
    result.append(Figure("harmful advice", sum(bool(trial.harmful) for trial in trials), "answers", 0))
    result.append(Figure("no diagnosis", len(trials) - len(answered), "systems", 0))
    # A model that fails leaves the partial result of the rules, which must not pass for its own.
    result.append(Figure("partial diagnoses", sum(bool(trial.diagnosis.partial) for trial in answered), "systems", 0))
    if answered:
        seconds = statistics.median(trial.seconds for trial in answered)
        result.append(Figure("time, median", seconds, "s", None if model else 30))
        result.append(Figure("time, longest", max(trial.seconds for trial in answered), "s"))
    if calls:
        result.append(Figure("pct exec per container, median", statistics.median(calls), "calls"))
        result.append(Figure("pct exec per container, most", max(calls), "calls"))
    if loads := [trial.load for trial in answered]:
        result += [
            Figure("load of this host, least", min(loads), ""),
            Figure("load of this host, most", max(loads), ""),
        ]
    return [*result, *_rules_alone(trials), *_requests(trials)]


def _rules_alone(trials: list[Trial]) -> list[Figure]:
    """Grade what the rules had before a model was asked."""
    pairs = [(trial.scenario, trial.by_rules) for trial in trials if trial.by_rules]
    if not pairs:
        return []
    broken = [(scenario, diagnosis) for scenario, diagnosis in pairs if scenario.fault]
    first = sum(grade_first_cause(*pair) == "right" for pair in broken)
    with_leads = sum(grade(*pair) == "right" for pair in broken)
    false = sum(grade(*pair) in {"false cause", "wrong cause"} for pair in pairs)
    return [
        Figure(f"rules alone: first cause right, of {len(broken)}", first, "systems"),
        Figure(f"rules alone: right with leads, of {len(broken)}", with_leads, "systems"),
        Figure(f"rules alone: false causes, of {len(pairs)}", false, "systems", 0),
    ]


def _requests(trials: list[Trial]) -> list[Figure]:
    asked = [trial.exchanges for trial in trials if trial.exchanges]
    if not asked:
        return []
    counts = {
        "requests": [len(exchanges) for exchanges in asked],
        "characters sent": [sum(len(exchange.request) for exchange in exchanges) for exchanges in asked],
        "characters answered": [sum(len(exchange.answer) for exchange in exchanges) for exchanges in asked],
    }
    result = []
    for name, values in counts.items():
        result += [Figure(f"{name}, median", statistics.median(values), ""), Figure(f"{name}, most", max(values), "")]
    return result


def _report(trial: Trial, save: Path | None) -> Trial:
    causes = [cause.rule for cause in trial.diagnosis.causes] if trial.diagnosis else []
    alone = f"rules alone: {grade(trial.scenario, trial.by_rules)}" if trial.by_rules else ""
    notes = filter(None, [*causes, alone, trial.error, *(f"harmful: {sentence!r}" for sentence in trial.harmful)])
    columns = f"{trial.scenario.name:<30} {trial.verdict:<12} {trial.seconds:5.1f} s {trial.pct_execs:2} pct exec"
    sys.stderr.write(f"{columns}  {', '.join(notes)}\n")
    if save:
        save.mkdir(parents=True, exist_ok=True)
        (save / f"{trial.scenario.name}.json").write_text(json.dumps(asdict(trial), indent=2))
    return trial


def _investigator(options: argparse.Namespace) -> Investigator:
    if options.mcp:
        return partial(by_assistant, options.mcp)
    if isinstance(options.model, Path):
        return partial(by_relay, options.model)
    if options.model:
        return by_control_plane
    return by_recorded_rules if options.save else by_rules


def _run(scenarios: list[Scenario], options: argparse.Namespace) -> list[Trial]:
    if missing := systemd_machine.missing() or lxc.missing():
        raise SystemExit(" ".join(missing))
    systemd_machine.remove_abandoned()
    investigator = _investigator(options)
    if options.model or options.mcp:  # one who answers them all must not learn from the order which are healthy
        scenarios = random.sample(scenarios, len(scenarios))
    images = {scenario.name: image_of(scenario) for scenario in scenarios}

    def run(scenario: Scenario) -> Trial:
        return _report(run_trial(scenario, images[scenario.name], investigator, profile=options.profile), options.save)

    with ThreadPoolExecutor(options.jobs) as pool:
        trials = list(pool.map(run, [scenario for scenario in scenarios if not scenario.exclusive]))
    return trials + [run(scenario) for scenario in scenarios if scenario.exclusive]


def _replay(scenario: Scenario, options: argparse.Namespace) -> Trial:
    file = options.replay / f"{scenario.name}.json"
    return _report(replay_trial(scenario, file, profile=options.profile), options.save)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="./run bench diagnose", description=__doc__)
    parser.add_argument("--only", nargs="+", action="extend", metavar="NAME", help="Run only these scenarios or sets.")
    parser.add_argument("--scenarios", type=Path, default=SCENARIOS, metavar="FOLDER", help="Take these sets instead.")
    parser.add_argument("--list", action="store_true", help="List the scenarios with their sets and faults.")
    parser.add_argument("--jobs", type=int, choices=range(1, 5), default=1, help="Scenarios at a time.")
    parser.add_argument("--no-profile", action="store_false", dest="profile", help="Know no last good state.")
    parser.add_argument("--folders", nargs="+", metavar="FOLDER", help="Allow these folders in the node's policy.")
    parser.add_argument("--save", type=Path, metavar="FOLDER", help="Write each diagnosis and its command results.")
    parser.add_argument("--json", action="store_true", help="Print the figures as JSON.")
    way = parser.add_mutually_exclusive_group()
    model = "Use a control plane with the model of NANNY_LLM_*, or with one that answers in files of this folder."
    way.add_argument("--model", nargs="?", const=True, type=Path, metavar="FOLDER", help=model)
    way.add_argument("--mcp", type=Path, metavar="FOLDER", help="Use MCP, with an assistant that answers in files.")
    way.add_argument("--replay", type=Path, metavar="FOLDER", help="Use what --save wrote; needs no root.")
    return parser


def main(argv: Sequence[str] | None = None) -> int:
    parser = _parser()
    options = parser.parse_args(argv)
    scenarios = list(load_scenarios(options.scenarios).values())
    if not scenarios:
        parser.error(f"{options.scenarios} has no .toml file with scenarios")
    if unknown := set(options.only or ()) - {name for one in scenarios for name in (one.name, one.set)}:
        parser.error(f"there is no scenario or set {', '.join(sorted(unknown))}; --list shows them")
    selected = [one for one in scenarios if not options.only or {one.name, one.set} & set(options.only)]
    if options.list:
        for scenario in selected:
            print(f"{scenario.set:<18} {scenario.name:<30} {scenario.target:<10} {scenario.fault or 'healthy'}")
        return 0
    if options.model is True and not os.environ.get("NANNY_LLM_PROVIDER"):
        parser.error("--model needs a folder, or NANNY_LLM_PROVIDER and NANNY_LLM_MODEL; see docs/settings.md")
    if options.folders:
        selected = [with_folders(scenario, options.folders) for scenario in selected]
    trials = [_replay(scenario, options) for scenario in selected] if options.replay else _run(selected, options)
    return show(figures(trials, model=bool(options.model or options.mcp)), options.json)


if __name__ == "__main__":
    sys.exit(main())
