"""Audits of caches, and of the assistant's own tools."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from nanny_ops.control.assistant.fleet_view import GIB, FleetView, Target
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Arguments, Days, Filter
from nanny_ops.control.assistant.tool import NODES, Tool, count, insufficient, minute, percent
from nanny_ops.control.fleet.rollup import DAY
from nanny_ops.control.fleet.usage_summary import percentile
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.llm import cache as llm_cache
from nanny_ops.protocol.assistant import Recommendation, ToolResult
from nanny_ops.protocol.run import TOOL_RESULT

#: The range in percent that each measure should be in, and the advice if it is not.
LIMITS = {
    "swap used": (0, 50, "Free or add memory"),
    "page cache and free memory": (10, 100, "Leave more memory for the page cache"),
    "ZFS ARC share of memory": (0, 50, "Lower zfs_arc_max"),
    "key-value cache hit rate": (80, 100, "Give Redis or memcached more memory"),
    "model cache hit rate": (10, 100, "Raise the lifetime of cached answers"),
}
#: Investigations whose output is searched, calls of tools that are read, and requests that a rate needs.
INVESTIGATIONS, MAX_CALLS, MIN_REQUESTS = 10, 5000, 5
SLOW_MS, ERROR_PERCENT = 300, 10
_ARC = re.compile(r"(?m)(?:^|arcstats:)size +4 +(\d{1,20})")
_HITS = re.compile(r"(?:keyspace|get)_hits[: ](\d{1,20})\s+(?:STAT )?(?:keyspace|get)_misses[: ](\d{1,20})")


class Calls(Arguments):
    """A period."""

    days: Days = 7


def kv_cache_optimization_audit(view: FleetView, args: Filter) -> ToolResult:
    """Audit swap, page cache, ZFS ARC, Redis or memcached where investigated, and the model cache."""
    targets = args.matching(view)
    metrics = view.metrics(item.agent.id for item in targets if item.kind == "host" and item.agent)
    outputs, rows = _investigated(view, set(targets)), []
    for target in targets:
        own = metrics.get(target.agent.id, {}) if target.kind == "host" and target.agent else {}
        for measure, value, at in _measures(target, own, *outputs.get(target, ("", ""))):
            rows += [] if value is None else [{"name": target.ref, "measure": measure, "percent": value, "as_of": at}]
    cache = llm_cache.stats(view.tx, view.person.teams).stats
    if cache.hits + cache.misses >= MIN_REQUESTS:
        rate = percent(cache.hits, cache.hits + cache.misses)
        rows.append({"name": "the control plane", "measure": "model cache hit rate", "percent": rate, "as_of": "now"})
    hint = "ZFS ARC, Redis and memcached are known only from investigations of the last week."
    if not rows:
        return insufficient(f"no cache figures were reported. {hint}", NODES)
    advice = [item for row in rows for item in _cache_advice(row)]
    summary = f"Outside their range: {len(advice)} of {count(len(rows), 'cache measure')}. {hint}"
    return ToolResult(summary=summary, rows=rows, recommendations=advice, sources=[NODES, "/api/llm-cache/stats"])


def tool_latency_optimization(view: FleetView, args: Calls) -> ToolResult:
    """Show the latency and error rate of each of the assistant's tools, with advice for slow or failing ones."""
    found = assistant_store.tool_results(view.tx, view.person.teams, TOOL_RESULT, view.now - args.days * DAY, MAX_CALLS)
    calls: dict[str, list[tuple[float, bool]]] = defaultdict(list)
    for name, duration, success in found:
        calls[name].append((duration or 0, bool(success)))
    rows: list[dict[str, Any]] = []
    for name, results in calls.items():
        durations, errors = sorted(duration for duration, _ in results), sum(not success for _, success in results)
        times = {"p50_ms": percentile(durations, 50), "p95_ms": percentile(durations, 95)}
        rows.append({"tool": name, "calls": len(results), **times, "error_percent": percent(errors, len(results))})
    if not rows:
        return insufficient(f"no tool was called in the last {count(args.days, 'day')}.")
    rows.sort(key=lambda row: -row["p95_ms"])
    summary = f"In {count(len(found), 'call')}, {rows[0]['tool']} was slowest: {rows[0]['p95_ms']:g} ms (p95)."
    advice = [item for row in rows if row["calls"] >= MIN_REQUESTS for item in _latency_advice(row)]
    return ToolResult(summary=summary, rows=rows, recommendations=advice)


def _investigated(view: FleetView, targets: set[Target]) -> dict[Target, tuple[str, str]]:
    """Return the output and the time of each target's newest investigation."""
    found: dict[Target, tuple[str, str]] = {}
    for row in assistant_store.orders_since(view.tx, view.person.teams, "investigation", view.now - 7 * DAY, 1000):
        target = view.of_order(row.agent_id, row.target)
        if target and target in targets and target not in found and len(found) < INVESTIGATIONS:
            steps = transcripts.load(view.tx, investigation_kind.get(view.tx, view.person, row.id)).steps
            output = "\n".join(item.output for step in steps if step.results for item in step.results.command_results)
            found[target] = output, minute(row.created_at) or ""
    return found


def _measures(
    target: Target, metrics: Mapping[str, Any], output: str, at: str
) -> Iterator[tuple[str, float | None, str]]:
    swap = percent(target.usage.get("swap"), target.usage.get("maxswap"))
    yield "swap used", percent(metrics.get("swap_used"), metrics.get("swap_total")) if swap is None else swap, "now"
    yield "page cache and free memory", percent(metrics.get("memory_available"), metrics.get("memory_total")), "now"
    if target.kind == "host" and (arc := _ARC.search(output)):
        yield "ZFS ARC share of memory", percent(int(arc[1]), target.memory * GIB), at
    if hits := _HITS.search(output):
        yield "key-value cache hit rate", percent(int(hits[1]), int(hits[1]) + int(hits[2])), at


def _cache_advice(row: dict[str, Any]) -> Iterator[Recommendation]:
    low, high, advice = LIMITS[row["measure"]]
    if not low <= row["percent"] <= high:
        impact = f"{row['measure']} is {row['percent']:g}%, and should be {low} to {high}%"
        yield Recommendation(
            kind="cache", target=row["name"], action=f"{advice} on {row['name']}", impact=impact, current=row
        )


def _latency_advice(row: dict[str, Any]) -> Iterator[Recommendation]:
    name = row["tool"]
    if row["error_percent"] > ERROR_PERCENT:
        kind, action = "errors", f"Check the arguments with which {name} is called"
    elif row["p50_ms"] > SLOW_MS:
        kind, action = "cache", f"Reuse the results of {name}, or call it for each cluster in parallel"
    elif row["p95_ms"] > SLOW_MS:
        kind, action = "timeout", f"Allow {name} a timeout of {2 * row['p95_ms']:g} ms in clients"
    else:
        return
    impact = f"median {row['p50_ms']:g} ms, {row['error_percent']:g}% errors"
    yield Recommendation(kind=kind, target=name, action=action, impact=impact, current=row)


TOOLS = (
    Tool(kv_cache_optimization_audit, "performance_incident", "medium", "optimization"),
    Tool(tool_latency_optimization, "performance_incident", "medium", "optimization"),
)
