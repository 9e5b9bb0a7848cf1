"""PostgreSQL and MySQL: lock queues, connections and sequential scans."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from nanny_ops.diagnosis.measure import Probe, Seconds, Share, ratio
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.process_table import Process, guest_of, processes
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.survey import Output, Survey

#: PostgreSQL keeps this many connections for superusers by default.
RESERVED = 3
#: MySQL shows a statement that waits for a row in the state of one that works on it.
_AT_A_ROW = re.compile(r"(?i)updat|statistics|searching rows")
_TABLE = re.compile(r"(?i)\b(?:update|from|into) +([\w.`]+)")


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
    #: The waits are deduced from the states of the sessions, since the transactions could not be read.
    inferred: bool = False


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
        with survey.part():
            yield _postgres_server(survey, backends)
    if _servers(survey, "mysqld", "mariadbd"):
        sessions, transactions = (survey.twice(f"sql mysql {name}")[1] for name in ("processlist", "transactions"))
        if sessions.ok and not transactions.ok:
            survey.skip(f"row locks: {transactions.failure}")
        yield _mysql(sessions, transactions)


def _postgres_server(survey: Survey, backends: list[Process]) -> Database:
    output = survey.twice("sql postgres sessions")[1]
    measure = _postgres(_rows(output)) if output.ok else _postgres_by_titles(backends)
    measure.error = extract(f"((?:{error_causes.TOO_MANY_CLIENTS}).*)", output.text if not output.ok else "")
    if measure.error:
        measure.connections_used = 1.0
    elif not output.ok:
        survey.skip(output.failure)
    measure.error = measure.error or last_logged(survey, error_causes.TOO_MANY_CLIENTS)
    return measure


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


class _Session(NamedTuple):
    id: str
    user: str
    command: str
    time: int
    state: str
    query: str


def _mysql(output: Output, transactions: Output | None = None) -> Database:
    if not output.ok and output.findall(error_causes.TOO_MANY_CLIENTS):
        return Database(system="MySQL", connections_used=1.0, error=output.failure)
    form = r"^(\d+)\t([^\t]*)\t[^\t]*\t[^\t]*\t(Sleep|Query|Execute)\t(\d+)\t([^\t]*)\t([^\t\n]*)"
    sessions = [_Session._make((*row[:3], int(row[3]), *row[4:])) for row in output.require().findall(form)]
    measure = Database(system="MySQL", sessions=len(sessions))
    waits = {session: session.time for session in sessions if re.search("Waiting for.* lock|^Locked", session.state)}
    holders: dict[str, bool] = {}
    if transactions and transactions.ok:
        rows = transactions.findall(r"^(\d+)\t([A-Z ]+)\t-?\d+\t(-?\d+|NULL)\t(\d+)$")
        row_waits = {number: int(wait) for number, _, wait, _ in rows if wait != "NULL"}
        # Any open transaction holds the metadata locks of its tables.
        holders = {number: bool(waits or int(locked)) for number, _, _, locked in rows}
        waits |= {s: max(0, min(s.time, row_waits[s.id])) for s in sessions if s.id in row_waits}
    elif not waits:
        waits = _probable_row_waits(sessions)
        measure.inferred = bool(waits)
    if waits:
        longest = max(waits, key=waits.__getitem__)
        measure.waiters, measure.longest_wait = len(waits), waits[longest]
        measure.waiting_query = re.sub(r'"[^"]*(?:"|$)', "?", _statement(longest.query))
        # Neither list shows who holds which lock: only who holds any, or has been at one point for longer.
        others = [session for session in sessions if session not in waits]
        older = [s for s in others if holders.get(s.id)] or [s for s in others if s.time >= waits[longest]]
        measure.blocker = " or ".join(f"{session.id} ({session.user})" for session in older[:4])
        if older and all(holders.get(session.id) and session.command == "Sleep" for session in older):
            measure.blocker_state = "idle in transaction"
    return measure


def _probable_row_waits(sessions: list[_Session]) -> dict[_Session, int]:
    """Return the statements that have been at the rows of one table for seconds, behind an older session."""
    slow = [session for session in sessions if session.time >= 2 and _AT_A_ROW.match(session.state)]
    tables = {session: "".join(_TABLE.findall(session.query)[:1]) for session in slow}
    queue = [session for session in slow if list(tables.values()).count(tables[session]) > 1]
    older = queue and any(s not in queue and s.time >= max(waiter.time for waiter in queue) for s in sessions)
    return {session: session.time for session in queue} if older else {}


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
