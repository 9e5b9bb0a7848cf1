"""The address of each GET route of the API and the console, with parameters from the data."""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from tests.support.routers import ROUTES

_NEWEST = "SELECT id FROM operations WHERE {} ORDER BY created_at DESC"
_PATCH = _NEWEST.format("kind = 'patch' AND json_extract(request, '$.mode') = 'apply'")
_GUEST = "SELECT id FROM guests ORDER BY vmid"
#: The query for a parameter, by the end of the path up to that parameter; the first entry that fits is taken.
SOURCES = {
    r"(patches|orders)/\{(order|operation)_id}": _PATCH,
    r"\{rollout_id}": _NEWEST.format("kind = 'rollout'"),
    r"/reports/\{report_id}": "SELECT id FROM schedule_runs ORDER BY start_at DESC",
    r"guests/\{\w+}|\{target_id}": _GUEST,
    r"nodes/\{\w+}": "SELECT id FROM nodes",
    r"clusters/\{key}": "SELECT id FROM clusters",
    r"\{agent_id}": "SELECT id FROM agents",
    r"\{user_id}": "SELECT id FROM users",
    r"\{team_id}": "SELECT id FROM teams",
    r"\{script_id}": "SELECT id FROM scripts",
    r"\{window_id}": "SELECT id FROM windows",
    r"\{schedule_id}": "SELECT id FROM schedules",
    r"\{snapshot_id}": "SELECT id FROM snapshots",
    r"\{exception_id}": "SELECT id FROM package_exceptions",
    r"\{cve_id}": "SELECT cve FROM cve_totals ORDER BY fix_available DESC, open DESC",
    r"\{corpus_id}": "SELECT id FROM corpora",
    r"\{document_id}": "SELECT id FROM corpus_documents",
    r"manual/\{name:path}": "SELECT 'limits'",
}
_PACKAGE, _SEARCH, _YEAR = "?name=libpackage0", "?q=c0g1", "?since={year_ago}"
#: The queries with which a route is timed, where it needs one or has several forms.
QUERIES = {
    **dict.fromkeys(("/api/packages", "/api/packages/installed"), (_PACKAGE,)),
    **dict.fromkeys(("/console/updates/package", "/console/updates/installed"), (_PACKAGE,)),
    **dict.fromkeys(("/console/search", "/console/search.json", "/api/corpus/search"), (_SEARCH,)),
    **dict.fromkeys(("/api/package-history", "/api/package-history/export"), ("", _YEAR)),
    "/api/cve-report": ("", "?format=csv"),
    "/api/corpus/{corpus_id}/search": (_SEARCH,),
    "/api/proxmox/events": ("", "?about=lxc/101"),
    "/api/patches": ("", "?mode=dry-run"),
    "/console/guests": ("", "?updates=security"),
    "/console/orders": ("", "?state=failed"),
    "/console/guests/{guest_id}/patch": ("?choice=all",),
}
#: Routes whose answer does not end.
_STREAM = re.compile(r"/stream$|^/api/realtime$|^/console/live$|^/api/events/")


def addresses(database: Path, year_ago: str) -> Iterator[tuple[str, str, str]]:
    """Yield the name of each route, its address, and the reason if it has none."""
    with closing(sqlite3.connect(database)) as connection:
        for path in dict.fromkeys(route.path for route in ROUTES if "GET" in route.methods):
            address = _filled(connection, path)
            why = "a stream" if _STREAM.search(path) else "" if address else "no data for its parameters"
            for query in QUERIES.get(path, ("",)):
                yield path + query, address + query.format(year_ago=year_ago), why


def _filled(connection: sqlite3.Connection, path: str) -> str:
    address = path
    for parameter in re.finditer(r"\{[^}]+}", path):
        queries = (query for end, query in SOURCES.items() if re.search(f"({end})$", path[: parameter.end()]))
        row = next((connection.execute(f"{query} LIMIT 1").fetchone() for query in queries), None)
        if row is None:
            return ""
        address = address.replace(parameter[0], row[0])
    return address
