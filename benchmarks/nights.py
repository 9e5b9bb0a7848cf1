"""Simulated nights with faults, harmful updates and an admin's acts, judged by the promises; see tests/fakes/night."""

import argparse
import gc
import os
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path
from statistics import mean, median

from benchmarks._figures import Figure, show
from tests.fakes.night.fleet import draw_fleet
from tests.fakes.night.judge import BROKEN, PROMISES, Verdict
from tests.fakes.night.play import DAY, Played, play
from tests.fakes.night.scenario import REPAIRS, Scenario, draw, draw_hindered, draw_restricted, draw_series, draw_untidy

ROOT = Path(__file__).parents[1]


def play_quietly(scenario: Scenario) -> Played:
    """Play a scenario, and drop its story."""
    return replace(play(scenario), story=[])


def play_all(scenarios: Sequence[Scenario], jobs: int) -> Iterator[Played]:
    """Play scenarios in as many processes."""
    if jobs == 1:
        yield from map(play_quietly, scenarios)
        return
    with get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(play_quietly, scenarios)
        pool.close()
        pool.join()


def kind_of(scenario: Scenario) -> str:
    """Return what the figures call the plays of this kind."""
    if scenario.days:
        return "series"
    if scenario.guest_windows or scenario.pause:
        return "restricted nights"
    if scenario.hindrances:
        return "hindered nights"
    return "untidy nights" if scenario.traits else "nights"


def promises_of(plays: list[Played], unit: str) -> list[Figure]:
    """Return how many of the plays of one kind break each promise."""
    plays = [played for played in plays if kind_of(played.scenario) == unit]
    if not plays:
        return []
    figures = [Figure(unit, len(plays), "")]
    for number, verdicts in enumerate(PROMISES, 1):
        count = sum(any(finding.verdict in verdicts for finding in played.findings) for played in plays)
        figures.append(Figure(f"{unit} that break promise {number}", count, unit, 0))
    return [*figures, Figure(f"{unit} with a crash", sum(bool(played.crashes) for played in plays), unit, 0)]


def costs_of(plays: list[Played]) -> list[Figure]:
    """Return what the harmful updates have cost the guests that work again after the first night."""
    costs = [cost for played in plays for cost in played.costs.values()]
    if not costs:
        return []
    down = [cost.down_seconds for cost in costs]
    return [
        Figure("repaired guests", len(costs), "guests"),
        Figure("their rollbacks", sum(cost.rollbacks for cost in costs), "rollbacks"),
        Figure("their lost records", sum(cost.lost for cost in costs), "records", 0),
        Figure("their records only in a kept state", sum(cost.only_kept for cost in costs), "records"),
        Figure("their service was down, median", median(down), "s"),
        Figure("their service was down, mean", mean(down), "s"),
    ]


def figures_of(plays: list[Played]) -> list[Figure]:
    """Return the plays that break a promise, and the guests of each verdict, counted in each morning."""
    guests = Counter(finding.verdict for played in plays for finding in played.findings)
    return [
        *promises_of(plays, "nights"),
        *promises_of(plays, "untidy nights"),
        *promises_of(plays, "hindered nights"),
        *promises_of(plays, "restricted nights"),
        *promises_of(plays, "series"),
        *costs_of(plays),
        Figure("mornings", sum(played.nights for played in plays), ""),
        *(Figure(verdict, guests[verdict], "guests", 0 if verdict in BROKEN else None) for verdict in Verdict),
        Figure("CPU time", sum(os.times()[:4]), "s"),
    ]


def figures_of_fleet(played: Played) -> list[Figure]:
    """Return how long the night of a large cluster takes; the end of the window excuses no guest there."""
    scenario = played.scenario
    behind = [name for name, pending in played.pending.items() if len(pending) > (1 if name in scenario.harms else 0)]
    return [
        Figure("guests", len(scenario.guests), ""),
        Figure("guests that met a harmful update", len(played.damaged), "guests"),
        Figure("guests that lack a harmless update", len(behind), "guests", 0),
        Figure("simulated time until the report", (played.seconds - DAY) / 60, "min", scenario.window_seconds / 60),
        Figure("findings that break a promise", len(played.broken), "findings", 0),
        Figure("crashes", len(played.crashes), "crashes", 0),
        Figure("CPU time", sum(os.times()[:4]), "s"),
    ]


def figures_of_repairs() -> Iterator[Figure]:
    """Yield what each of some harmful updates costs a guest."""
    for name, scenario in REPAIRS.items():
        played = play(scenario, next_night=False)
        if played.crashes or not played.costs:
            sys.exit(f"{played}\nThe guest was not repaired: {name}")
        (cost,) = played.costs.values()
        yield Figure(f"{name}: lost", cost.lost, "records", 0)
        yield Figure(f"{name}: only in a kept state", cost.only_kept, "records")
        yield Figure(f"{name}: service down", cost.down_seconds, "s")
        yield Figure(f"{name}: rollbacks", cost.rollbacks, "rollbacks", 1)


