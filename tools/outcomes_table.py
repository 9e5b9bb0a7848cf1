"""Write docs/outcomes.md from the texts beside each outcome.

``./run docs`` writes it, ``./run lint`` checks with ``--check`` that it is as it would be written.
"""

import sys

from nanny_ops.protocol.operation import GOOD, Outcome
from tools import ROOT, generated_page

FILE = ROOT / "docs" / "outcomes.md"

HEAD = """# Outcomes

Each ended order has an outcome and a `reason`, which names the cause; `nanny-ops patch show ORDER` prints both.
{good} are successes. No order is repeated automatically.

| outcome | meaning | what to do |
|---|---|---|
"""
TAIL = """
Others have tables of their own: [exit codes of patch scripts](patch-scripts.md#exit-codes),
[runs of playbooks](playbook-reference.md#outcomes-of-runs).
"""


def render() -> str:
    """Return the whole page."""
    good = " and ".join(f"`{one}`" for one in Outcome if one in GOOD)
    rows = [f"| `{one}` | {one.meaning} | {one.remedy} |\n" for one in Outcome]
    return HEAD.format(good=good) + "".join(rows) + TAIL


def main(arguments: list[str]) -> int:
    """Write the page, or with ``--check`` compare it; return the exit code."""
    return generated_page.main({FILE: render}, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
