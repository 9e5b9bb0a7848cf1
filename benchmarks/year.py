"""A simulated year of schedules, rollouts and node maintenance with faults, on the product's services and SQLite."""

import argparse
import sys
import tempfile
import time
from pathlib import Path

from benchmarks._figures import Figure, show
from nanny_ops.control.app import prepare
from nanny_ops.control.db.database import Database, sqlite_url
from tests.fakes.simulated_year import Year


def main() -> int:
    """Play and print."""
    parser = argparse.ArgumentParser(prog="./run bench year", description=__doc__)
    parser.add_argument("--sites", type=int, default=10, help="sites of 50 nodes and 250 guests")
    parser.add_argument("--months", type=int, default=12, choices=range(1, 13))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    began = time.process_time()
    with tempfile.TemporaryDirectory() as directory:
        database = Database(sqlite_url(Path(directory)))
        prepare(database)
        year = Year(database, sites=arguments.sites, clusters=10, months=arguments.months, seed=arguments.seed)
        year.play(lambda day: print(f"{day:%B}", file=sys.stderr) if day.day == 1 else None)
        database.close()
    for rule, found in year.violations.items():
        for line in found[:10]:
            print(f"{rule}: {line}", file=sys.stderr)
    figures = [Figure("nodes", len(year.machines) - len(year.by_vmid), ""), Figure("guests", len(year.by_vmid), "")]
    figures += [Figure(name, number, "") for name, number in sorted(year.counts.items())]
    figures += [Figure(rule, len(found), "violations", 0) for rule, found in year.violations.items()]
    return show([*figures, Figure("CPU time", time.process_time() - began, "s")], arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
