"""No example of the collection switches the snapshot or the health check off."""

from collections.abc import Iterator
from typing import Any

import yaml

from tests.support.tree import ROOT

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"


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