def print_broken(played: Played) -> None:
    """Print the findings that break a promise, and the first crash."""
    for line in (*played.broken, *played.crashes[:1]):
        print(f"{kind_of(played.scenario)}, seed {played.scenario.seed}: {line}", file=sys.stderr)


def on_release(commit: str, arguments: list[str]) -> int:
    """Run this benchmark on the product of a commit, with the present lab and simulation."""
    archive = subprocess.run(["git", "archive", commit, "nanny_ops"], cwd=ROOT, capture_output=True, check=True).stdout
    with tempfile.TemporaryDirectory(prefix="nanny-release-") as home:
        subprocess.run(["tar", "-x", "-C", home], input=archive, check=True)
        shutil.rmtree(Path(home, "nanny_ops/lab"))
        shutil.copytree(ROOT / "nanny_ops/lab", Path(home, "nanny_ops/lab"))
        # Python searches the current folder first, and so finds that product.
        argv = [sys.executable, "-m", "benchmarks.nights", *arguments, "--release=", "--restricted=0"]
        return subprocess.run(argv, cwd=home, env=os.environ | {"PYTHONPATH": str(ROOT)}, check=False).returncode


def main() -> int:
    """Play and print; return 1 if a night breaks a promise."""
    parser = argparse.ArgumentParser(prog="./run bench nights", description=__doc__)
    parser.add_argument("--nights", type=int, default=150, help="single nights with faults")
    parser.add_argument("--series", type=int, default=25, help="series of nights with an admin's acts between them")
    parser.add_argument("--untidy", type=int, default=100, help="nights of guests with peculiarities and many updates")
    parser.add_argument("--guests", type=int, help="instead, play one night of so many guests on ten nodes")
    parser.add_argument("--shared-storage", action="store_true", help="put all those guests on one storage")
    parser.add_argument("--cluster-limit", type=int, help="the setting patch_cluster_limit for those guests")
    parser.add_argument("--hindered", type=int, default=25, help="nights with failing downloads, hooks and the like")
    parser.add_argument("--restricted", type=int, default=40, help="nights with windows of guests and a pause")
    parser.add_argument("--repairs", action="store_true", help="instead, measure what six harmful updates cost")
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    parser.add_argument("--story", type=int, nargs="+", metavar="SEED", help="tell what happens in these nights")
    parser.add_argument("--series-story", type=int, nargs="+", metavar="SEED", help="the same for these series")
    parser.add_argument("--untidy-story", type=int, nargs="+", metavar="SEED", help="the same for these untidy nights")
    parser.add_argument("--hindered-story", type=int, nargs="+", metavar="SEED", help="and for these hindered nights")
    parser.add_argument("--restricted-story", type=int, nargs="+", metavar="SEED", help="and for these restricted ones")
    parser.add_argument("--release", metavar="COMMIT", help="play on the product of this commit")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    if arguments.release:
        return on_release(arguments.release, sys.argv[1:])
    gc.freeze()
    gc.set_threshold(50_000)  # a play makes many short-lived objects
    if arguments.repairs:
        return show(list(figures_of_repairs()), arguments.json)
    if arguments.guests:
        scenario = draw_fleet(arguments.first_seed, arguments.guests, is_shared=arguments.shared_storage)
        if arguments.cluster_limit:
            scenario = replace(scenario, settings={"patch_cluster_limit": arguments.cluster_limit})
        played = play(scenario)
        print_broken(played)
        return show(figures_of_fleet(played), arguments.json)
    told = [*map(draw, arguments.story or ()), *map(draw_series, arguments.series_story or ())]
    told += map(draw_untidy, arguments.untidy_story or ())
    told += map(draw_hindered, arguments.hindered_story or ())
    told += map(draw_restricted, arguments.restricted_story or ())
    if told:
        for scenario in told:
            print(play(scenario))
        return 0
    scenarios = [draw(arguments.first_seed + index) for index in range(arguments.nights)]
    scenarios += [draw_series(arguments.first_seed + index) for index in range(arguments.series)]
    scenarios += [draw_untidy(arguments.first_seed + index) for index in range(arguments.untidy)]
    scenarios += [draw_hindered(arguments.first_seed + index) for index in range(arguments.hindered)]
    scenarios += [draw_restricted(arguments.first_seed + index) for index in range(arguments.restricted)]
    plays = []
    for played in play_all(scenarios, arguments.jobs):
        plays.append(played)
        print_broken(played)
    return show(figures_of(plays), arguments.json)


if __name__ == "__main__":
    sys.exit(main())
