"""Write docs/reference/rules.md from the shipped rules and the probes."""

import sys

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.probes import PROBES
from nanny_ops.diagnosis.rule import Rule, load_rules
from tests.diagnosis_faults.play import FAULTS
from tools import ROOT
from tools.generated_page import cell, main

FILE = ROOT / "docs/reference/rules.md"
HEAD = """# Rules and probes

Written by `./run docs`, for [diagnosis rules](investigations.md#add-a-rule).
Each probe is followed by its fields and its rules.
A rule marked *composed* is tested only on output written for the test; the others on a recording of the real fault.
"""


def _rule(rule: Rule) -> str:
    composed = all(fault.rule != rule.name for fault in FAULTS.values())
    marks = {
        "on request": rule.on_request,
        "tentative": rule.tentative,
        f"about {' or '.join(rule.about)}": bool(rule.about),
        "harmless": rule.harmless,
        "composed": composed,
    }
    notes = ", ".join(mark for mark, applies in marks.items() if applies)
    return f"- `{rule.name}`{notes and f' (*{notes}*)'}: {rule.title}\n"


def _probe(probe: Probe) -> str:
    kinds = [
        f"{kind.capitalize()}: {', '.join(f'`{name}`' for name in probe.fields if probe.fields[name] == kind)}."
        for kind in dict.fromkeys(probe.fields.values())
    ]
    rules = "".join(_rule(rule) for rule in load_rules() if rule.probe == probe.name)
    targets = f" Targets: {', '.join(probe.targets)}." if len(probe.targets) < 3 else ""
    return f"\n## {probe.name}\n\n{cell(probe.record.__doc__ or '')}{targets}\n\n{' '.join(kinds)}\n\n{rules}"


def render() -> str:
    return HEAD + "".join(_probe(PROBES[name]) for name in sorted(PROBES))


if __name__ == "__main__":
    sys.exit(main({FILE: render}, sys.argv[1:]))
