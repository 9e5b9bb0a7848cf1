"""No hint, page or example leads to a patch without a snapshot and a health check."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.support.tree import ROOT

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
#: The option's own declaration and help; a node, which can have no snapshot; a sentence that says what it lacks;
#: a schedule that only scans, which gets the safeguards with the option.
EXEMPT = re.compile(
    r"--apply/|--apply / |node patch|--dry-run|--careful.*--apply|--apply` without `--careful"
    r"|schedule change NAME --apply"
)
#: These are about nodes only.
MAINTENANCE = re.compile(r"maintenance|reference/commands")
#: These only read what was typed, and answer a '--yes' beside the option.
PARSERS = ("nanny_ops/cli/operator/support/command_group.py", "nanny_ops/cli/operator/support/hints/option_hint.py")


def unsafe_lines(text: str) -> list[str]:
    lines = text.replace("\\\n", " ").splitlines()
    return [line.strip() for line in lines if "--apply" in line and not EXEMPT.search(line)]


@pytest.mark.parametrize(
    ("text", "count"),
    [("patch run --guest 1 \\\n --apply", 1), ("until you add --apply.", 1), ("node patch pve1 --apply", 0)],
)
def test_advice_to_apply_is_recognized(text: str, count: int) -> None:
    assert len(unsafe_lines(text)) == count


def test_no_page_or_hint_advises_apply_without_careful() -> None:
    folders = (ROOT / "docs", ROOT / "nanny_ops", ROOT / "playbooks", COLLECTION / "plugins")
    suffixes = {".md", ".py", ".html", ".toml", ".yml"}
    files = [ROOT / "README.md", *(path for folder in folders for path in folder.rglob("*") if path.suffix in suffixes)]
    names = [name for path in files if not MAINTENANCE.search(name := str(path.relative_to(ROOT)))]
    names = [name for name in names if name not in PARSERS]
    assert {name: lines for name in names if (lines := unsafe_lines((ROOT / name).read_text()))} == {}


def installing_examples() -> Iterator[tuple[str, dict[str, Any]]]:
    for module in ("order", "rollout", "schedule"):
        source = (COLLECTION / f"plugins/modules/{module}.py").read_text()
        for task in yaml.safe_load(source.partition('EXAMPLES = r"""')[2].partition('"""')[0]):
            options = task.get(f"nanny.ops.{module}", {})
            if options and not options.keys() & {"state", "kind", "maintenance"}:
                yield task["name"], options


def test_each_example_of_the_collection_that_patches_guests_keeps_the_safeguards() -> None:
    examples = list(installing_examples())
    assert len(examples) >= 4
    for name, options in examples:
        assert options.get("protect") != "none", name
        assert options.get("probes") != [], name
