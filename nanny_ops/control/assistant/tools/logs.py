"""Group the lines of a log by their template."""

import json
import re
from functools import lru_cache, partial
from typing import Any

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.target_filter import Arguments, Name
from nanny_ops.control.assistant.tool import Computation, Tool, count, insufficient
from nanny_ops.control.orders import output
from nanny_ops.control.orders.store.shared_output_store import outputs_within
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text

#: Characters of a log, and of a line that count for its template.
MAX_TEXT, MAX_LINE = 1_000_000, 500
_TIME = re.compile(
    r"\[?(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[\d.,]*(?:Z|[+-]\d\d:?\d\d)?|[A-Z][a-z]{2} +\d+ \d\d:\d\d:\d\d)\]? *"
)
_VARIABLE = re.compile(
    r"(?P<ID>\b(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|0x[\da-f]+|(?:[\da-f]{2}:){5}[\da-f]{2}|(?=\d*[a-f])[\da-f]{8,})\b)"
    r"|(?P<IP>\b\d{1,3}(?:\.\d{1,3}){3}\b|\b[\da-f]{4}(?::[\da-f]{0,4}){2,7})|(?P<N>\d+(?:\.\d+)*)",
    re.IGNORECASE,
)
_SEVERITIES = {
    "critical": re.compile(r"\b(?:crit|fatal|panic|emerg|out of memory|oom)", re.IGNORECASE),
    "error": re.compile(r"\b(?:err\b|error|fail|denied|refused|segfault|timed out)|^E:", re.IGNORECASE),
    "warning": re.compile(r"\bwarn|^W:", re.IGNORECASE),
    "info": re.compile(""),
}


class Log(Arguments):
    """A log as text, or the order whose output it is."""

    text: str = Field(default="", max_length=MAX_TEXT, description="Plain lines or JSON lines")
    order_id: Name | None = None


def log_analyzer(view: FleetView, args: Log) -> Computation:
    """Group log lines by template, with severity, count, and first and last time."""
    return partial(_analyze, _output(view, args.order_id) if args.order_id else args.text, args.order_id)


def _analyze(text: str, order_id: str | None) -> ToolResult:
    groups: dict[str, dict[str, Any]] = {}
    classify = lru_cache(maxsize=4096)(_classify)  # a log repeats its messages
    for line in filter(None, map(str.strip, text.removeprefix("\ufeff").splitlines())):
        at, level, message = _fields(line)
        template, severity = classify(level, message[:MAX_LINE])
        group = groups.setdefault(template, {"template": template, "severity": severity, "count": 0, "first_seen": at})
        group["severity"] = min(group["severity"], severity, key=list(_SEVERITIES).index)
        group |= {"count": group["count"] + 1, "last_seen": at}
    if not groups:
        return insufficient("no log lines. Paste them below the question, name a task, or say 'investigate NAME'.")
    rows = sorted(groups.values(), key=lambda row: (list(_SEVERITIES).index(row["severity"]), -row["count"]))
    lines = sum(row["count"] for row in rows)
    errors = sum(row["count"] for row in rows if row["severity"] in {"critical", "error"})
    return ToolResult(
        summary=f"{count(lines, 'line')} in {count(len(rows), 'template')}, with {count(errors, 'error')}.",
        figures={"lines": lines, "templates": len(rows), "errors": errors},
        rows=rows,
        sources=[f"/api/orders/{order_id}"] if order_id else [],
    )


def _classify(level: str, message: str) -> tuple[str, str]:
    """Return the template of a message, and its severity."""
    template = plain(" ".join(_VARIABLE.sub(lambda found: f"{{{found.lastgroup}}}", masked_text(message)).split()))
    return template, next(name for name, pattern in _SEVERITIES.items() if pattern.search(level or template))


def _fields(line: str) -> tuple[str | None, str, str]:
    """Return the time, the level if the line has a field for it, and the message."""
    try:
        record = json.loads(line) if line.startswith("{") else {}
    except (ValueError, RecursionError):
        record = {}
    message = next((record[key] for key in ("message", "msg", "MESSAGE", "event") if key in record), None)
    if isinstance(message, str):
        return plain(str(record.get("timestamp", ""))[:64]) or None, str(record.get("level", "")), message
    found = _TIME.match(line)
    return (found[1], "", line[found.end() :]) if found else (None, "", line)


def _output(view: FleetView, order_id: str) -> str:
    """Return the end of an order's outputs. Raises NotFound, Forbidden."""
    found, parts = output.readable(view.tx, view.person, order_id, "patch", "analysis", view.now), []
    outputs, receipt = outputs_within(view.settings.data_dir, view.tx), found.receipt
    for stream, size in outputs.sizes(found.id, receipt).items():
        if file := outputs.open(found.id, receipt, stream):
            with file:
                file.seek(max(0, size - MAX_TEXT // 2))
                parts.append(file.read(MAX_TEXT // 2).decode(errors="replace"))
    return "\n".join(parts)


TOOLS = (Tool(log_analyzer, "performance_incident"),)
