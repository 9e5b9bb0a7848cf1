"""No decision searches one of the product's own sentences, so that each sentence can be reworded.

The test finds fixed words that are searched in a value whose name says that it is a sentence, and fixed phrases that
are searched in any value. It allows a comparison of two whole texts, which a rewording changes alike. It does not read
``machine``, ``diagnosis`` and ``installer``, whose job is to parse the output of other programs.
"""

import ast
import re
from collections.abc import Iterator

import pytest

from tests.support.tree import PACKAGE, ROOT

PACKAGES = ("agent", "cli", "client", "control", "helper", "protocol")
#: Migrations read earlier formats, and the assistant reads the words of its user.
SKIPPED = re.compile(r"/migrations/|/assistant/(?!tools/)")
SENTENCE = re.compile(
    r"\b(reason|message|warning|summary|remedy|advice|refusal|obstacle|root_cause|headline|symptom)(\.lower\(\))?$"
)
PHRASE = re.compile(r"[a-z]{2} [a-z]{2}|^ [a-z]{2,} $|^[A-Za-z]{2,} $")
SEARCHES = {"startswith", "endswith", "partition", "rpartition", "find", "index"}
#: The files that search a text, and whose text that is.
ALLOWED = {
    "control/fleet/shared_services.py": "the status line of Proxmox VE's HA manager",
    "control/http/problem.py": "the error of pydantic's JSON parser, which has one code for all causes",
    "control/legacy/investigation.py": "NannyAgent's error",
    "plugins/plugin_utils/verdict.py": "the kernel's error",
    "control/applications/question.py": "a stored key, which is not shown",
    "cli/operator/fleet/finding.py": "a storage's name, as the admin may type it",
    "control/activity/attention.py": "a storage's name",
    # These are the product's own words, so a rewording must keep what they search.
    "control/fleet/agent_problem.py": "agents report no code for a refused token",
    "protocol/logic/opinion.py": "stored diagnoses of earlier releases have only the text",
    "protocol/logic/timeline.py": "stored diagnoses repeat their leads in the released text fields",
    "cli/operator/support/option_name.py": "errors name the fields of the API, which become options",
}


def _fixed(node: ast.expr, constants: dict[str, ast.expr]) -> list[str]:
    """Return the fixed texts of an expression; a constant of another module counts as a word."""
    match node:
        case ast.Constant(value=str(text)):
            return [text]
        case ast.Tuple(elts=parts) | ast.JoinedStr(values=parts):
            return [text for part in parts for text in _fixed(part, constants)]
        case ast.Name(id=name) if name in constants:
            return _fixed(constants[name], {})
        case ast.Name(id=name) | ast.Attribute(attr=name) if name.isupper():
            return [name]
    return []


def searches(source: str) -> Iterator[int]:
    """Yield the lines that search fixed words in a sentence."""
    tree = ast.parse(source)
    assigned = (node for node in tree.body if isinstance(node, ast.Assign))
    constants = {ast.unparse(node.targets[0]): node.value for node in assigned}
    for node in ast.walk(tree):
        match node:
            case ast.Compare(left=wanted, ops=[ast.In() | ast.NotIn()], comparators=[text]):
                pass
            case ast.Call(func=ast.Attribute(value=text, attr=method), args=[wanted, *_]) if method in SEARCHES:
                pass
            case ast.Call(func=ast.Attribute(attr="search" | "match" | "fullmatch"), args=[*_, text]):
                wanted = ast.Constant("pattern")
            case _:
                continue
        words = [one for one in _fixed(wanted, constants) if re.search("[A-Za-z]{2}", one)]
        if any(map(PHRASE.search, words)) or (words and SENTENCE.search(ast.unparse(text))):
            yield node.lineno


def test_only_the_listed_files_search_a_sentence() -> None:
    files = [path for name in PACKAGES for path in (PACKAGE / name).rglob("*.py")]
    files += (ROOT / "ansible").glob("**/nanny/ops/plugins/**/*.py")
    found = {
        str(path.relative_to(ROOT)).rpartition("ops/")[2]: lines
        for path in files
        if not SKIPPED.search(str(path)) and (lines := list(searches(path.read_text())))
    }
    assert {name: lines for name, lines in found.items() if name not in ALLOWED} == {}, "decide by a field or a code"
    assert sorted(set(ALLOWED) - set(found)) == [], "remove these from ALLOWED"


def test_no_template_decides_by_the_beginning_of_a_sentence() -> None:
    pattern = re.compile(r"\b(line|reason|message|warning|text|note)\.(starts|ends)with\(")
    assert [path.name for path in PACKAGE.rglob("*.html") if pattern.search(path.read_text())] == []


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ('"start_stopped" in left.reason', True),
        ('"token" not in reason.lower()', True),
        ("texts.ALLOW in one.warning", True),
        ('WORDS = "received data"\nWORDS in one', True),
        ('one.startswith("use ")', True),
        ('re.match("rings", error.message)', True),
        ('key.startswith("lxc:")', False),
        ("reason in self.reason", False),
        ('"used" in detail', False),
    ],
)
def test_the_search_is_recognized(source: str, is_found: bool) -> None:
    assert bool(list(searches(source))) is is_found
