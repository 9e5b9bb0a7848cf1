"""Help, messages, pages, the collection and the manual have one word for each thing: hold, updates, order, check.

The former words remain as names that programs use, in paths, keys and aliases. Those are written as code, and pass.
"""

import ast
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from nanny_ops.cli.operator.main import ALIASES, EVERYDAY, GROUPS
from tests.support.tree import PACKAGE, ROOT
from tools import command_reference

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
FORMER = re.compile(
    r"(?<![\w/.'\"$-])(exceptions?|upkeep|operations?|scans?|scanned|scanning|surveys?|surveyed)(?![\w/'\"-]|\.\w| ?=)",
    re.IGNORECASE,
)
FORMER_COMMANDS = re.compile(
    rf"nanny-ops ({'|'.join(ALIASES)})(?![\w-])|nanny\.ops\.(operation|package_exception)|--operation\b"
)
NO_PROSE = re.compile(
    r"```.*?```|`[^`\n]*`|\b[A-Z]{1,2}\([^)]*\)|<(code|pre)\b.*?</\1>"  # code in Markdown, Ansible's markup and HTML
    r"|Scan this|to operations in|^operation ended$",  # a QR code, the key of a policy, an event of the log
    re.DOTALL,
)
#: Sources whose texts are no messages to people, or are read by released programs.
FOR_PROGRAMS = (
    "cli/operator/support/command_group.py",  # the aliases
    "control/admin/store/team_content_store.py",  # keys in the details of an error
    "control/admin/team.py",
    "control/db/migrations/",
    "control/legacy/",  # what older agents are told
    "control/patching/store/hold_store.py",  # the name of a lock that all releases must share
    "diagnosis/",  # scans of tables and of storage pools
    "lab/pve/",
    "protocol/snapshot.py",  # the description by which stored snapshots are recognized
)
#: Pages that are written from messages, which are checked as such, or from texts for programs.
GENERATED = {"api", "commands", "diagnostic-commands", "lab-calls", "records", "rules", "settings"}
#: The lines of the manual that name the former words, in order to explain them.
GLOSSARY = re.compile(r"^## Former names\n.*?(?=^## |\Z)", re.MULTILINE | re.DOTALL)


def former_words(text: str) -> list[str]:
    """Return each former word or command of a text, with its neighbors."""
    found = [*FORMER_COMMANDS.finditer(text), *FORMER.finditer(NO_PROSE.sub(" ", text))]
    return [" ".join(match.string[max(0, match.start() - 30) : match.end() + 30].split()) for match in found]


def _help() -> Iterator[tuple[str, str]]:
    yield "--help", f"{EVERYDAY} {[(name, text) for group in GROUPS.values() for name, (_, text) in group.items()]}"
    yield "commands", command_reference.render()


def messages() -> Iterator[tuple[str, str]]:
    """Yield the texts of several words; docstrings are for developers, except those of errors, which are messages."""
    for path in sorted(PACKAGE.rglob("*.py")):
        if (name := str(path.relative_to(PACKAGE))).startswith(FOR_PROGRAMS):
            continue
        nodes = list(ast.walk(ast.parse(path.read_text())))
        is_error = name.startswith("errors/") and path.stem != "__init__"
        docstrings = set() if is_error else {node.value for node in nodes if isinstance(node, ast.Expr)}
        for node in nodes:
            if isinstance(node, ast.Constant) and " " in str(node.value) and node not in docstrings:
                yield f"{name}:{node.lineno}", str(node.value)


def pages() -> Iterator[tuple[str, str]]:
    def quoted(code: re.Match[str]) -> str:
        return " ".join(text for text in re.findall(r'"([^"]*)"', code[0]) if " " in text or text[:1].isupper())

    for path in sorted(PACKAGE.glob("control/*/templates/*")):
        yield (
            path.name,
            re.sub(r"{{.*?}}|{%.*?%}", quoted, re.sub(r"(?s){#.*?#}", "", path.read_text()), flags=re.DOTALL),
        )


def _descriptions(value: object) -> Iterator[str]:
    for key, item in value.items() if isinstance(value, dict) else ():
        if key in {"description", "short_description"} and not isinstance(item, dict):
            yield " ".join(map(str, item)) if isinstance(item, list) else str(item)
        yield from _descriptions(item)


def _collection() -> Iterator[tuple[str, str]]:
    for path in sorted(COLLECTION.glob("plugins/*/*.py")):
        yield "names", path.stem.replace("_", " ")
        for part, text in re.findall(r'(?ms)^(DOCUMENTATION|RETURN|EXAMPLES) = r?"""(.*?)"""', path.read_text()):
            yield path.name, text if part == "EXAMPLES" else "\n".join(_descriptions(yaml.safe_load(text)))
    for path in sorted(COLLECTION.glob("roles/*/meta/argument_specs.yml")):
        yield path.parts[-3], "\n".join(_descriptions(yaml.safe_load(path.read_text())))


def _manual() -> Iterator[tuple[str, str]]:
    manual = [*(ROOT / "docs").glob("*.md"), *(ROOT / "docs/reference").glob("*.md")]
    files: list[Path] = [ROOT / "README.md", COLLECTION / "README.md", *sorted(manual)]
    for path in files:
        if path.stem not in GENERATED:
            yield path.name, GLOSSARY.sub("", path.read_text())


@pytest.mark.parametrize("texts", [_help, messages, pages, _collection, _manual])
def test_user_facing_text_uses_no_retired_terms(texts: Callable[[], Iterator[tuple[str, str]]]) -> None:
    found = [f"{where}: {words}" for where, text in texts() for words in former_words(text)]
    assert not found, "\n".join(["write hold, updates, order or check:", *found])


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("Add an exception.", 1),
        ("Last scanned today; the survey found upkeep.", 3),
        ("Type `nanny-ops pending list`, or use nanny.ops.operation.", 2),
        ("The key `operations`, /api/upkeep, O(operation_id) and `nanny-ops updates`.", 0),
    ],
)
def test_retired_term_patterns_match_their_examples(text: str, count: int) -> None:
    assert len(former_words(text)) == count
