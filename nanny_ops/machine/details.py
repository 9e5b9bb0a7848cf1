"""List backups and ZFS snapshots, and ask guest agents as root, for a daemon whose token may only audit.

As a program, it reads a ReadDetails as JSON from standard input and writes the reply frame to standard output; its
argument is the state directory, which has the token for jobs.
"""

import os
import sys
import threading
import time
from functools import partial
from pathlib import Path

import msgspec

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.interface.frame import write_reply
from nanny_ops.machine.interface.verbs import Detail, DetailQuery, Details, ReadDetails
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox import delegation
from nanny_ops.machine.proxmox.permissions import Permissions
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.section_cache import read_section
from nanny_ops.machine.proxmox.sections import Get
from nanny_ops.machine.proxmox.transport import gather


class DetailReader:
    """Reads with the token for jobs, and with ``pvesh`` where that token is missing or lacks the privilege."""

    def __init__(self, with_token: Get | None, with_pvesh: Get) -> None:
        """Store both ways to send a GET request, and read the token's privileges."""
        self._with_token, self._with_pvesh = with_token, with_pvesh
        self._permissions, self._release = Permissions({}), ""
        # Each pvesh takes over 100 MiB.
        self._one_pvesh = threading.Lock()
        self._begun: set[int] = set()
        if with_token is not None:
            try:
                self._release = with_token("version")["version"]
                self._permissions = Permissions(with_token("access/permissions") or {})
            except ProxmoxError:
                self._with_token = None

    def read(self, request: ReadDetails, until: float) -> Details:
        """Return an answer for each query that has begun by ``until``, a monotonic time."""
        queries = request.queries
        answers = gather({index: partial(self._read, index, query) for index, query in enumerate(queries)}, until)
        return Details(
            items=[self._to_detail(queries[index], answer) for index, answer in answers.items() if index in self._begun]
        )

    def _token_for(self, query: DetailQuery) -> Get | None:
        section, subject = delegation.to_turn(query)
        is_missing = section.missing_privilege(subject, self._permissions, self._release)[0]
        return None if is_missing else self._with_token

    def _read(self, index: int, query: DetailQuery) -> object:
        section, subject = delegation.to_turn(query)
        if get := self._token_for(query):
            self._begun.add(index)
            return read_section(section, get, subject)
        with self._one_pvesh:
            self._begun.add(index)
            return read_section(section, self._with_pvesh, subject)

    def _to_detail(self, query: DetailQuery, answer: object) -> Detail:
        return Detail(
            node=query.node,
            vmid=query.vmid,
            zfs=query.zfs,
            fields=answer if isinstance(answer, dict) else None,
            error=answer.message if isinstance(answer, ProxmoxError) else "",
            costly=self._token_for(query) is None,
        )


def main() -> None:
    """Answer the request on standard input."""
    request = msgspec.json.decode(sys.stdin.buffer.read(), type=ReadDetails)
    until = time.monotonic() + request.seconds
    try:
        stored = access.read(Path(sys.argv[1]) / FOLDER)
        reader = DetailReader(access.connect(stored.access).get if stored else None, Pvesh().get)
        reply = write_reply(reader.read(request, until))
    except MachineError as error:
        reply = write_reply(error)
    sys.stdout.buffer.write(reply)
    sys.stdout.buffer.flush()
    os._exit(0)  # an ordinary exit would wait for the threads of requests that hang


if __name__ == "__main__":
    main()
