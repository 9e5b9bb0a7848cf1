"""Conversations in a store, without an executor."""

from dataclasses import asdict
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.sessions import as_person
from nanny_ops.control.chat import turn
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.chat.store.run_store import Run
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import jobs
from nanny_ops.control.orders.store import job_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.assistant import Action
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.sqlite_store import NOW

SETTINGS = Settings(max_thread_messages=6)


def add_person(database: Database) -> Person:
    """Return a stored operator."""
    return database.write_now(lambda tx: as_person(tx, users.add(tx, "op@example.com", "operator", "none", NOW)))


def place(database: Database, person: Person = PERSON, now: datetime = NOW, **fields: Any) -> Run:
    """Ask a question."""
    question = turn.Question(**{"text": "How is the fleet?", **fields})
    return database.write_now(lambda tx: turn.place(tx, person, question, [], SETTINGS, now))


def claim(tx: Tx, run: Run, holder: str = "here") -> StoredOrder:
    """Start a run, or take it over."""
    order = jobs.claim(tx, next(item for item in job_store.list_open(tx, ["run"]) if item.id == run.id), holder, NOW)
    assert order is not None
    return order


def answer(database: Database, run: Run, *actions: Action, content: str = "Fine.") -> Run:
    """Complete a run."""

    def write(tx: Tx) -> Run:
        plan = [asdict(action) for action in actions]
        run_store.change(
            tx, run.id, answer={"content": content, "tools_used": [], "result": {}, "actions": plan, "memory": {}}
        )
        jobs.finish(tx, claim(tx, run), {}, NOW)
        return run_store.get(tx, run.id)

    return database.write_now(write)
