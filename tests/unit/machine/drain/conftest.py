"""A node of a lab; an indirect parameter is its release of Proxmox VE."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.unit.machine.drain.node import Node, open_node


@pytest.fixture
def node(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Node]:
    with open_node(tmp_path, getattr(request, "param", "8.4")) as opened:
        yield opened
