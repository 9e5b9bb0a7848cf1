"""How often a harmful update ends well, and how often an innocent update is blamed.

The set ``upgrades`` measures how many guests reach Debian 13 if their admin follows what the product prints.
Needs root and the packages in requirements/debian-machines.txt.
"""

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmarks._figures import show
from benchmarks._verdicts.figures import figures
from benchmarks._verdicts.play import Terms, play
from benchmarks._verdicts.scenario import UPGRADE_SETS, Scenario, load_all
from benchmarks._verdicts.site import run_apart
from benchmarks._verdicts.trial import Trial, saved_trials
from nanny_ops.errors import MachineError
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.guests.docker_variant import VARIANTS
from nanny_ops.lab.images.image import cache_dir


def _tell(trial: Trial) -> None:
    truth, mark = "harmful" if trial.scenario.harmful else "healthy", "right" if trial.right else "WRONG"
    counts = f"tries {len(trial.tries)}, rollbacks {trial.rollbacks}, lacking {len(trial.lacking):2}"
    columns = f"{trial.scenario.name:<42} {truth} {mark} {trial.result:<13} {counts}, {trial.seconds / 60:4.1f} min"
    sys.stderr.write(f"{columns}  {trial.note[:200]}\n")
    sys.stderr.writelines(f"    {line}\n" for line in trial.misread)
    if trial.blames:
        sys.stderr.write(f"    blamed: {', '.join(sorted(trial.blames))}\n")
    for finding, charges in trial.charges:
        if finding.event and (charges or finding.mails):
            blame = ", ".join(sorted(charges)) or "nothing"
            sys.stderr.write(f"    {finding.event}: mails {len(finding.mails)}, blamed {blame}\n")


def _play_apart(words: list[str], logs: Path, scenario: Scenario) -> None:
    """Start this program again for one scenario, in namespaces of its own."""
    Trial(scenario, note="its run has not reached its end").save(logs)
    # The lab's sockets need a short path, and its overlays a disk.
    with tempfile.TemporaryDirectory(prefix="nanny-verdicts-", dir="/var/tmp") as home:
        again = ["env", f"TMPDIR={home}", sys.executable, "-m", "benchmarks.verdicts", *words]
        run_apart([*again, "--logs", str(logs), "--home", home, "--scenario", scenario.name])
    _tell(*saved_trials(logs, [scenario]))


def _image(scenario: Scenario) -> Path:
    try:
        return scenario.image(cache_dir(dict(os.environ)))
    except MachineError as error:
        raise SystemExit(error.message) from error


def _play_all(scenarios: list[Scenario], words: list[str], logs: Path, jobs: int) -> None:
    if missing := lxc.missing():
        raise SystemExit(" ".join(missing))
    for scenario in scenarios:
        _image(scenario)  # a scenario's own network reaches no mirror
    sys.stderr.write(f"The logs are in {logs}.\n")
    longest_first = sorted(scenarios, key=lambda scenario: -len(scenario.events))
    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(partial(_play_apart, words, logs), longest_first))


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="./run bench verdicts", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="Scenarios, sets or harmful; all where none is named.")
    parser.add_argument("--list", action="store_true", help="List the scenarios with their sets and labels.")
    parser.add_argument("--by-hand", action="store_true", help="Check the labels: patch with plain apt.")
    parser.add_argument("--recheck", type=int, default=1, metavar="MINUTES", help="Until the schedule's last check.")
    parser.add_argument("--clones", action="store_true", help="The node also allows rehearsals.")
    parser.add_argument("--docker", action="append", choices=VARIANTS, help="Only this image store and Compose.")
    parser.add_argument("--pause", action="store_true", help="In upgrades: stop after each output, to write steps.")
    parser.add_argument("--jobs", type=int, choices=range(1, 13), default=4, help="Guests at a time.")
    logs = Path(".cache/verdicts", time.strftime("%Y%m%d-%H%M%S"))
    parser.add_argument("--logs", type=Path, default=logs, metavar="FOLDER", help="Keep results here; they add up.")
    parser.add_argument("--resume", action="store_true", help="Skip the scenarios that have a result in --logs.")
    parser.add_argument("--json", action="store_true", help="Print the figures as JSON.")
    parser.add_argument("--home", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--scenario", help=argparse.SUPPRESS)
    return parser


def main(argv: Sequence[str] | None = None) -> int:
    parser = _parser()
    words = list(sys.argv[1:] if argv is None else argv)
    options, scenarios = parser.parse_args(words), load_all()
    if unknown := set(options.names) - {name for one in scenarios for name in one.names}:
        parser.error(f"there is no scenario or set {', '.join(sorted(unknown))}; --list shows them")
    chosen = [one for one in scenarios if not options.names or one.names & set(options.names)]
    chosen = [one for one in chosen if not (one.has_variants and options.docker) or str(one.docker) in options.docker]
    if options.by_hand:  # an upgrade has no label to check
        chosen = [one for one in chosen if one.set not in UPGRADE_SETS]
    if options.list:
        for scenario in chosen:
            print(f"{scenario.set:<15} {scenario.name:<42} {'harmful' if scenario.harmful else 'healthy'}")
        return 0
    if options.scenario:
        (scenario,) = [one for one in chosen if one.name == options.scenario]
        terms = Terms(options.logs, options.by_hand, options.clones, options.pause, options.recheck)
        play(scenario, _image(scenario), options.home, terms)
        return 0
    if options.resume:
        for trial in saved_trials(options.logs, chosen):
            if trial.result != "not played":
                _tell(trial)
                chosen.remove(trial.scenario)
    _play_all(chosen, words, options.logs, options.jobs)
    return show(figures(saved_trials(options.logs, scenarios)), options.json)


if __name__ == "__main__":
    sys.exit(main())
