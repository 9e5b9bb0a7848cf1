"""Help, advice and the task pages teach one way to patch, to look first, and to name a guest and the control plane."""

import re
from collections.abc import Callable, Iterator

import pytest

from tests.support import cli_commands
from tests.support.tree import PACKAGE, ROOT
from tests.support.typed_command import typed
from tests.support.user_texts import messages, pages

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
COMMANDS = "patch run|patch watch|rollout start|rollout plan|task run patch|reboot run"
SECOND_WAYS = re.compile(
    rf"(?:nanny-ops |['`])(?:{COMMANDS})\b|^(?:{COMMANDS}) --"
    r"|--(?:vmid|lxc|exclude-vmid|exclude-name)\b|schedule (?:add|change) [^'`\n]*--name\b"
    r"|playbook run [^'`\n]*--check"
    r"|NANNY_OPS_(?:URL|TOKEN|CA_FILE)|NANNYAPI_URL"
)
#: Sources that answer somebody who has typed a second way, or whose options belong to other programs.
EXEMPT = (
    "cli/operator/support/hints/vocabulary.py",
    "diagnosis/",
    "installer/",
    "machine/procedure/kept_state/recovery.py",
)


def _help() -> Iterator[tuple[str, str]]:
    for path, command in cli_commands.every().items():
        yield path, typed(f"{path} --help").stdout
        if any(getattr(param, "rich_help_panel", None) for param in command.params):
            yield path, typed(f"{path} --help-all").stdout


def _advice() -> Iterator[tuple[str, str]]:
    yield from messages()
    yield from pages()
    for path in sorted(PACKAGE.glob("control/**/*.toml")):
        yield path.name, path.read_text()


def _task_pages() -> Iterator[tuple[str, str]]:
    for path in (ROOT / "README.md", COLLECTION / "README.md", *sorted(ROOT.glob("docs/*.md"))):
        if path.name != "settings.md":  # a generated reference
            yield path.name, path.read_text()


@pytest.mark.parametrize("texts", [_help, _advice, _task_pages])
def test_no_second_way_is_taught(texts: Callable[[], Iterator[tuple[str, str]]]) -> None:
    checked = [(where, text) for where, text in texts() if not where.startswith(EXEMPT)]
    found = [f"{where}: {way}" for where, text in checked for way in SECOND_WAYS.findall(text)]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("Type 'nanny-ops task run patch --vmid 101'.", 2),
        ("`schedule add web sat 02:00 --name web1`, with NANNY_OPS_URL", 2),
        ("The last patch run; `nanny-ops token add --name ci`; `nanny-ops patch 101 --dry-run`.", 0),
    ],
)
def test_second_ways_are_recognized(text: str, count: int) -> None:
    assert len(SECOND_WAYS.findall(text)) == count
