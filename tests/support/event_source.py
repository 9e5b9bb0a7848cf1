"""The collection's source of events."""

import importlib.util
from types import ModuleType

from tests.support.tree import ROOT

SOURCE = ROOT / "ansible/collections/ansible_collections/nanny/ops/extensions/eda/plugins/event_source/events.py"


def load_source() -> ModuleType:
    """Return the source as ansible-rulebook loads it: from its file."""
    spec = importlib.util.spec_from_file_location("nanny_events", SOURCE)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
