"""Every leaf can be built from the context alone."""

import asyncio
from pathlib import Path

from nanny_ops.agent.collectors import COLLECTORS
from nanny_ops.agent.operations import OPERATIONS
from nanny_ops.agent.settings import SETTINGS
from tests.fakes.control_plane import FakeControlPlane, make_context
from tests.fakes.machine_client import FakeMachineClient


def test_operations_and_collectors_are_built_from_the_context_alone(tmp_path: Path) -> None:
    async def go() -> None:
        context = make_context(FakeControlPlane(), FakeMachineClient(tmp_path))
        assert {one(context).kind for one in OPERATIONS} == {
            "drain",
            "patch",
            "investigation",
            "prune",
            "readiness",
            "reboot",
            "restart",
            "rollback",
            "unpin",
            "update",
        }
        assert {one(context).name for one in COLLECTORS} == {"metrics", "proxmox"}
        await context.client.close()

    asyncio.run(go())


def test_every_interval_is_a_setting() -> None:
    assert {one.interval for one in COLLECTORS} <= {row.name for row in SETTINGS}
