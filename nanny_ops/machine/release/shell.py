"""Run the shell scripts of this folder inside a target."""

from collections.abc import Sequence
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.target_query import MAX_RESULTS, Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.patch_scripts.assembled import compact
from nanny_ops.protocol.logic.package_list import plain

FOLDER = Path(__file__).parent
#: The lines that a script has printed, by their first field; fields are separated by tabs.
Rows = dict[str, list[str]]


def text_of(parts: Sequence[Path]) -> str:
    """Return the script that consists of some files."""
    return "\n".join(compact(part.read_text("ascii")) for part in parts)


def run_script(target: Target, parts: Sequence[Path], *arguments: str, seconds: int, sh: str = "sh") -> Rows:
    """Run the script that consists of some files; it ends by printing ``done``. Raises MachineError."""
    query = Query(argv=[sh, "-c", text_of(parts), "sh", *arguments], seconds=seconds, max_output=MAX_RESULTS)
    (result,) = run_queries(target, [query])
    rows: Rows = {}
    for line in result.output.split("\n"):
        name, _, value = line.partition("\t")
        rows.setdefault(name, []).append(value)
    if "done" in rows:
        return rows
    if result.timed_out:
        raise MachineError(f"It did not answer within {seconds} s.")
    if not result.complete:
        raise MachineError("Its answer is too long.")
    reason = result.output if result.code is None else " ".join(rows.get("failed", []))
    raise MachineError(plain(reason[:500]) or f"The script ended with exit code {result.code}.")


def first(rows: Rows, name: str) -> str:
    """Return the first value of a name; empty if there is none."""
    return rows.get(name, [""])[0]
