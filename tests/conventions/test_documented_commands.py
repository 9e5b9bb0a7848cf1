"""Each command that the manual names, also in a sentence or a table, exists and has the options that are named."""

import re
from pathlib import Path

import pytest

from tests.support.tree import ROOT

#: The generated reference is compared with the programs by another test.
REFERENCE = ROOT / "docs/reference/commands.md"
PAGES = [ROOT / "README.md", ROOT / "SECURITY.md", *sorted(set((ROOT / "docs").rglob("*.md")) - {REFERENCE})]
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
TYPED = re.compile(r"`(nanny-(?:ops|agent) [^`]+)`|^(?:\$ |pct exec \d+ -- )(nanny-(?:ops|agent) .+)", re.MULTILINE)
BLOCK = re.compile(r"^```\w*\n(.*?)^```", re.MULTILINE | re.DOTALL)
#: Options of every command, which the reference names once.
COMMON = {"--help", "--help-all", "--json", "--wide", "--limit", "--team", "--ca-file", "--install-completion"}
#: The nouns whose verb may be left out.
VERBS = {"patch": "now", "node patch": "run", "updates": "list"}
COMMANDS = {
    part.partition("\n")[0]: set(OPTION.findall(part.partition("\n## ")[0]))
    for part in REFERENCE.read_text().split("\n### ")[1:]
}


def mistake(line: str) -> str:
    """Return what is wrong with a command line; empty if nothing is."""
    line = re.sub(r" '[^']*'| (#|\||>) .*|(?<=^nanny-ops) --(team|ca-file) \S+", "", " ".join(line.split()))
    program, *words = line.split()
    given = set(OPTION.findall(line)) - COMMON
    for count in range(len(words), 0, -1):
        noun = " ".join(words[:count])
        for name in (f"{program} {noun}", f"{program} {noun} {VERBS.get(noun)}"):
            if name in COMMANDS:
                return ", ".join(sorted(given - COMMANDS[name]))
    named = " ".join([program, *(word for word in words if word[0].isalpha())])
    is_noun = any(name.startswith(f"{named} ") for name in COMMANDS)
    return "" if is_noun and not given else "no such command"


def typed(text: str) -> list[str]:
    """Return the command lines of a page; in a block, a line with a version is what the installer prints."""
    blocks = "".join(BLOCK.findall(text)).replace("\\\n", " ")
    bare = re.findall(r"(?m)^nanny-(?:ops|agent) [a-z].*", blocks)
    lines = [*bare, *(first or second for first, second in TYPED.findall(BLOCK.sub("", text) + blocks))]
    return [line for line in lines if not line.endswith(" v1")]  # the first line of a signed message


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_the_commands_of_a_page_exist_with_their_options(page: Path) -> None:
    assert {line: wrong for line in typed(page.read_text()) if (wrong := mistake(line))} == {}


def test_unknown_commands_and_options_are_found() -> None:
    text = "Type `nanny-ops hold drop x`.\n```sh\nnanny-ops patch 101 --yes --fast  # --no\n```\n`nanny-ops schedule`"
    assert list(map(mistake, typed(text))) == ["--fast", "no such command", ""]
