"""What a reader gets of an order: everything once, in the order in which it happened, from any position on."""

from dataclasses import asdict, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.activity.watch import PAST_END, Message, Noun, Reader
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import leases, lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.patching import result
from nanny_ops.control.patching.result import OutputSize
from nanny_ops.errors import NotFound
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, Step
from tests.unit.control import cluster_site
from tests.unit.control.orders.test_lifecycle import order

AGENT = HostAgent("a1", team_store.DEFAULT, "pve1")
OPERATOR = Person("user-2", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
VIEWER = Person("user-3", "v@example.com", "v", False, {team_store.DEFAULT: "viewer"})
PREFLIGHT, SCRIPT, PROBE = Step(name="preflight"), Step(name="script", outcome="failed"), Step(name="probe")


class Site:
    """An agent that carries out orders, and somebody who follows them."""

    def __init__(self, database: Database, directory: Path, now: datetime) -> None:
        self.database, self.outputs, self.now = database, Outputs(directory), now
        cluster_site.build(database, now)

    def place(self, name: str = "patch-1", **more: Any) -> StoredOrder:
        made = replace(order(self.now, name, AGENT), **more)
        return self.database.write_now(lambda tx: lifecycle.create(tx, made))

    def begin(self, name: str) -> None:
        ack = Ack(state="running", claim="c")
        self.database.write_now(lambda tx: leases.acknowledge(tx, AGENT, name, ack, self.now))

    def step(self, name: str, *steps: Step) -> None:
        self.database.write_now(lambda tx: result.report_steps(tx, AGENT, name, steps, self.now))

    def print(self, name: str, offset: int, text: bytes) -> None:
        self.outputs.append(name, "stdout", offset, text)
        size = self.outputs.stable_size(name, "stdout")
        self.database.write_now(lambda tx: result.report_output(tx, AGENT, name, "stdout", size, self.now))

    def deliver(self, name: str, stdout: bytes, **more: Any) -> None:
        told = ResultMetadata(operation_id=name, claim="c", **{"success": True, "exit_code": 0, **more})
        incoming = self.outputs.receive(name)
        incoming.write("stdout", stdout)
        incoming.write("stderr", b"")
        receipt, earlier = incoming.keep(b"m"), self.outputs.sizes(name)
        sizes = {key: OutputSize(size, earlier[key]) for key, size in self.outputs.sizes(name, receipt).items()}
        self.database.write_now(lambda tx: result.ingest(tx, AGENT, name, told, receipt, self.now, outputs=sizes))
        self.outputs.settle(name)

    def reader(self, name: str = "patch-1", noun: Noun = "patch", position: int = 0) -> Reader:
        return Reader(self.database, self.outputs, lambda: self.now, noun, name, position)


@pytest.fixture
def site(database: Database, tmp_path: Path, now: datetime) -> Site:
    return Site(database, tmp_path / "data", now)


async def read(reader: Reader, person: Person = OPERATOR) -> list[Message]:
    return [message async for message in reader.read(person)]


def words(messages: list[Message]) -> list[str]:
    """Return messages as short texts."""
    keys = ("number", "name", "status", "outcome", "reason", "offset", "text", "summary")
    records = [asdict(message.record) for message in messages]
    return [" ".join(str(one[key]) for key in keys if one.get(key) not in (None, "")) for one in records]


async def test_each_change_is_read_once(site: Site) -> None:
    placed, reader = site.place(), site.reader()
    assert [words(await read(reader)) for _ in range(2)] == [["pending"], []]
    site.database.write_now(lambda tx: lifecycle.change(tx, placed, reason="It waits."))
    assert words(await read(reader)) == ["pending It waits."]
    site.begin(placed.id)
    site.step(placed.id, replace(PREFLIGHT, outcome="running"))
    assert words(await read(reader)) == ["running", "1 preflight running"]
    for _ in range(2):
        site.step(placed.id, PREFLIGHT, replace(SCRIPT, outcome="running"))
    assert words(await read(reader)) == ["1 preflight ok", "2 script running"]
    site.print(placed.id, 0, b"one\ntw")
    assert words(await read(reader)) == ["0 one\n"]
    site.deliver(placed.id, b"one\ntwo", success=False, report=PatchReport(steps=[PREFLIGHT, SCRIPT, PROBE]))
    reason = "The script ended with exit code 0; its stderr may show why."
    last = await read(reader)
    assert words(last) == [
        "4 two", "2 script failed", "3 probe ok", f"failed script_failed {reason}", "{'script_failed': 1}",
    ]  # fmt: skip
    assert (last[-1].name, last[-1].position, reader.position) == ("end", PAST_END, PAST_END)


async def test_the_output_of_a_result_comes_before_the_end_of_its_script(site: Site) -> None:
    placed = site.place()
    site.begin(placed.id)
    site.deliver(placed.id, b"one\n", report=PatchReport(steps=[PREFLIGHT, replace(SCRIPT, outcome="ok")]))
    whole = await read(site.reader())
    assert words(whole) == [
        "pending", "running", "1 preflight ok", "2 script running", "0 one\n", "2 script ok", "completed nothing_to_do",
        "{'nothing_to_do': 1}",
    ]  # fmt: skip
    for place, message in enumerate(whole[:-1], 1):
        assert await read(site.reader(position=message.position)) == whole[place:]
    assert await read(site.reader("patch-1", "order")) == whole
    assert [message.name for message in await read(site.reader(), VIEWER)].count("output") == 0
    with pytest.raises(NotFound):
        await read(site.reader("patch-1", "reboot"))


async def test_late_result_is_appended_after_the_expiry_event(site: Site) -> None:
    placed = site.place()
    site.begin(placed.id)
    site.print(placed.id, 0, b"one\nGo on? [y/N] ")
    site.now += timedelta(hours=3)
    (expired,) = site.database.write_now(lambda tx: lifecycle.sweep(tx, site.now))
    reader = site.reader()
    before = words(await read(reader))
    assert before[1:4] == ["running", "0 one\n", "4 Go on? [y/N] "]
    assert before[4] == f"expired expired {expired.reason}"
    reader = site.reader(position=reader.position - 1) if reader.position < PAST_END else site.reader()
    site.deliver(placed.id, b"one\nGo on? [y/N] y\n")
    assert words(await read(reader)) == [*before[:-1], "17 y\n", "completed nothing_to_do", "{'nothing_to_do': 1}"]
