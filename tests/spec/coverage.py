"""Print which rows are proved; exit 1 for one that neither a test nor a shard proves: ``./run coverage-of-spec``."""

import sys
from collections import defaultdict

from tests.spec.rows import RECORD, Row, all_rows, read_record
from tests.support.shards import SHARDS, rows_of


def proofs_by_row(record: dict[str, list[str]]) -> dict[str, list[str]]:
    """Turn the record round: for each row the tests that prove it."""
    found: dict[str, list[str]] = defaultdict(list)
    for test, rows in record.items():
        for row in rows:
            found[row].append(test)
    return dict(found)


def missing_rows(rows: dict[str, Row], proofs: dict[str, list[str]]) -> list[Row]:
    """Return the rows that no test proves."""
    return [row for row in rows.values() if not proofs.get(row.id)]


def report(rows: dict[str, Row], proofs: dict[str, list[str]], shards: dict[str, str]) -> str:
    """Return the table: one line per row, then the sum. ``shards`` names for some rows a shard with a test of it."""
    lines = [f"{'row':<10} {'tests':>5}  what"]
    for row in rows.values():
        count = len(proofs.get(row.id, ()))
        missing = f"  <- left to the shard {shards[row.id]}" if row.id in shards else "  <- no passing test"
        lines.append(f"{row.id:<10} {count:>5}  {row.text}{'' if count else missing}")
    lines.append(f"{len(rows) - len(missing_rows(rows, proofs))} of {len(rows)} rows proved")
    return "\n".join(lines)


def main() -> int:
    """Print the table and return the exit code."""
    if not RECORD.exists():
        print("No record of a test run; type ./run test all first.", file=sys.stderr)
        return 1
    rows, proofs = all_rows(), proofs_by_row(read_record())
    shards = {row: shard.name for shard in SHARDS for row in rows_of(shard)}
    print(report(rows, proofs, shards))
    missing = [row for row in missing_rows(rows, proofs) if row.id not in shards]
    if missing:
        print(f"{len(missing)} rows have no passing test.", file=sys.stderr)
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
