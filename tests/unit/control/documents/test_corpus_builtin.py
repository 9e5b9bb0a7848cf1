"""Runbooks from the diagnosis rules, and incidents from investigations."""

from dataclasses import replace
from datetime import datetime
from functools import partial

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.documents import corpus, corpus_builtin
from nanny_ops.control.orders import jobs
from nanny_ops.control.orders.store import order_store, retention_store
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.cluster_site import TEAM

#: Model-labelled: a question, and the title of the runbook that answers it.
QUESTIONS = {
    "The disk is full, what can I delete?": "Disk full",
    "df shows no space but du finds nothing": "Deleted open file",
    "ran out of inodes": "Inodes exhausted",
    "Our cluster lost quorum": "No quorum",
    "corosync links keep flapping": "Corosync unstable",
    "VM is locked after a backup and nothing is running": "Stale lock",
    "Docker does not start in my container": "Nesting disabled",
    "apt update gives 401 without a subscription": "Enterprise repository",
    "dpkg was interrupted during an upgrade": "Dpkg interrupted",
    "too many open files": "Open files exhausted",
    "address already in use on port 80": "Port in use",
    "How do I replace a disk in a degraded ZFS pool?": "ZFS pool degraded",
    "LVM thin pool metadata is almost full": "Thin pool full",
    "TLS certificate has expired": "Certificate expired",
    "process killed because of the memory limit": "OOM kill at limit",
    "large packets get lost but ping works": "MTU black hole",
    "NFS mount hangs": "Mount hung",
    "PostgreSQL: too many connections": "Database connections exhausted",
    "old kernels fill /boot": "Boot full",
    "the time is wrong on one node": "Clock skew",
    "service keeps restarting": "Service restart loop",
    "GPU passthrough stopped working": "Passthrough broken",
}


async def found(database: Database, now: datetime, name: str, question: str, team_id: str = TEAM) -> list[str]:
    await corpus_builtin.refresh(database, [team_id], now)
    hits = await database.read(partial(corpus.search, teams=[team_id], question=question, name=name, limit=3))
    return [hit.title for hit in hits]


async def test_the_right_runbook_is_among_the_first_three(database: Database, now: datetime) -> None:
    missed = [text for text, title in QUESTIONS.items() if title not in await found(database, now, "runbooks", text)]
    assert len(missed) <= len(QUESTIONS) * 0.2, missed


async def test_an_incident_follows_its_investigation(database: Database, now: datetime) -> None:
    diagnosis = {"root_cause": "The spool is full.", "resolution_plan": "Prune it.", "confidence": "High"}
    for creator in ("schedule", "user-1"):
        order = jobs.build("investigation", TEAM, creator, {"issue": f"Asked\nby {creator}"}, now)
        order = replace(order, status="completed", result={"diagnosis": diagnosis})
        await database.write(partial(order_store.add, order=order))
    assert await found(database, now, "incidents", "spool") == ["Asked by user-1"]
    await database.write(lambda tx: team_store.add(tx, "team-b", "b", EPOCH))
    await database.write(lambda tx: order_store.change(tx, order.id, team_id="team-b"))
    assert await found(database, now, "incidents", "spool", "team-b") == ["Asked by user-1"]
    assert await found(database, now, "incidents", "spool") == []
    await database.write(lambda tx: retention_store.drop(tx, [order.id]))
    assert await found(database, now, "incidents", "spool", "team-b") == []
