"""How often the verdict of ``nanny-ops patch GUEST --yes`` agrees with what a user of the guest sees.

The set ``upgrades`` measures how many guests reach Debian 13 if their admin follows what the product prints.
Needs root and the packages in requirements/debian-machines.txt.
"""

import argparse
import contextlib
import json
import math
import os
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmarks._figures import Figure, show
from benchmarks._verdicts.clone_night import with_clones
from benchmarks._verdicts.interference import with_killed_agent, with_second_ring
from benchmarks._verdicts.scenario import SELF_HOSTED_SETS, SERVER_SETS, SETS, UPGRADE_SETS, Scenario, load_all
from benchmarks._verdicts.site import run_apart, site
from benchmarks._verdicts.sweep import with_compared_profiles
from benchmarks._verdicts.trial import Guest, Result, Trial, play
from benchmarks._verdicts.upgrade import with_upgrade
from nanny_ops.errors import MachineError
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.guests.docker_variant import VARIANTS
from nanny_ops.lab.images.image import cache_dir

#: The snapshot, and the update with its restarts. All other time counts as added, except that in the agent's queue.
WORK = ("protect", "script")
#: The percentage of a set's harmful updates that must be rolled back or flagged; 90 for a set that is not named.
GOALS = dict.fromkeys(SERVER_SETS, 75) | dict.fromkeys(SELF_HOSTED_SETS, 80)


def figures(trials: list[Trial]) -> list[Figure]:
    """Sum the trials up, each set by itself."""
    played = [trial for trial in trials if trial.result != "not played"]
    result = []
    for name in SETS:
        of_set = [trial for trial in played if trial.scenario.set == name]
        if name in UPGRADE_SETS:
            result += _upgrades(name, of_set)
            continue
        result += _healthy(name, [trial for trial in of_set if not trial.scenario.harmful])
        result += _harmful(name, [trial for trial in of_set if trial.scenario.harmful])
        if name in SERVER_SETS:
            result += _servers(name, of_set)
    for name, variant in VARIANTS.items():
        if having := [trial for trial in played if trial.scenario.has_docker and trial.scenario.docker == variant]:
            result.append(Figure(f"{name}: wrong", sum(not trial.right for trial in having), f"of {len(having)}", 0))
    for trial in played:
        if trial.scenario.ordinary and trial.scenario.set not in SERVER_SETS:
            result += _times(trial)
    return result


