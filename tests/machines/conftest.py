"""Machines on which the agent is installed: one for each Debian, shared by all tests."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.lab import systemd_machine
from nanny_ops.lab.guests.demo_guest import prepared_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from release.source import version_of
from tests.integration.control.conftest import Server, make_server
from tests.machines.agent_node import CODE, GUEST_IMAGE, AgentNode
from tests.support.built import built_package
from tests.support.tiers import SUITES, suite_of
from tests.support.tree import ROOT


def need_machines() -> None:
    """Skip where no machine can boot; with CI=true that is a failure."""
    if missing := systemd_machine.missing():
        reason = " ".join(missing)
        pytest.skip(reason)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Do not repeat on the newer Debian what one Debian proves."""
    twice = [item for item in items if suite_of(item.nodeid) == SUITES[1] and item.get_closest_marker("one_debian")]
    if twice:
        config.hook.pytest_deselected(items=twice)
        items[:] = [item for item in items if item not in twice]


@pytest.fixture(scope="session", autouse=True)
def _no_abandoned_machines() -> None:
    """Remove what a run that was killed has left on this host."""
    if not systemd_machine.missing():
        systemd_machine.remove_abandoned()


@pytest.fixture(scope="session")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The package of what is being tested."""
    return built_package(tmp_path_factory, version_of())


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A control plane that serves."""
    server = make_server(tmp_path_factory.mktemp("plane") / "data")
    server.start()
    try:
        yield server
    finally:
        server.stop()


@pytest.fixture(scope="session", params=SUITES)
def node(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, package: Path
) -> Iterator[AgentNode]:
    """A machine with the agent, its units, and a helper whose socket listens."""
    need_machines()
    cache = cache_dir(dict(os.environ))
    home = tmp_path_factory.mktemp(request.param)
    binds = {prepared_image(cache): GUEST_IMAGE, ROOT / "nanny_ops": f"{CODE}/nanny_ops"}
    with SystemdMachine(machine_image(cache, request.param), home, binds=binds) as machine:
        made = AgentNode(machine, package, home)
        made.install()
        yield made
