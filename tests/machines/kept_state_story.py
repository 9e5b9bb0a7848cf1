"""What the storage machine runs: two rollbacks of a container whose client keeps writing, and the recovery.

It only records what happens; ``test_kept_state.py`` judges it.
"""

import itertools
import json
import sys
import threading
import time
import urllib.request
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any

from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.prune import Doomed
from tests.fakes.kept_state_node import Node
from tests.support.machines.real_volumes import ADDRESS, PLUGINS, RECORDS, VMID, RealPower, sh
from tests.support.machines.storage_machine import OUTPUT

BALLAST_MIB = 64


class Writer(threading.Thread):
    """A client that sends numbered records without a pause, and notes those that were acknowledged."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.acknowledged: list[int] = []
        self.stopping = threading.Event()

    def run(self) -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for number in itertools.count():
            if self.stopping.wait(0.01):
                return
            with (
                suppress(OSError, HTTPException),
                opener.open(f"http://{ADDRESS}/cgi-bin/store?{number}", timeout=1) as reply,
            ):
                if reply.read() == b"stored":
                    self.acknowledged.append(number)

    def await_more(self) -> None:
        wanted, until = len(self.acknowledged) + 20, time.monotonic() + 120
        while len(self.acknowledged) < wanted:
            if time.monotonic() > until:
                raise TimeoutError("The container acknowledges no records.")
            time.sleep(0.05)


def numbers(file: Path) -> list[int]:
    """Return the records of a file. A snapshot during an unacknowledged write leaves zeros in its place."""
    return [int(word) for word in file.read_text().replace("\0", " ").split()]


def recover(state: KeptState, content: str) -> dict[str, Any]:
    """Run the printed commands, and return the records that they make readable."""
    before = sh(f"{content}; cat /proc/mounts; ls /mnt")
    sh(state.open_command)
    records = {key: numbers(Path(state.folder, key, file)) for key, file in RECORDS.items()}
    inits = sh("grep -lzx /sbin/init /proc/[0-9]*/cmdline || true").split()
    namespaces = {Path(init).with_name("ns").joinpath("net").readlink() for init in inits if Path(init).exists()}
    sh(state.close_command)
    is_clean = sh(f"{content}; cat /proc/mounts; ls /mnt") == before
    return {"method": state.method, "records": records, "containers": len(namespaces), "is_clean": is_clean}


def main(kind: str) -> None:
    plugin = PLUGINS[kind]
    power, writer, node = RealPower(plugin), Writer(), Node(Path("/run/node"))
    power.install(BALLAST_MIB)
    node.pve.state.storages[plugin.storage.name] = plugin.storage
    guest = node.add(VMID, **{key: f"real:{volume}" for key, volume in plugin.volumes.items()})
    node.pve.state.power = power  # type: ignore[assignment]
    power.start(guest)
    writer.start()
    seen: dict[str, Any] = {"outcomes": [], "at_first": sh(plugin.content)}
    kept: list[tuple[str, KeptState]] = []
    for number in (1, 2):
        writer.await_more()
        node.take_snapshot(VMID, number)
        writer.await_more()
        if number == 1:
            seen["before_downgrade"] = list(writer.acknowledged)
            kept.append(("patch-1", node.keep_before_downgrade(VMID, number)))
            writer.await_more()
        result = node.roll_back(VMID, number)
        seen["outcomes"].append([result.outcome, result.reason])
        kept += [(f"rollback-{number}", state) for state in result.kept_states]
    writer.await_more()
    seen["recovered"] = [recover(state, plugin.content) for _, state in kept]
    writer.stopping.set()
    writer.join()
    root = power.container.rootfs
    seen["acknowledged"] = writer.acknowledged
    seen["in_guest"] = {"rootfs": numbers(root / RECORDS["rootfs"]), "mp0": numbers(root / "data" / RECORDS["mp0"])}
    seen["stream_bytes"] = sum(file.stat().st_size for file in Path("/").glob("rpool/data/nanny-kept/*/*"))
    snapshots = [Doomed(name=f"nanny-{number}", operation_id=f"patch-{number}") for number in (1, 2)]
    seen["early_removal"] = [one.outcome for one in node.prune(VMID, *snapshots[:1]).removals]
    if kept[-1][1].method == "stream":  # the other commands are those of Proxmox VE
        sh(kept.pop()[1].remove_command)
    doomed = [*snapshots, *(Doomed(name=state.name, operation_id=maker) for maker, state in kept)]
    seen["removal"] = node.prune(VMID, *doomed).outcome
    seen["at_last"] = sh(plugin.content)
    (OUTPUT / "seen.json").write_text(json.dumps(seen))


if __name__ == "__main__":
    main(sys.argv[1])
