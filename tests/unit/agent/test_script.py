"""A script is fetched, compared with what was promised, and judged by the owner's policy."""

import asyncio
import hashlib
from pathlib import Path

import pytest

from nanny_ops.agent.order import Refused
from nanny_ops.agent.script import Script, Scripts
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.operation import Outcome
from tests.fakes.control_plane import SCRIPT, FakeControlPlane, make_context
from tests.fakes.machine_client import FakeMachineClient
from tests.fakes.policies import with_own_scripts


def fetch(tmp_path: Path, plane: FakeControlPlane, policy: Policy) -> Script:
    async def go() -> Script:
        context = make_context(plane, FakeMachineClient(tmp_path), policy=policy)
        try:
            scripts = Scripts(context.client, context.trust, context.policy)
            return await scripts.fetch("apt", "/api/patches/apt/script", mode="apply", target="host")
        finally:
            await context.client.close()

    return asyncio.run(go())


def test_fetch_returns_the_script_when_its_checksum_matches(tmp_path: Path) -> None:
    found = fetch(tmp_path, FakeControlPlane(), with_own_scripts())
    assert (found.content, found.sha256) == (SCRIPT, hashlib.sha256(SCRIPT).hexdigest())


def test_fetch_refuses_a_forbidden_mode_or_a_checksum_mismatch(tmp_path: Path) -> None:
    plane = FakeControlPlane()
    with pytest.raises(Refused) as caught:
        fetch(tmp_path, plane, with_own_scripts(modes=frozenset({"dry-run"})))
    assert caught.value.finding.outcome is Outcome.REFUSED
    plane.sha256 = "0" * 64
    with pytest.raises(Refused) as caught:
        fetch(tmp_path, plane, with_own_scripts())
    assert caught.value.finding.outcome is Outcome.CHECKSUM_MISMATCH
