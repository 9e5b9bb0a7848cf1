"""Simulated nights with faults, harmful updates and an admin's acts, judged by the promises; see tests/fakes/night."""

import argparse
import gc
import os
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, date, datetime
from itertools import chain
from multiprocessing import get_context
from pathlib import Path
from statistics import mean, median
from typing import NamedTuple

from benchmarks._figures import Figure, show
from tests.fakes.night.busy import draw_busy
from tests.fakes.night.fleet import draw_fleet
from tests.fakes.night.judge import BROKEN, PROMISES, Verdict
from tests.fakes.night.play import Played, play
from tests.fakes.night.scenario import REPAIRS, Scenario, draw, draw_hindered, draw_restricted, draw_series, draw_untidy
from tests.fakes.night.stage import DAY

ROOT = Path(__file__).parents[1]
#: Each day has this many seeds of its own.
SEEDS_PER_DAY = 10_000


class Kind(NamedTuple):
    """A kind of play; ``unit`` is what the figures call such plays."""

    option: str
    unit: str
    draw: Callable[[int], Scenario]
    default: int
    help: str


KINDS = (
    Kind("busy", "busy nights", draw_busy, 200, "nights in which ordinary disturbances meet a patch or its repair"),
    Kind("nights", "nights", draw, 150, "single nights with faults"),
    Kind("untidy", "untidy nights", draw_untidy, 100, "nights of guests with peculiarities and many updates"),
    Kind("hindered", "hindered nights", draw_hindered, 25, "nights with failing downloads, hooks and the like"),
    Kind("restricted", "restricted nights", draw_restricted, 40, "nights with windows of guests and a pause"),
    Kind("series", "series", draw_series, 25, "series of nights with an admin's acts between them"),
)


def first_seed_of(day: date) -> int:
    """Return the first seed of a day, such as 2701100000; nobody has corrected the product with those seeds yet."""
    return int(f"{day:%y%m%d}") * SEEDS_PER_DAY


def play_quietly(scenario: Scenario) -> Played:
    """Play a scenario, and drop its story."""
    return replace(play(scenario), story=[])


def play_all(scenarios: Sequence[Scenario], jobs: int, *, keeps_story: bool) -> Iterator[Played]:
    """Play scenarios in as many processes."""
    play_one = play if keeps_story else play_quietly
    if jobs == 1:
        yield from map(play_one, scenarios)
        return
    with get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(play_one, scenarios)
        pool.close()
        pool.join()


def promises_of(plays: list[Played], unit: str) -> list[Figure]:
    """Return how many of the plays of one kind break each promise."""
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


def figures_of(by_unit: dict[str, list[Played]]) -> list[Figure]:
    """Return the plays that break a promise, and the guests of each verdict, counted in each morning."""
    plays = list(chain(*by_unit.values()))
    guests = Counter(finding.verdict for played in plays for finding in played.findings)
    return [
        *(figure for unit, some in by_unit.items() for figure in promises_of(some, unit)),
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


def print_broken(played: Played, unit: str) -> None:
    """Print the findings that break a promise, and the first crash."""
    for line in (*played.broken, *played.crashes[:1]):
        print(f"{unit}, seed {played.scenario.seed}: {line}", file=sys.stderr)


def on_release(commit: str, arguments: list[str]) -> int:
    """Run this benchmark on the product of a commit, with the present lab and simulation."""
    archive = subprocess.run(["git", "archive", commit, "nanny_ops"], cwd=ROOT, capture_output=True, check=True).stdout
    with tempfile.TemporaryDirectory(prefix="nanny-release-") as home:
        subprocess.run(["tar", "-x", "-C", home], input=archive, check=True)
        shutil.rmtree(Path(home, "nanny_ops/lab"))
        shutil.copytree(ROOT / "nanny_ops/lab", Path(home, "nanny_ops/lab"))
        # Python searches the current folder first, and so finds that product.
        argv = [sys.executable, "-m", "benchmarks.nights", *arguments, "--release="]
        return subprocess.run(argv, cwd=home, env=os.environ | {"PYTHONPATH": str(ROOT)}, check=False).returncode


def main() -> int:
    """Play and print; return 1 if a night breaks a promise."""
    parser = argparse.ArgumentParser(prog="./run bench nights", description=__doc__)
    for kind in KINDS:
        text = f"{kind.help}; {kind.default} unless another kind is given"
        parser.add_argument(f"--{kind.option}", type=int, metavar="N", help=text)
    parser.add_argument("--story", action="store_true", help="also tell what happens in each play")
    parser.add_argument("--guests", type=int, help="instead, play one night of so many guests on ten nodes")
    parser.add_argument("--shared-storage", action="store_true", help="put all those guests on one storage")
    parser.add_argument("--cluster-limit", type=int, help="the setting patch_cluster_limit for those guests")
    parser.add_argument("--repairs", action="store_true", help="instead, measure what six harmful updates cost")
    parser.add_argument(
        "--first-seed", type=int, default=first_seed_of(datetime.now(UTC).date()), help="by default from the date"
    )
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    parser.add_argument("--release", metavar="COMMIT", help="play on the product of this commit")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    if arguments.release:
        return on_release(arguments.release, sys.argv[1:])
    gc.freeze()
    gc.set_threshold(50_000)  # a play makes many short-lived objects
    if arguments.repairs:
        return show(list(figures_of_repairs()), arguments.json)
    print(f"The first seed is {arguments.first_seed}.", file=sys.stderr)
    if arguments.guests:
        scenario = draw_fleet(arguments.first_seed, arguments.guests, is_shared=arguments.shared_storage)
        if arguments.cluster_limit:
            scenario = replace(scenario, settings={"patch_cluster_limit": arguments.cluster_limit})
        played = play(scenario)
        print_broken(played, "large night")
        return show(figures_of_fleet(played), arguments.json)
    given = {kind: count for kind in KINDS if (count := getattr(arguments, kind.option)) is not None}
    by_unit: dict[str, list[Played]] = {}
    for kind, count in (given or {kind: kind.default for kind in KINDS}).items():
        scenarios = [kind.draw(arguments.first_seed + index) for index in range(count)]
        for played in play_all(scenarios, arguments.jobs, keeps_story=arguments.story):
            by_unit.setdefault(kind.unit, []).append(played)
            if arguments.story:
                print(played, file=sys.stderr)
            print_broken(played, kind.unit)
    return show(figures_of(by_unit), arguments.json)


if __name__ == "__main__":
    sys.exit(main())
