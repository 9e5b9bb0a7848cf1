"""A process with simulated agents. Their link and report sender are the real ones, and their orders end at once.

It reads commands from stdin, and writes a line ``event time subject`` to stdout for what happens. The agents do not
remember orders: each offer asks to start under a new claim, so that only the control plane prevents a second run.
"""

import asyncio
import gc
import json
import logging
import random
import secrets
import ssl
import sys
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from ipaddress import IPv4Address
from itertools import count
from pathlib import Path
from typing import Any, cast

import msgspec
import uvloop

from benchmarks._light_client import LightClient, trusting
from benchmarks.ingest import MARK, body
from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.collectors.metrics import PATH, POLICY_INTERVAL
from nanny_ops.agent.collectors.proxmox import INVENTORY
from nanny_ops.agent.link import Link
from nanny_ops.agent.report_sender import PACE, ReportSender
from nanny_ops.agent.spool import Reading, Spool
from nanny_ops.errors import NannyError, RateLimited, Rejected, Unreachable
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.operation import Ack, AckAnswer
from nanny_ops.protocol.text.clock import now, stamp

#: The agent's default seconds between two readings, polls and inventories.
READING, POLL, INVENTORY_INTERVAL = 30, 120, 300
#: One agent in this many sends inventories, that many times as often: a first one costs more than the run may take.
INVENTORY_SHARE = 50
#: Guests of such an agent, and orders that each agent remembers: a daily check of its host for a month.
GUESTS, KNOWN_ORDERS = 10, 30
PACKAGES = [{"name": f"package{number}", "old_version": "1.0-1", "version": "1.0-2"} for number in range(4)]
_FIELDS = json.loads(body("@agent@"))
_POLICY = asdict(policy.report(policy.Policy(), ""))
PLAIN, WITH_POLICY = (json.dumps(_FIELDS | {"policy": reported}) for reported in (None, _POLICY))
_tasks: set[asyncio.Task[None]] = set()


def tell(event: str, subject: str) -> None:
    sys.stdout.write(f"{event} {time.monotonic()} {subject}\n")


def spawn(work: Coroutine[Any, Any, None]) -> None:
    task = asyncio.create_task(work)
    _tasks.add(task)
    task.add_done_callback(_ended)


def _ended(task: asyncio.Task[None]) -> None:
    _tasks.discard(task)
    if not task.cancelled() and (error := task.exception()):
        tell("failed", repr(error))


async def every(seconds: float, first: float, work: Callable[[], Awaitable[None]]) -> None:
    due = time.monotonic() + first
    while True:
        await asyncio.sleep(due - time.monotonic())
        await work()
        due = max(due + seconds, time.monotonic())


class MemorySpool:
    """Keeps readings as :class:`nanny_ops.agent.spool.Spool` does."""

    def __init__(self) -> None:
        self.readings: dict[int, Reading] = {}
        self._numbers = count(1)

    def keep(self, readings: list[Reading]) -> None:
        for reading in readings:
            number = next(self._numbers)
            self.readings[number] = replace(reading, seq=number)
            tell("spooled", reading.path)

    def oldest(self, limit: int, besides: Collection[str]) -> list[Reading]:
        return [] if besides else list(self.readings.values())[:limit]

    def acknowledged(self, seq: int) -> None:
        tell("unspooled", self.readings.pop(seq).path)


