"""PostgreSQL and MySQL: lock queues, connections and sequential scans."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from nanny_ops.diagnosis.measure import Probe, Seconds, Share, ratio
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.process_table import Process, guest_of, processes
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.survey import Output, Survey

#: PostgreSQL keeps this many connections for superusers by default.
RESERVED = 3
_FULL = "too many clients|connection slots are reserved|Too many connections"


@dataclass(kw_only=True)
class Database:
    """A database server; ``waiters`` wait for locks behind the session ``blocker``."""

    system: str
    sessions: int | None = None
    connections_used: Share | None = None
    main_client: str = ""
    error: str = ""
    waiters: int = 0
    longest_wait: Seconds | None = None
    waiting_query: str = ""
    blocker: str = ""
    blocker_state: str = ""
    blocker_query: str = ""


@dataclass(kw_only=True)
class TableScans:
    """Scans of a PostgreSQL table; ``lookup`` is a current statement that selects its rows by a value."""

    database: str
    table: str
    scans: int
    new_scans: int
    rows_per_scan: int
    sequential: Share
    lookup: str


def _servers(survey: Survey, *names: str) -> list[Process]:
    return [process for process in processes(survey).values() if process.name in names and not guest_of(process.group)]


def _rows(output: Output) -> list[dict[str, Any]]:
    return [json.loads(line) for line in output.require().findall(r"^\{.*\}$")]


def _statement(query: str | None) -> str:
    """Remove string constants, which are the application's data."""
    return re.sub(r"'[^']*(?:'|$)", "?", query or "")


def databases(survey: Survey) -> Iterator[Database]:
    """Measure the database servers that run in the target."""
    if backends := _servers(survey, "postgres", "postmaster"):
        output = survey.twice("sql postgres sessions")[1]
        measure = _postgres(_rows(output)) if output.ok else _postgres_by_titles(backends)
        measure.error = extract(f"((?:{_FULL}).*)", output.text if not output.ok else "")
        if measure.error:
            measure.connections_used = 1.0
        elif not output.ok:
            survey.skip(output.failure)
        measure.error = measure.error or last_logged(survey, _FULL)
        yield measure
    if _servers(survey, "mysqld", "mariadbd"):
        yield _mysql(survey.twice("sql mysql processlist")[1])


def _postgres(rows: list[dict[str, Any]]) -> Database:
    if not rows:
        return Database(system="PostgreSQL", sessions=0, connections_used=0.0)
    clients = Counter(f"{_client(row)}, {row['state']}" for row in rows)
    measure = Database(
        system="PostgreSQL",
        sessions=max(row["sessions"] for row in rows),
        connections_used=min(1.0, max(ratio(row["sessions"], row["max_connections"] - RESERVED) for row in rows)),
        main_client=clients.most_common(1)[0][0],
    )
    waiters = {row["pid"]: row for row in rows if row["blocked_by"]}
    if waiters:
        longest = max(waiters.values(), key=lambda row: row["state_age"] or 0)
        head = longest["pid"]
        for _ in waiters:  # bounded, since a deadlock is a cycle
            head = waiters[head]["blocked_by"][0] if head in waiters else head
        measure.waiters, measure.longest_wait = len(waiters), longest["state_age"]
        measure.waiting_query, measure.blocker = _statement(longest["query"]), str(head or "of a prepared transaction")
        for row in (row for row in rows if row["pid"] == head):
            measure.blocker = f"{head} ({_client(row)})"
            measure.blocker_state, measure.blocker_query = row["state"], _statement(row["query"])
    return measure


def _client(row: dict[str, Any]) -> str:
    return f"{row['application_name'] or 'a client'} as {row['usename']} on {row['datname']}"


def _postgres_by_titles(backends: list[Process]) -> Database:
    """Read the process titles of a server that refuses the connection."""
    clients = Counter(filter(None, (extract(r": (\S+ \S+) (?:\[local\]|\S+\(\d+\))", p.command) for p in backends)))
    idle = [process for process in backends if process.command.endswith("idle in transaction")]
    return Database(
        system="PostgreSQL",
        sessions=clients.total(),
        main_client=max(clients, key=clients.__getitem__, default=""),
        waiters=sum(process.command.endswith(" waiting") for process in backends),
        blocker=str(min(idle, key=lambda process: process.started).pid) if idle else "",
        blocker_state="idle in transaction" if idle else "",
    )


def _mysql(output: Output) -> Database:
    if not output.ok and output.findall(_FULL):
        return Database(system="MySQL", connections_used=1.0, error=output.failure)
    rows = output.require().findall(
        r"^(\d+)\t([^\t]*)\t[^\t]*\t[^\t]*\t(Sleep|Query|Execute)\t(\d+)\t([^\t]*)\t([^\t\n]*)"
    )
    measure = Database(system="MySQL", sessions=len(rows))
    if waiters := [row for row in rows if re.search("Waiting for.* lock|^Locked", row[4])]:
        wait, query = max((int(row[3]), row[5]) for row in waiters)
        measure.waiters, measure.longest_wait, measure.waiting_query = len(waiters), wait, _statement(query)
        # The list does not show who holds a lock, only who has been at the same point for longer than the waiters.
        older = [row for row in rows if row not in waiters and int(row[3]) >= wait]
        measure.blocker = " or ".join(f"{row[0]} ({row[1]})" for row in older[:4])
    return measure


def table_scans(survey: Survey) -> Iterator[TableScans]:
    """Measure the most scanned tables of the busiest databases."""
    if not _servers(survey, "postgres", "postmaster"):
        return
    names = [row["datname"] for row in _rows(survey.run("sql postgres busy_databases"))][:3]
    readings = {
        name: survey.twice(f"sql postgres table_scans {name}") for name in names if re.fullmatch(r"\w[\w.-]*", name)
    }
    queries = [_statement(row["query"]) for output in survey.twice("sql postgres sessions") for row in _rows(output)]
    for name, (before, after) in readings.items():
        earlier = {row["relname"]: row["seq_scan"] for row in _rows(before)}
        for row in _rows(after)[:3]:
            lookup = rf"(?is)\b{re.escape(row['relname'])}\b.*\bwhere\s+[\w.\"()]+\s*(=|in\b)"
            yield TableScans(
                database=name,
                table=row["relname"],
                scans=row["seq_scan"],
                new_scans=row["seq_scan"] - earlier.get(row["relname"], row["seq_scan"]),
                rows_per_scan=int(ratio(row["seq_tup_read"], row["seq_scan"])),
                sequential=ratio(row["seq_scan"], row["seq_scan"] + row["idx_scan"]),
                lookup=next((query for query in queries if re.search(lookup, query)), ""),
            )


PROBES = (
    Probe("database", "database", Database, databases, normal="{system} has {sessions} sessions and no lock queue"),
    Probe("table_scans", "database", TableScans, table_scans),
)
