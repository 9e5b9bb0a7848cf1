"""The texts that users read: the messages in the source, and the pages of the console."""

import ast
import re
from collections.abc import Iterator

from tests.support.tree import PACKAGE

#: Sources whose texts are no messages to people, or are read by released programs.
FOR_PROGRAMS = (
    "cli/operator/support/command_group.py",  # the aliases
    "control/admin/store/team_content_store.py",  # keys in the details of an error
    "control/admin/team.py",
    "control/db/migrations/",
    "control/legacy/",  # what NannyAgent is told
    "control/holds/store/hold_store.py",  # the name of a lock that all releases must share
    "diagnosis/",  # scans of tables and of storage pools
    "lab/pve/",
    "protocol/snapshot.py",  # the description by which stored snapshots are recognized
)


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
    """Yield the text of each template, without its code."""

    def quoted(code: re.Match[str]) -> str:
        return " ".join(text for text in re.findall(r'"([^"]*)"', code[0]) if " " in text or text[:1].isupper())

    for path in sorted(PACKAGE.glob("control/*/templates/*")):
        yield (
            path.name,
            re.sub(r"{{.*?}}|{%.*?%}", quoted, re.sub(r"(?s){#.*?#}", "", path.read_text()), flags=re.DOTALL),
        )
