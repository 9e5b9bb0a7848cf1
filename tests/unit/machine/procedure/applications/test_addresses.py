"""Which containers are restarted after a recreation; tests/integration/applications/test_keeping.py has real ones."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.machine.procedure.applications import addresses
from nanny_ops.machine.procedure.applications.inspection import Endpoint, Member
from nanny_ops.machine.procedure.job_facts import ContainerState

USES = {"app": [], "db": [], "web": ["app"], "outer": ["web"]}
NO_TARGET: Any = None


class Engine:
    """Gives a container that starts the lowest free address, as Docker does."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **numbers: int) -> None:
        self.numbers, self.started, self.restarts = numbers, dict.fromkeys(numbers, 0), list[str]()
        self.crashing: list[str] = []
        monkeypatch.setattr(addresses, "_restart", lambda _target, names: self.restart(names))
        members = self.members()
        self.before = [
            ContainerState(
                name=item.name,
                is_up=True,
                started=item.started,
                addresses=addresses.of(item, members),
                uses=USES[item.name],
                owners=[],
                settings=None,
            )
            for item in members
        ]

    def start(self, name: str) -> None:
        taken = {number for other, number in self.numbers.items() if other != name}
        self.numbers[name], self.started[name] = min(set(range(2, 9)) - taken), max(self.started.values()) + 1

    def restart(self, names: Sequence[str]) -> None:
        self.restarts += names
        for name in (*names, *self.crashing):
            self.start(name)

    def members(self) -> list[Member]:
        return [
            replace(
                Member(id=name, name=name, state="running", started=f"2026-01-01T00:00:{self.started[name]:02}.5Z"),
                endpoints=[Endpoint(network="shop", addresses=[f"192.0.2.{number}", ""])],
            )
            for name, number in self.numbers.items()
        ]

    def refresh(self) -> list[str]:
        addresses.refresh(NO_TARGET, self.before, self.members)
        return self.restarts


@pytest.mark.parametrize(
    ("numbers", "restarts"),
    [
        ({"app": 2, "db": 3, "web": 5, "outer": 6}, []),
        ({"web": 2, "db": 3, "app": 6, "outer": 5}, ["web"]),
        ({"db": 3, "app": 4, "web": 5, "outer": 6}, ["web", "outer"]),
    ],
)
def test_only_the_users_of_an_address_that_has_changed_are_restarted(
    monkeypatch: pytest.MonkeyPatch, numbers: dict[str, int], restarts: list[str]
) -> None:
    engine = Engine(monkeypatch, **numbers)
    engine.start("app")
    assert engine.refresh() == restarts
    assert engine.refresh() == restarts  # the next supervisor finds nothing to do


def test_a_crash_loop_restarts_a_proxy_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = Engine(monkeypatch, web=2, app=4)
    engine.start("app")
    engine.crashing = ["app"]
    assert engine.refresh() == ["web"]
