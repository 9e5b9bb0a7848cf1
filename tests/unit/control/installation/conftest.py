"""An installation that nobody looks after, with its watch and the command line of an admin."""

import asyncio
import re
import shlex
from datetime import datetime, timedelta
from functools import partial

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.accounts import token
from nanny_ops.cli.operator.agents import agent
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.notifications import notification
from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.cli.operator.support.name_lookup import Names
from nanny_ops.control.accounts import users
from nanny_ops.control.admin import dependency
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.events.fleet_events import OWN_PROBLEM, subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.installation import problems as installation_problems
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.installation.watch import InstallationWatch
from tests.support.operator_client import PASSWORD
from tests.unit.control.fleet.site import TEAM
from tests.unit.control.fleet.test_admission import BY_TOKEN, Cluster

ADMIN = "root@example.com"


class Forgotten(Cluster):
    def __init__(self, api: TestClient, now: datetime) -> None:
        super().__init__(api, now)
        settings, hashed = self.control.settings, users.hash_password(PASSWORD)
        settings = self.control.settings = settings.model_copy(update={"backup_dir": settings.data_dir / "backups"})
        self.admin = self.database.write_now(lambda tx: users.add(tx, ADMIN, "admin", hashed, now))
        for unused in ("a1", "a2"):  # the agents of the fixture ``fleet``
            self.database.write_now(partial(agent_store.change, agent_id=unused, status="revoked"))
        fault = partial(dependency.storage_problem, self.database, settings)
        self.watch = InstallationWatch(self.database, settings, self.control.clock, fault)
        self.later()

    def later(self, **span: float) -> list[str]:
        """Let time pass, and return the codes that the watch has announced."""
        self.now += timedelta(**span)
        access = self.control.sessions.keyring.access_token(self.admin.id, "user", self.now)
        self.api.headers["Authorization"] = f"Bearer {access}"
        asyncio.run(self.watch.tick())
        self.live()
        self.database.write_now(lambda tx: inventory_store.mark_unreported(tx, self.now))
        asyncio.run(self.watch.tick())
        return [name.partition("/")[2] for kind, name in self.fleet_events() if kind == OWN_PROBLEM]

    def fleet_events(self) -> list[tuple[str, str]]:
        found = self.database.read_now(lambda tx: event_store.after(tx, self._told, 1000, subject(*TEAM)))
        self._told = found[-1].seq if found else self._told
        return [(one.kind, one.payload["record"]["object"]) for one in found]

    def problems(self) -> dict[str, Problem]:
        found = self.database.read_now(lambda tx: installation_problems.find(tx, TEAM, self.control.settings, self.now))
        return {problem.code: problem for problem in found}

    def run(self, line: str, typed: str = "") -> str:
        result = CliRunner().invoke(app, shlex.split(line), input=f"{typed}\n", prog_name="nanny-ops")
        assert result.exit_code == 0, (result.output, result.exception)
        return result.stdout

    def follow(self, code: str, command: str, typed: str = "") -> str:
        """Run a command as ``status`` prints it, with names in place of ids."""
        printed = Names(order.connect)(self.problems()[code].detail)
        (line,) = re.findall(f"'nanny-ops ({command}[^']*)'", printed)
        return self.run(line, typed)


@pytest.fixture
def home(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Forgotten:
    monkeypatch.setattr(http_caller, "principal", BY_TOKEN)
    for module in (agent, notification, schedule, token):
        monkeypatch.setattr(module, "connect", order.connect)
    made = Forgotten(fleet, now)
    assert made.problems() == {}
    return made
