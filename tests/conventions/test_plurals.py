"""A noun after a number that may be 1 comes from ``protocol.plural``, or in a template from the filter ``plural``."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from tests.support.tree import PACKAGE

NOUNS = (
    "advisories|agents|backups|checks|clusters|cores|CVEs|days|entries|events|failures|fixes|guests|hosts|hours|"
    "keys|minutes|nights|nodes|orders|packages|patches|probes|reboots|rows|samples|services|signatures|snapshots|steps|"
    "storages|targets|times|updates|values|votes|vulnerabilities|warnings"
)
NOUN = rf"(?:(?:more|other|new|failed|open|pending|security|running) )?({NOUNS})\b(?!=)"
IN_CODE = re.compile(rf"\{{([^{{}}]*)\}} {NOUN}|\w\(e?s\)")
IN_TEMPLATE = re.compile(rf"(?:\}}\}}|%d|length ~ \") ?(?:</\w+>)? {NOUN}|\w\(e?s\)")
#: By file, the nouns whose number is never 1 there: it is a limit, exceeds one, or 1 has a sentence of its own.
SEVERAL = {
    "cli/operator/patching/hold.py": "orders",
    "cli/operator/support/name_lookup.py": "agents",
    "control/accounts/pages/token.py": "days",
    "control/assistant/reference.py": "rows",
    "control/assistant/reporting.py": "rows",
    "control/assistant/tools/capacity.py": "nodes storages",
    "control/chat/templates/chat_evidence.html": "rows",
    "control/fleet/patch_status.py": "days",
    "control/fleet/reach.py": "hosts",
    "control/fleet/snapshot_status.py": "hours",
    "control/http/request_body.py": "values",
    "control/investigations/planner.py": "steps",
    "control/orders/pages/order.py": "orders",
    "control/patching/preview.py": "packages",
    "control/snapshots/prune.py": "guests",
    "control/rollouts/review.py": "guests",
    "control/rollouts/plan.py": "targets",
    "control/windows/cron_rule.py": "days",
    "diagnosis/trace_subset.py": "probes",
    "helper/keyring.py": "keys",
    "machine/ebpf/table.py": "rows",
    "machine/proxmox/data_quality.py": "times",
    "protocol/logic/package_list.py": "packages",
}


def _texts(source: str) -> Iterator[tuple[int, str]]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.JoinedStr):
            parts = [
                re.sub("[{}]", "", str(part.value))
                if isinstance(part, ast.Constant)
                else "{%s}" % re.sub("[{}]", "", ast.unparse(part))[:80]  # noqa: UP031
                for part in node.values
            ]
            yield node.lineno, "".join(parts)


def fixed_plurals(source: str) -> list[tuple[int, str, str]]:
    """Return line, noun and text of each plural after a value that is no constant."""
    found = [(line, match) for line, text in _texts(source) for match in IN_CODE.finditer(text)]
    return [
        (line, match[2], match[0]) for line, match in found if not re.match(r"([a-z_]+\.)?[A-Z_]{3,}", match[1] or "")
    ]


def _name(path: Path) -> str:
    return str(path.relative_to(PACKAGE))


def test_no_message_has_a_fixed_plural() -> None:
    found = [
        f"{_name(path)}:{line}: {text}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if "lab/pve" not in str(path) and path.name != "pve8to9.py"  # they speak as Proxmox VE does
        for line, noun, text in fixed_plurals(path.read_text())
        if noun not in SEVERAL.get(_name(path), "").split()
    ]
    assert not found, "\n".join(["write counted(number, noun):", *found])


def test_no_page_has_a_fixed_plural() -> None:
    found = [
        f"{_name(path)}: {match[0]}"
        for path in sorted(PACKAGE.glob("control/*/templates/*"))
        for match in IN_TEMPLATE.finditer(path.read_text())
        if match[1] not in SEVERAL.get(_name(path), "").split()
    ]
    assert not found, "\n".join(["write number|plural(noun):", *found])


def test_plural_patterns_match_their_examples() -> None:
    wrong = ['f"{len(found)} guests"', 'f"{left} more updates wait"', 'f"{left} guest(s)"']
    assert all(map(fixed_plurals, wrong))
    assert not any(map(fixed_plurals, ['f"at most {MAX_TARGETS} targets"', "f\"{counted(left, 'guest')} left\""]))
    assert IN_TEMPLATE.search("<strong>{{ found|length }}</strong> guests")
    assert not IN_TEMPLATE.search('{{ found|length|plural("guest") }} left')
