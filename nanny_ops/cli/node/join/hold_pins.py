"""What every uninstaller runs when the agent has stopped: remove the pins of admins' holds, which nothing would end.

``nanny-agent leave`` calls :func:`remove`; the others run ``python -m nanny_ops.cli.node.join.hold_pins``.
The pin of a faulty version stays, because it lets the corrected version in.
"""

import os
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar

import msgspec

from nanny_ops.cli.node.join.step import ADMIN_PATH
from nanny_ops.cli.node.state_owner import as_owner
from nanny_ops.errors import MachineError
from nanny_ops.machine import remains
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.record import FOLDER, Record
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import COMMAND_MARGIN, MAX_ARGUMENTS_OF_VM, STANDARD_PATH, Host, Lxc
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pins import PIN_FILE, PIN_RECORD, is_exact
from nanny_ops.protocol.text.redaction import masked_end

#: Prints whether one of its arguments has the pin of a hold.
_PROBE = """if grep -qs '^# hold' "$@"; then echo held; else echo free; fi"""
NOT_REMOVED = "The pins of these holds could not be removed, so they still block all updates of their packages:"


class _Ended(msgspec.Struct, rename="kebab"):
    """The answer of ``qm guest exec``, which has no exit code if the program has not ended."""

    exitcode: int | None = None
    out_data: str = ""
    err_data: str = ""


@dataclass(frozen=True)
class _Vm:
    """A VM that is reached through ``qm``, because the node's API tokens may be deleted already."""

    max_arguments: ClassVar[int] = MAX_ARGUMENTS_OF_VM
    vmid: str
    environ: dict[str, str]

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        words = ["qm", "guest", "exec", self.vmid, "--timeout", f"{seconds:.0f}", "--", "env", f"PATH={STANDARD_PATH}"]
        done = run([*words, *argv], timeout=seconds + COMMAND_MARGIN, env=self.environ, cwd="/")
        try:
            ended = msgspec.json.decode(done.stdout, type=_Ended)
        except ValueError:
            return replace(done, exit_code=None)
        return replace(done, exit_code=ended.exitcode, stdout=ended.out_data.encode(), stderr=ended.err_data.encode())


def remove(node: str, pmxcfs: Path | None, state_dirs: Sequence[Path]) -> str:
    """Remove them from the host and its running guests; return the list of those that stay, or an empty text."""
    guests = remains.read_guests(pmxcfs / "nodes" / node, []) if pmxcfs else []
    targets = [remains.Target(), *(guest for guest in guests if guest.can_be_patched())]
    seen = remains.read_pins(state_dirs, [])
    holds = {name: [pin for pin in pins.split() if not is_exact(pin)] for name, pins in seen.items()}
    with ThreadPoolExecutor(remains.PARALLEL) as pool:
        problems = list(pool.map(lambda target: _release(target, is_held=bool(holds.get(target.name))), targets))
    lines = []
    for target, problem in zip(targets, problems, strict=True):
        if problem:
            place = f"Guest {target.name}" if target.program else "The host"
            lines.append(plain(f"  {place} ({' '.join(holds.get(target.name) or ['unknown packages'])}): {problem}"))
        elif holds.get(target.name):
            _note_seen(target, list(filter(is_exact, seen[target.name].split())), state_dirs)
    return "\n".join([NOT_REMOVED, *lines]) if lines else ""


def _release(target: remains.Target, *, is_held: bool) -> str:
    """Return why a target keeps the pins of holds. One that cannot be read counts only if ``is_held``."""
    inside = _commands(target)
    try:
        found = inside.command(["sh", "-c", _PROBE, "sh", PIN_FILE, PIN_RECORD], remains.DEADLINE)
        if found.exit_code != 0:
            said = masked_end(found.stderr.strip(), 200).decode(errors="replace")
            return (said or "It gave no answer.") if is_held else ""
        if is_held := found.stdout.split() != [b"free"]:
            pin_file.write(inside, pin_file.Content(holds=[], keeps_versions=True))
    except MachineError as error:
        return error.message if is_held else ""
    return ""


def _commands(target: remains.Target) -> Commands:
    # pct passes its environment into the container, so it gets no variable that could hold a secret.
    environ = {"PATH": f"{os.environ.get('PATH', os.defpath)}:{ADMIN_PATH}", "LC_ALL": "C", "HOME": "/root"}
    if target.program == "qm":
        return _Vm(target.name, environ)
    return Lxc(int(target.name), environ) if target.program else Host()


def _note_seen(target: remains.Target, pins: list[str], state_dirs: Sequence[Path]) -> None:
    """Correct the records from which the remaining pins are listed."""
    for folder in (state_dir / FOLDER for state_dir in state_dirs):
        with suppress(OSError), as_owner(folder.parent):
            if (folder / f"{target.name}.txt").exists():
                Record(folder, int(target.name) if target.program else None).note_seen(pins)


if __name__ == "__main__":
    if left := remove(*remains.this_machine()):
        print(left)
