"""Failure histories, queued reports and the events of tasks get the one shape that the control plane reads.

No table changes. A row or a part of a row that has none of the known shapes stays as it is.
"""

import json
import logging
import re
from collections.abc import Callable
from functools import partial
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0067"
down_revision = "0066"
branch_labels = None
depends_on = None

log = logging.getLogger(__name__)
Json = dict[str, Any]

UPKEEP = sa.table("upkeep", sa.column("scope", sa.Text), sa.column("target", sa.Text), sa.column("body", sa.JSON))
DELIVERIES = sa.table("notification_deliveries", sa.column("seq", sa.BigInteger), sa.column("message", sa.JSON))
EVENTS = sa.table("events", sa.column("seq", sa.BigInteger), sa.column("topic", sa.Text), sa.column("payload", sa.JSON))
#: The kind of task of each topic of release 0.1.0.
KINDS = {
    "patch_operations": "patch",
    "update_operations": "update",
    "reboot_operations": "reboot",
    "prune_operations": "prune",
    "investigations": "investigation",
}
#: The signals that have no successes, so that their end proves nothing.
SILENT = ("process", "error_line")
#: The report of a crash by systemd, as agents before 0.9.0 quote it, and the signals whose quote can be trusted.
CRASH = re.compile(r"(\S+: )?Main process exited, code=dumped, status=\d+/(SEGV|ABRT|ILL|BUS|FPE)( \(signal \w+\))?")
OF_PROGRAMS = ("service", "cluster", "port", "socket", "job", "process")
#: What JSON of another shape raises.
ODD = (AttributeError, IndexError, KeyError, TypeError, ValueError)
#: Rows that are read at once.
BATCH = 200


def upgrade() -> None:
    _rewrite(UPKEEP.c.body, ["scope", "target"], _has(UPKEEP.c.body, '"setback"'), _status)
    _rewrite(DELIVERIES.c.message, ["seq"], _has(DELIVERIES.c.message, '"digest"'), _message)
    for topic, kind in KINDS.items():
        chosen = (EVENTS.c.topic == topic) & ~_has(EVENTS.c.payload, f'"kind":"{kind}"')
        _rewrite(EVENTS.c.payload, ["seq"], chosen, partial(_event, kind))


def downgrade() -> None:
    """Change nothing: the previous revision reads the new shapes too."""


def _has(column: sa.ColumnClause[Any], text: str) -> sa.ColumnElement[bool]:
    return sa.cast(column, sa.Text).contains(text, autoescape=True)


def _rewrite(
    column: sa.ColumnClause[Any], names: list[str], chosen: sa.ColumnElement[bool], change: Callable[[Json], Json]
) -> None:
    """Change a JSON column. It is read as text, since the JSON functions of a database fail on a single odd row."""
    execute, table = op.get_bind().execute, column.table
    assert isinstance(table, sa.TableClause)  # noqa: S101
    keys = [table.c[name] for name in names]
    query = sa.select(*keys, sa.cast(column, sa.Text)).where(chosen).order_by(*keys).limit(BATCH)
    rows = execute(query).all()
    while rows:
        for *key, text in rows:
            try:
                old = json.loads(text)
                new = change(old)
            except ODD as error:
                log.warning("The row %s of %s has an unknown shape, and was not changed: %r", key, table.name, error)
                continue
            if new != old:
                same = [one == value for one, value in zip(keys, key, strict=True)]
                execute(sa.update(table).where(*same).values({column.name: new}))
        rows = execute(query.where(sa.tuple_(*keys) > tuple(rows[-1][:-1]))).all()


def _event(kind: str, payload: Json) -> Json:
    """Name the kind of a task, which release 0.1.0 did not store."""
    record = payload["record"]
    return payload if record.get("kind") else payload | {"record": record | {"kind": kind}}


def _message(message: Json) -> Json:
    """Let a combined message keep the whole of a report. A report with HTML is never combined."""
    is_plain_report = message.get("type") == "digest" and not message.get("html")
    return message | {"gist": message["body"]} if is_plain_report else message


def _status(body: Json) -> Json:
    if not (history := body.get("setback")):
        return body
    history = _with_pools(history)
    if symptoms := history.get("regressions"):
        convert = partial(_with_cause, history.get("downgraded") or [])
        history = history | {"regressions": [_if_known(_with_evidence, _if_known(convert, one)) for one in symptoms]}
    return body | {"setback": history}


def _if_known(change: Callable[[Json], Json], part: Json) -> Json:
    try:
        return change(part)
    except ODD as error:
        log.warning("A part of a failure history has an unknown shape, and was not changed: %r", error)
        return part


def _with_pools(history: Json) -> Json:
    """Convert the search of a history, and that of the history before the last patch."""
    if "search" in history:
        history = history | {"search": _if_known(_search, history["search"])}
    return history | {"before": _if_known(_with_pools, history["before"])} if history.get("before") else history


def _search(search: Json) -> Json:
    """Convert the one pool of single versions from before 0.6.0. It holds the same versions; its tries are over."""
    if "pools" in search:
        return search
    versions, doubted = search.get("pool", []), search.get("doubted", [])
    pool = {
        "sources": [[version] for version in versions],
        "lead": versions[: search.get("withheld", 0)],
        "has_cause": search.get("has_cause", True),
    }
    return {
        "pools": [pool] if versions else [],
        "found": [version for version in search.get("blamed", []) if version not in doubted],
        "doubted": doubted,
        "failures": search.get("failures", 0),
    }


def _with_cause(downgraded: list[list[str]], known: Json) -> Json:
    """Give a symptom from before 0.9.0 the fields that keep its hold."""
    if "confirmed" in known:
        return known
    return {"confirmed": _confirmed(known["symptom"], downgraded), "named_earlier": _named(known["symptom"]), **known}


def _with_evidence(known: Json) -> Json:
    """Put what an agent before 0.9.0 has said in sentences into the fields ``how_ended`` and ``is_weak``."""
    symptom = known["symptom"]
    if symptom.get("how_ended") is not None:
        return known
    found: Json = {}
    if bool(symptom.get("is_weak")) != (has_other_cause := bool(symptom.get("other_cause"))):
        found["is_weak"] = has_other_cause
    if symptom["signal"] in OF_PROGRAMS and CRASH.fullmatch(symptom.get("quote", "")):
        found["how_ended"] = "crashed"
    return known | {"symptom": symptom | found}


def _named(symptom: Json) -> list[list[str]]:
    """Return the one update whose file the error of an open regression names. A cause by timing alone is dropped."""
    if symptom.get("is_weak") or symptom.get("state") == "ended":
        return []
    named = [[one["name"], one.get("version", "")] for one in symptom.get("suspects", ()) if one.get("why") == "named"]
    return named if len({version for _, version in named}) == 1 else []


def _confirmed(symptom: Json, downgraded: list[list[str]]) -> list[Json]:
    """Return the only downgraded update, if the symptom ended after that. The packages of a source have one version."""
    if symptom.get("state") != "ended" or symptom["signal"] in SILENT or len({one[1] for one in downgraded}) > 1:
        return []
    removed = [one for one in symptom.get("suspects", ()) if not one.get("is_installed", True)]
    return [one for one in removed if [one["name"], one.get("version")] in downgraded]
