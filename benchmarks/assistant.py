"""How often the assistant, without a language model, plans or answers something other than what was asked.

A line of ``_assistant/*.txt`` has a message, the calls that would be right, and optionally the names that the answer
must be about. ``-`` means that the assistant has no right answer or plan. Messages and labels are model-written.
"""

import argparse
import asyncio
import sys
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

from benchmarks._figures import Figure, show
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.run_state import Memory, RunState
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.assistant import Evidence
from tests.unit.control.assistant.site import Site
from tests.unit.control.sqlite_store import NOW

CHANGES = ("patch_targets", "scan_targets", "reboot_targets")
#: The share of messages, in percent, that may get an answer to another question.
BUDGET = 3


def messages(half: str) -> list[str]:
    """Return the lines of the half ``seen`` or ``unseen``."""
    return (Path(__file__).parent / "_assistant" / f"{half}.txt").read_text().splitlines()


async def judge(site: Site, line: str) -> str:
    """Ask in a new thread; return ``right``, ``declined``, ``wrong plan`` or ``wrong answer``."""
    message, label, *names = line.split(" | ")
    site.memory = Memory()
    state, readings = await site.ask(message), [reading.split() for reading in label.split(" or ")]
    if plan := [action.preview for action in state.pending_actions]:
        wanted = [_plan(site, *reading) for reading in readings if reading[0] in CHANGES]
        return "right" if plan in wanted else "wrong plan"
    if not _answers(state):
        return "right" if label == "-" else "declined"
    fits = any(_fits(item, *reading) for item in _answers(state) for reading in readings)
    return (
        "right" if fits and all(set(part.split()) == set(state.memory.subjects) for part in names) else "wrong answer"
    )


def _answers(state: RunState) -> list[Evidence]:
    """Return the results that claim to answer; a refusal and a search without a hit do not."""
    found = [item for item in state.evidence if item.result.status != "error"]
    return [item for item in found if item.result.rows or item.tool != "runbook_search"]


def _plan(site: Site, tool: str, *terms: str) -> list[str]:
    fields = registry.find(tool).arguments.model_fields
    arguments: dict[str, Any] = {
        key: value.split(",") if fields[key].default == [] else value.replace("_", " ")
        for key, value in (term.split("=") for term in terms)
    }
    return [action.preview for action in site.call(tool, **arguments).actions if action.requires_approval]


def _fits(evidence: Evidence, tool: str, *terms: str) -> bool:
    if tool == "start_investigation":
        return evidence.tool == tool and evidence.arguments["targets"] == [terms[0].removeprefix("targets=")]
    if evidence.tool != tool or not terms or tool in CHANGES:
        return evidence.tool == tool
    if terms[0].startswith("text~"):
        return terms[0].removeprefix("text~").lower() in evidence.result.summary[:300].lower()
    return evidence.arguments.get("metric", "cpu") in terms[0].removeprefix("metric=").split(",")


def _kind(line: str) -> str:
    label = line.split(" | ")[1]
    return "impossible" if label == "-" else "requests" if label.startswith(CHANGES) else "questions"


async def _measure(folder: Path, half: str) -> dict[str, str]:
    settings = Settings(data_dir=folder)
    database = open_database(settings)
    prepare(database)
    site = Site(database, NOW, settings).build()
    site.record_week()
    site.offer("server", "node", 0.64)
    database.start()
    try:
        return {line: await judge(site, line) for line in messages(half)}
    finally:
        database.close()


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run bench assistant", description=__doc__)
    parser.add_argument("--half", choices=("unseen", "seen"), default="unseen")
    parser.add_argument("--list", action="store_true", help="Name the misses; a half is seen from then on.")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        verdicts = asyncio.run(_measure(Path(folder), options.half))
    for line, verdict in verdicts.items():
        if options.list and verdict != "right":
            print(f"{verdict}: {line}", file=sys.stderr)
    counts = Counter(f"{_kind(line)}: {verdict}" for line, verdict in verdicts.items())
    total = Counter(verdicts.values())
    figures = [
        *(Figure(name, number, "messages") for name, number in sorted(counts.items())),
        Figure("wrong plans", total["wrong plan"], "messages", 0),
        Figure("wrong answers", 100 * total["wrong answer"] / len(verdicts), "% of all", BUDGET),
    ]
    return show(figures, options.json)


if __name__ == "__main__":
    sys.exit(main())