class Agent:
    """One agent with the default settings."""

    def __init__(self, number: int, agent_id: str, token: str, port: int, trust: ssl.SSLContext | None) -> None:
        self.number, self.id = number, agent_id
        self._client = LightClient(port, trust, token, str(IPv4Address("127.1.0.1") + number))
        client, self._spool = cast("ApiClient", self._client), MemorySpool()
        self._sender = ReportSender(client, cast("Spool", self._spool))
        self._link = Link(
            client,
            self._on_order,
            agent_id,
            sleep=asyncio.sleep,
            random=random.random,
            caught_up=self._on_caught_up,
            subscribed=self._on_link,
        )
        self._readings, self._is_in_doubt, self._is_draining = random.randrange(POLICY_INTERVAL), False, False
        self._is_known = False

    async def start(self, within: float) -> None:
        await asyncio.sleep(within * random.random())
        spawn(self._link.run())
        spawn(every(READING, READING * random.random(), lambda: self.send_reading(now())))
        spawn(every(POLL, POLL * random.random(), self._link.pull))

    async def send_reading(self, at: datetime) -> None:
        self._readings += 1
        text = WITH_POLICY if self._readings % POLICY_INTERVAL == 1 else PLAIN
        content = text.replace("@agent@", self.id).replace(MARK, stamp(at)).encode()
        await self._sender.send([Reading(path=PATH, body=content)])
        if self._spool.readings and not self._is_draining:
            self._is_draining = True
            spawn(every(PACE, PACE, self._sender.drain))

    async def send_old_reading(self, within: float) -> None:
        await asyncio.sleep(within * random.random())
        await self.send_reading(now() - timedelta(hours=1))

    async def send_inventories(self) -> None:
        interval = INVENTORY_INTERVAL / INVENTORY_SHARE
        await every(interval, interval * random.random(), self.send_inventory)

    async def send_inventory(self) -> None:
        node, vmids = f"pve{self.number}", list(range(100, 100 + GUESTS))
        guest = {"node": node, "status": "stopped"}
        usage = [{**guest, "vmid": vmid, "kind": "lxc", "cpu": random.random(), "mem": 2**28} for vmid in vmids]
        report = {"at": stamp(now()), "node": node, "guests": vmids, "usage": usage}
        report["node_usage"] = [{"node": node, "status": "online", "cpu": random.random()}]
        report["facts"] = [{"section": name, "state": "ok"} for name in ("cluster", "resources", "rights")]
        if not self._is_known:
            own = {"name": node, "node_id": 0, "online": 1, "local": 1, "pve_version": "8.4.1", "guests": vmids}
            report["nodes"] = [{**own, "ip": str(IPv4Address("198.18.0.1") + self.number)}]
            report["lxc"] = [{**guest, "name": f"ct{vmid}", "lxc_id": f"lxc/{vmid}", "vmid": vmid} for vmid in vmids]
        if await self._offer(INVENTORY, report):
            self._is_known = True
            tell("inventory", self.id)

    async def send_further_reading(self) -> None:
        await self._offer(PATH, msgspec.Raw(PLAIN.replace("@agent@", self.id).replace(MARK, stamp(now()))))

    async def _offer(self, path: str, report: object) -> bool:
        try:
            await self._client.request("POST", path, body=report, waits=False)
        except RateLimited:
            tell("put_off", path)
            return False
        tell("served", path)
        return True

    def _on_link(self, reason: str) -> None:
        tell("down" if reason else "up", self.id)
        if reason:
            self._readings, self._is_in_doubt = 0, True

    def _on_caught_up(self) -> None:
        if self._is_in_doubt:
            self._is_in_doubt = False
            spawn(self._ask_for_lost())

    async def _ask_for_lost(self) -> None:
        known = {known_order(self.number, day): stamp(now()) for day in range(KNOWN_ORDERS)}
        try:
            await self._client.request("POST", "/api/operations/lost", body={"orders": known})
        except Unreachable:  # the real agent asks again after its next poll
            self._is_in_doubt = True

    def _on_order(self, _topic: str, action: str, record: dict[str, Any]) -> None:
        if action == "create":
            tell("offered", record["id"])
            spawn(self._run(record["id"], secrets.token_hex(16)))

    async def _run(self, order_id: str, claim: str) -> None:
        answer = await self._acknowledge(order_id, Ack())
        if answer.proceed:
            answer = await self._acknowledge(order_id, Ack(state="running", claim=claim))
        if not answer.proceed:
            return
        tell("ran", order_id)
        result = {"operation_id": order_id, "success": True, "outcome": "ok", "package_list": PACKAGES}
        parts = {"metadata": json.dumps(result | {"lease": answer.lease, "claim": claim}), "stdout": "line\n" * 400}
        form = "".join(
            f'--part\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n' for name, text in parts.items()
        )
        await self._client.request(
            "POST",
            f"/api/patches/{order_id}/results",
            body=msgspec.Raw(f"{form}--part--\r\n"),
            headers={"Content-Type": "multipart/form-data; boundary=part"},
        )
        tell("ended", order_id)

    async def _acknowledge(self, order_id: str, ack: Ack) -> AckAnswer:
        while True:
            try:
                return (await self._client.request("POST", f"/api/operations/{order_id}/ack", body=ack)).read(AckAnswer)
            except NannyError as error:
                if isinstance(error, Rejected) and error.details["status"] != 423:
                    raise
                await asyncio.sleep(error.details.get("retry_after") or 5)


def known_order(number: int, day: int) -> str:
    """Return the id of an order that an agent ran before the benchmark."""
    return f"patch-{number:08x}-0000-4000-8000-{day:012x}"


def further_report(agents: list[Agent]) -> Coroutine[Any, Any, None]:
    """Return a reading or an inventory, in the proportion of a fleet. Nothing is done about its refusal."""
    if random.random() < READING / (READING + INVENTORY_INTERVAL):
        return random.choice(agents[::INVENTORY_SHARE]).send_inventory()
    return random.choice(agents).send_further_reading()


async def saturate(agents: list[Agent], seconds: float) -> None:
    """Send one further report after another."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        await further_report(agents)


async def flood(agents: list[Agent], seconds: float, rate: float) -> None:
    """Send further reports at a rate, however long the earlier ones take."""
    began = time.monotonic()
    for number in range(int(seconds * rate)):
        await asyncio.sleep(began + number / rate - time.monotonic())
        spawn(further_report(agents))


async def main(agents: list[Agent]) -> None:
    """Run until stdin ends."""
    commands = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    tell("ready", "crowd")
    while line := await commands.readline():
        command, seconds, amount = line.split()
        if command == b"flood":
            spawn(flood(agents, float(seconds), float(amount)))
        elif command == b"saturate":
            for _ in range(int(float(amount))):
                spawn(saturate(agents, float(seconds)))
        for agent in agents:
            if command == b"start":
                spawn(agent.start(float(seconds)))
            elif command == b"readings" and agent.number % 4 == 0:
                spawn(agent.send_old_reading(float(seconds)))
            elif command == b"inventories" and agent.number % INVENTORY_SHARE == 0:
                spawn(agent.send_inventories())


if __name__ == "__main__":
    logging.disable()
    gc.disable()  # real agents do not pause together, and these pauses would be counted as the control plane's
    _trust, _identities = trusting(sys.argv[2]), json.loads(Path(sys.argv[3]).read_text())
    uvloop.run(main([Agent(number, key, token, int(sys.argv[1]), _trust) for number, key, token in _identities]))
