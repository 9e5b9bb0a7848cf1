"""``pvesh`` on a node in memory: a runner of programs that answers as the API of :class:`GuestNode` does."""

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.run import ProcessResult
from tests.fakes.guest_node import NODE, GuestNode


@dataclass
class Programs:
    """Runs ``pvesh`` against a node, and notes any other program, which ends well."""

    node: GuestNode = field(default_factory=GuestNode)
    ran: list[list[str]] = field(default_factory=list)

    def __call__(self, argv: Sequence[str], **_how: Any) -> ProcessResult:
        self.ran.append(list(argv))
        if argv[0] != "pvesh":
            return ProcessResult(argv=tuple(argv), exit_code=0, stdout=b"", stderr=b"")
        verb, path, words = argv[1], argv[2].strip("/").replace("localhost", NODE), argv[3:]
        told = {name.removeprefix("--"): value for name, value in zip(words[::2], words[1::2], strict=True)}
        told.pop("output-format")
        call = {"get": self.node.get, "create": self.node.post, "delete": self.node.delete}[verb]
        try:
            answer = json.dumps(call(path, **told)).encode()
        except ProxmoxError as error:
            text = str(error.details.get("reason", error.message)).encode()
            return ProcessResult(argv=tuple(argv), exit_code=255, stdout=b"", stderr=text)
        return ProcessResult(argv=tuple(argv), exit_code=0, stdout=answer, stderr=b"")

    @property
    def orders(self) -> list[str]:
        """Return what the guest was told to do, by the last word of each path."""
        return [path.rpartition("/")[2] for method, path in self.node.calls if method == "POST"]
