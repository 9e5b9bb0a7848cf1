"""Simulated nights on a cluster with faults and harmful updates, judged by the two promises; see tests/fakes/night."""

import argparse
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

from benchmarks._figures import Figure, show
from tests.fakes.night.judge import BROKEN, PROMISE_1, PROMISE_2, Verdict
from tests.fakes.night.play import Played, play
from tests.fakes.night.scenario import draw

ROOT = Path(__file__).parents[1]


def play_seed(seed: int) -> Played:
    """Play the night of a seed, and drop its story."""
    return replace(play(draw(seed)), story=[])


def play_all(seeds: Sequence[int], jobs: int) -> Iterator[Played]:
    """Play the nights of some seeds in as many processes."""
    if jobs == 1:
        yield from map(play_seed, seeds)
        return
    with get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(play_seed, seeds)
        pool.close()
        pool.join()


def figures_of(nights: list[Played]) -> list[Figure]:
    """Return the nights that break a promise, and the guests of each verdict."""

    def breaking(verdicts: Sequence[Verdict]) -> int:
        return sum(any(finding.verdict in verdicts for finding in night.findings) for night in nights)

    guests = Counter(finding.verdict for night in nights for finding in night.findings)
    return [
        Figure("nights", len(nights), ""),
        Figure("with the following night", sum(night.nights > 1 for night in nights), ""),
        Figure("nights that break promise 1", breaking(PROMISE_1), "nights", 0),
        Figure("nights that break promise 2", breaking(PROMISE_2), "nights", 0),
        Figure("nights with a crash", sum(bool(night.crashes) for night in nights), "nights", 0),
        *(Figure(verdict, guests[verdict], "guests", 0 if verdict in BROKEN else None) for verdict in Verdict),
        Figure("CPU time", sum(os.times()[:4]), "s"),
    ]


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
    parser.add_argument("--nights", type=int, default=1000)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    parser.add_argument("--story", type=int, nargs="+", metavar="SEED", help="tell what happens in these nights")
    parser.add_argument("--release", metavar="COMMIT", help="play on the product of this commit")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    if arguments.release:
        return on_release(arguments.release, sys.argv[1:])
    if arguments.story:
        for seed in arguments.story:
            print(play(draw(seed)))
        return 0
    nights = []
    for night in play_all(range(arguments.first_seed, arguments.first_seed + arguments.nights), arguments.jobs):
        nights.append(night)
        grave = [finding for finding in night.findings if finding.verdict in (*BROKEN, Verdict.DOWN_BESIDE_SNAPSHOT)]
        for line in (*grave, *night.crashes[:1]):
            print(f"seed {night.scenario.seed}: {line}", file=sys.stderr)
    return show(figures_of(nights), arguments.json)


if __name__ == "__main__":
    sys.exit(main())
