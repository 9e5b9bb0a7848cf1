"""Run one program on this node, in a container through ``pct exec``, or in a VM through ``qm guest exec``."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nanny_ops.errors import ProgramMissing, VerbRefused
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import COMMAND_MARGIN, STANDARD_PATH, Host, Run
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.redaction import masked_end

MAX_OUTPUT = 16 * 1024 * 1024
#: Messages of pct and qm, with their outcome and our sentence.
_FAILURES = (
    (
        r"(?:No )?QEMU guest agent",
        Outcome.NO_GUEST_AGENT,
        "The QEMU guest agent of {} is disabled or does not respond.",
    ),
    (r"container '\d+' not running|VM \d+ (?:is )?not running", Outcome.TARGET_STOPPED, "The {} is not running."),
    (r"Configuration file '\S+' does not exist", Outcome.TARGET_UNKNOWN, "There is no {} on this node."),
    (r"please run as root", Outcome.NO_PROXMOX, "Only root can enter {}."),
)


@dataclass(frozen=True)
class ScopeExec:
    """The target of a scope; ``path`` is where programs of the node are searched first."""

    scope: Scope
    path: str
    run: Run = run

    @property
    def name(self) -> str:
        """Return the target's name for messages."""
        kind = "virtual machine" if self.scope.type == "vm" else self.scope.type
        return kind if self.scope.vmid is None else f"{kind} {self.scope.vmid}"

    @property
    def search_path(self) -> str:
        """Return where programs are searched in the target."""
        return Host(self.path).environment()["PATH"] if self.scope.type == "node" else STANDARD_PATH

    def execute(self, argv: Sequence[str], seconds: int) -> ProcessResult:
        """Run a program that ends by itself within ``seconds``.

        Raises VerbRefused, with an outcome, if the target cannot be entered.
        """
        vmid = str(self.scope.vmid)
        if self.scope.type == "vm":
            return _from_json(
                self._on_node(["qm", "guest", "exec", vmid, "--timeout", str(seconds), "--", *argv], seconds)
            )
        return self._on_node(argv if self.scope.type == "node" else ["pct", "exec", vmid, "--", *argv], seconds)

    def pid(self) -> int | None:
        """Return the node's process ID of a guest, or None if it has none. Raises VerbRefused."""
        result = self._on_node(
            ["qm" if self.scope.type == "vm" else "pct", "status", str(self.scope.vmid), "--verbose"], 10
        )
        match = re.search(rb"^pid: (\d+)$", result.stdout, re.MULTILINE)
        return int(match[1]) if match and int(match[1]) > 1 else None

    def _on_node(self, argv: Sequence[str], seconds: int) -> ProcessResult:
        environment = {"PATH": Host(self.path).environment()["PATH"], "LC_ALL": "C"}
        try:
            result = self.run(argv, timeout=seconds + COMMAND_MARGIN, env=environment, cwd="/", cap=MAX_OUTPUT, grace=1)
        except ProgramMissing as error:
            message = f"{argv[0]} is not installed: this is not a Proxmox VE node."
            raise VerbRefused(message, outcome=Outcome.NO_PROXMOX.value) from error
        for pattern, outcome, message in _FAILURES:
            if result.exit_code and re.search(pattern, error_text(result)):
                raise VerbRefused(message.format(self.name), outcome=outcome.value)
        return result


def error_text(result: ProcessResult) -> str:
    """Return the end of a program's standard error as one printable line."""
    return plain(" ".join(masked_end(result.stderr, 400).decode("utf-8", "replace").split()))


def _from_json(result: ProcessResult) -> ProcessResult:
    """Return the result of the program in the VM; qm prints it as JSON with one character per byte."""
    try:
        status = json.loads(result.stdout)
        stdout, stderr = (status.get(key, "").encode("latin-1", "replace") for key in ("out-data", "err-data"))
    except (ValueError, AttributeError):
        return replace(result, stdout=b"", exit_code=result.exit_code or None)
    return replace(
        result, exit_code=status.get("exitcode"), stdout=stdout, stderr=stderr, timed_out=not status.get("exited")
    )
