"""What open WebSockets cost at rest, and how soon the events of a run reach all of them.

All sockets belong to one user, since only its owner sees a run. A delay is the time from an event's timestamp, which is
taken before its commit, to its arrival at the last socket. Client and server share the machine's cores.
"""

import argparse
import asyncio
import json
import os
import statistics
import sys
import time
from typing import cast

import httpx
import uvloop
from websockets.client import ClientProtocol
from websockets.frames import Frame
from websockets.uri import parse_uri

from benchmarks._figures import Figure, show
from benchmarks._plane import EMAIL, Plane, control_plane
from benchmarks._process import KIB, cpu_seconds, memory
from nanny_ops.cli.operator.server.serve import allow_open_files

PATIENCE = 60.0
QUESTION = json.dumps({"type": "start_agent", "payload": {"request": {"query": "Which guests need updates?"}}})


class Client(asyncio.Protocol):
    """One socket. It only notes when bytes arrive, and parses them after the measurement."""

    def __init__(self, url: str) -> None:
        """Prepare the handshake."""
        self._protocol = ClientProtocol(parse_uri(url))
        self._chunks: list[tuple[float, bytes]] = []

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the handshake."""
        self.transport = cast("asyncio.Transport", transport)
        self._protocol.send_request(self._protocol.connect())
        self.transport.writelines(self._protocol.data_to_send())

    def data_received(self, data: bytes) -> None:
        """Keep the bytes, and answer a ping."""
        self._chunks.append((time.time(), data))
        if b'{"type":"ping"' in data:
            self.send("pong")

    def send(self, text: str) -> None:
        """Send a message."""
        self._protocol.send_text(text.encode())
        self.transport.writelines(self._protocol.data_to_send())

    async def wait_for(self, kind: bytes) -> None:
        """Wait until a frame of a type has arrived."""
        for _ in range(int(PATIENCE * 100)):
            if kind in b"".join(data for _, data in self._chunks):
                return
            await asyncio.sleep(0.01)
        raise SystemExit(f"no {kind.decode()} within {PATIENCE:g} s")

    def take_delays(self) -> dict[int, float]:
        """Return the delay of each event since the last call, in milliseconds."""
        delays = {}
        for arrived, data in self._chunks:
            self._protocol.receive_data(data)
            frames = [json.loads(bytes(one.data)) for one in self._protocol.events_received() if isinstance(one, Frame)]
            delays |= {frame["seq"]: (arrived - frame["timestamp"]) * 1000 for frame in frames if "seq" in frame}
        self._chunks.clear()
        return delays


async def connect(url: str) -> Client:
    """Open one socket."""
    _, client = await asyncio.get_running_loop().create_connection(
        lambda: Client(url), "127.0.0.1", parse_uri(url).port
    )
    await client.wait_for(b"connection_established")
    client.take_delays()
    return client


async def run(clients: list[Client]) -> list[float]:
    """Start a run; return the longest delay of each of its events."""
    clients[0].send(QUESTION)
    for client in clients:
        await client.wait_for(b"agent_completed")
    await asyncio.sleep(0.2)
    seen = [client.take_delays() for client in clients]
    if any(list(delays) != list(seen[0]) for delays in seen):
        raise SystemExit("the sockets got different events")
    return [max(delays[seq] for delays in seen) for seq in seen[0]]


async def measure(plane: Plane, url: str, wanted: argparse.Namespace) -> list[Figure]:
    """Measure the rest, then the runs."""
    clients = [await connect(url)]
    await run(clients)  # loads the code
    before = memory(plane.pid).rss
    clients += [await connect(url) for _ in range(wanted.sockets - 1)]
    began = cpu_seconds(plane.pid)
    await asyncio.sleep(wanted.seconds)
    rested, grown = cpu_seconds(plane.pid), memory(plane.pid).rss - before
    runs = [await run(clients) for _ in range(wanted.runs)]
    spent, delays = cpu_seconds(plane.pid) - rested, sorted(delay for one in runs for delay in one)
    for client in clients:
        client.transport.close()
    return [
        Figure(f"memory of each of {len(clients)} sockets", grown / len(clients) / KIB, "KiB", 40),
        Figure("whole process at rest", (rested - began) / wanted.seconds * 100, "% of a core", 2),
        Figure("an event at all sockets, median", statistics.median(delays), "ms", 100),
        Figure("the same, 95th percentile", delays[int(len(delays) * 0.95)], "ms", 100),
        Figure("server CPU for each event", spent / len(delays) * 1000, "ms"),
        Figure("events of a run", len(runs[0]), ""),
    ]


def main() -> int:
    """Measure and print; return 1 when a figure misses its budget."""
    arguments = argparse.ArgumentParser(prog="./run bench sockets", description=(__doc__ or "").splitlines()[0])
    arguments.add_argument("--sockets", type=int, default=1000)
    arguments.add_argument("--seconds", type=int, default=60, help="time at rest; each socket gets a ping in 30 s")
    arguments.add_argument("--runs", type=int, default=10)
    arguments.add_argument("--json", action="store_true")
    wanted = arguments.parse_args()
    allow_open_files()
    os.environ["NANNY_MAX_WEBSOCKETS_PER_USER"] = str(wanted.sockets)
    with control_plane() as plane:
        login = httpx.post(
            f"{plane.url}/api/auth/login", json={"email": EMAIL, "password": plane.password}, timeout=PATIENCE
        )
        url = f"{plane.url.replace('http', 'ws')}/ws?token={login.json()['access_token']}"
        return show(uvloop.run(measure(plane, url, wanted)), wanted.json)


if __name__ == "__main__":
    sys.exit(main())