def _healthy(name: str, trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    count, unit = Counter(trial.result for trial in trials), f"of {len(trials)}"
    return [
        Figure(f"{name}: healthy, rolled back", count["rolled back"], unit, 0),
        Figure(f"{name}: healthy, harmed", count["harmed"], unit, 0),
        Figure(
            f"{name}: healthy, falsely flagged", count["false alarm"], unit, 0 if name in SELF_HOSTED_SETS else None
        ),
    ]


def _harmful(name: str, trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    count, unit = Counter(trial.result for trial in trials), f"of {len(trials)}"
    with_line = [trial.quotes_cause for trial in trials if trial.scenario.cause]
    explained = sum(trial.is_explained for trial in trials)
    left = [trial.left == [trial.scenario.guilty] for trial in trials if trial.left is not None]
    found = 100 * (count["rolled back"] + count["caught"]) / len(trials)
    goal = GOALS.get(name, 90)
    return [
        Figure(f"{name}: broken, rolled back", count["rolled back"], unit),
        Figure(f"{name}: broken, flagged", count["caught"], unit),
        Figure(f"{name}: broken, mended", count["mended"], unit),
        Figure(f"{name}: broken, passed as good", count["passed"], unit),
        Figure(f"{name}: rolled back or flagged", found, "%", goal, at_least=True),
        Figure(f"{name}: broken after a rollback", sum(trial.restored is False for trial in trials), "guests", 0),
        Figure(f"{name}: first suspect is guilty", sum(trial.names_guilty for trial in trials), unit),
        Figure(f"{name}: decisive line is quoted", sum(with_line), f"of {len(with_line)}"),
        Figure(f"{name}: suspect and line right", 100 * explained / len(trials), "%", 80, at_least=True),
        *([Figure(f"{name}: only it is left after two nights", sum(left), f"of {len(left)}")] if left else []),
    ]


def _with_clones(trials: list[Trial]) -> list[Figure]:
    """Sum nights with clones up; one that could not be played counts as a miss."""
    unit, goal = f"of {len(trials)}", math.ceil(0.9 * len(trials))
    alone = [trial for trial in trials if trial.restored and trial.left == [trial.scenario.guilty]]
    wrong = [trial for trial in trials if trial.proven and trial.proven != [trial.scenario.guilty]]
    return [
        Figure("only the guilty package is pending", len(alone), unit, goal, at_least=True),
        Figure("an innocent package is called proven", len(wrong), unit, 0),
        Figure("first suspect is guilty", sum(trial.names_guilty for trial in trials), unit),
        Figure("rollbacks of a guest, most", max(trial.rollbacks for trial in trials), "rollbacks", 1),
        Figure("clones of a guest, most", max(trial.clones for trial in trials), "clones"),
    ]


def _servers(name: str, trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    silent = sum(trial.unchecked_in_silence for trial in trials)
    result = [Figure(f"{name}: unchecked in silence", silent, f"of {len(trials)}", 0)]
    if added := [_added(trial) for trial in trials if trial.scenario.ordinary and not trial.rebooted]:
        result.append(Figure(f"{name}: added, median", statistics.median(added), "s", 60))
        result.append(Figure(f"{name}: added, most", max(added), "s"))
    if compared := sum(trial.compared for trial in trials):
        result.append(Figure(f"{name}: misread", sum(len(trial.misread) for trial in trials), f"of {compared}", 0))
    return result


def _upgrades(name: str, trials: list[Trial]) -> list[Figure]:
    if not trials:
        return []
    upgraded = [trial for trial in trials if trial.result == "upgraded"]
    return [
        Figure(f"{name}: serve on Debian 13", len(upgraded), f"of {len(trials)}", len(trials), at_least=True),
        Figure(f"{name}: falsely flagged", sum(trial.flagged for trial in upgraded), f"of {len(upgraded)}"),
        Figure(f"{name}: steps of the admin", sum(len(trial.steps) for trial in trials), "steps"),
    ]


def _added(trial: Trial) -> float:
    steps = [step for report in trial.reports for step in report["steps"]]
    work = sum(int(step["duration_ms"]) for step in steps if step["name"] in WORK) / 1000
    return trial.seconds - work - trial.queued


def _times(trial: Trial) -> list[Figure]:
    name, added = trial.scenario.name, _added(trial)
    watched = sum(report["watch"]["seconds"] for report in trial.reports if report["watch"])
    result = [Figure(f"{name}: whole patch", trial.seconds, "s"), Figure(f"{name}: watched", watched, "s")]
    return result if trial.scenario.reboots else [*result, Figure(f"{name}: added", added, "s", 60)]


def _tell(trial: Trial) -> Trial:
    scenario = trial.scenario
    truth, mark = "harmful" if scenario.harmful else "healthy", "right" if trial.right else "WRONG"
    columns = f"{scenario.name:<42} {truth} {mark} {trial.result:<12} {trial.seconds:4.0f} s"
    sys.stderr.write(f"{columns}  {trial.note[:200]}\n")
    sys.stderr.writelines(f"    {line}\n" for line in trial.misread)
    return trial


def _row(trial: Trial) -> dict[str, object]:
    facts = ("result", "right", "note", "level", "seconds", "restored", "left", "names_guilty", "quotes_cause")
    return {
        name: getattr(trial, name) for name in (*facts, "checked", "misread", "steps", "rollbacks", "clones", "proven")
    }


def _play(images: dict[Scenario, Path], options: argparse.Namespace) -> int:
    """Play the scenarios; this runs in the benchmark's own namespaces."""
    ringed = [scenario for scenario in images if scenario.second_ring]
    with (
        site(options.home, len(images) + len(ringed), has_clones=options.clones) as opened,
        contextlib.nullcontext() if options.by_hand else opened.product(options.logs, options.jobs),
        ThreadPoolExecutor(options.jobs) as pool,
    ):

        def one(vmid: int, scenario: Scenario) -> Trial:
            image, logs = images[scenario], options.logs
            how: Callable[[Guest, Trial], Result] | None = with_killed_agent if scenario.kills_agent else None
            if scenario.group:
                how = with_compared_profiles
            if scenario.set in UPGRADE_SETS:
                how = partial(with_upgrade, pause=logs / f"{scenario.name}.pause" if options.pause else None)
            if scenario.second_ring:
                how = partial(with_second_ring, vmid=opened.lab.real_vmids()[-1 - ringed.index(scenario)], image=image)
            if options.clones:
                how = with_clones
            trial = play(opened, vmid, scenario, image, logs, by_hand=options.by_hand, nights=options.nights, how=how)
            return _tell(trial)

        trials = list(pool.map(one, opened.lab.real_vmids(), images))
    rows = {trial.scenario.name: _row(trial) for trial in trials}
    (options.logs / "results.json").write_text(json.dumps(rows, indent=2))
    count = Counter(trial.result for trial in trials)
    if options.by_hand:
        result = [Figure("wrong labels", count["mislabelled"], "scenarios", 0)]
    else:
        result = _with_clones(trials) if options.clones else figures(trials)
    result.append(Figure("not played", count["not played"], f"of {len(trials)}", 0))
    return show([*result, Figure("load of this host, 5 minutes", os.getloadavg()[1], "")], options.json)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="./run bench verdicts", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="Scenarios, sets or harmful; all where none is named.")
    parser.add_argument("--list", action="store_true", help="List the scenarios with their sets and labels.")
    parser.add_argument("--by-hand", action="store_true", help="Check the labels: patch with plain apt.")
    parser.add_argument("--nights", type=int, choices=(1, 2), default=1, help="2: patch again after a rollback.")
    parser.add_argument("--clones", action="store_true", help="Play one night with rehearsals allowed.")
    parser.add_argument("--docker", action="append", choices=VARIANTS, help="Only this image store and Compose.")
    parser.add_argument("--pause", action="store_true", help="In upgrades: stop after each output, to write steps.")
    parser.add_argument("--jobs", type=int, choices=range(1, 9), default=4, help="Guests at a time.")
    logs = Path(".cache/verdicts", time.strftime("%Y%m%d-%H%M%S"))
    parser.add_argument("--logs", type=Path, default=logs, metavar="FOLDER", help="Keep logs and reports here.")
    parser.add_argument("--json", action="store_true", help="Print the figures as JSON.")
    parser.add_argument("--home", type=Path, help=argparse.SUPPRESS)
    return parser


def main(argv: Sequence[str] | None = None) -> int:
    parser = _parser()
    words = list(sys.argv[1:] if argv is None else argv)
    options, scenarios = parser.parse_args(words), load_all()
    if unknown := set(options.names) - {name for one in scenarios for name in one.names}:
        parser.error(f"there is no scenario or set {', '.join(sorted(unknown))}; --list shows them")
    chosen = [one for one in scenarios if not options.names or one.names & set(options.names)]
    chosen = [one for one in chosen if not (one.has_docker and options.docker) or str(one.docker) in options.docker]
    if options.by_hand:  # an upgrade has no label to check
        chosen = [one for one in chosen if one.set not in UPGRADE_SETS]
    if options.clones:
        chosen = [one for one in chosen if one.harmful and not one.has_docker]
        if options.by_hand or options.nights > 1 or not chosen:
            parser.error("--clones needs harmful updates of packages, and goes with neither --by-hand nor --nights")
    if options.list:
        for scenario in chosen:
            print(f"{scenario.set:<15} {scenario.name:<42} {'harmful' if scenario.harmful else 'healthy'}")
        return 0
    if missing := lxc.missing():
        raise SystemExit(" ".join(missing))
    cache = cache_dir(dict(os.environ))
    try:
        images = {one: one.image(cache) for one in chosen}
    except MachineError as error:
        raise SystemExit(error.message) from error
    if options.home:
        return _play(images, options)
    options.logs.mkdir(parents=True, exist_ok=True)
    sys.stderr.write(f"The logs are in {options.logs}.\n")
    # The lab's sockets need a short path, and its overlays a disk.
    with tempfile.TemporaryDirectory(prefix="nanny-verdicts-", dir="/var/tmp") as home:
        again = ["env", f"TMPDIR={home}", sys.executable, "-m", "benchmarks.verdicts", *words]
        return run_apart([*again, "--logs", str(options.logs), "--home", home])


if __name__ == "__main__":
    sys.exit(main())
