"""A fleet in which ``shop`` has just had a patch that ``blog`` and ``wiki`` lack. The agents' results are synthetic."""

from datetime import datetime, timedelta
from functools import partial
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.observation import checks, news
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.notification import NotificationRequest
from nanny_ops.protocol.regression import Regression
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import TroubledFleet
from tests.unit.control.documents.test_corpus import ADMIN

SHOP = TargetId("c", "lxc:100")


class ObservedFleet(TroubledFleet):
    """Each guest has the security fix ``libssl`` and the ordinary update ``tool``."""

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now, "shop", "blog", "wiki")
        self.newest["tool"] = 1
        for guest in self.guests.values():
            guest.has["tool"] = 1
        self.publish("libssl", "tool")
        # These are the rules that earlier releases have stored for a mail target too.
        request = NotificationRequest(name="me", url="mailto://me@example.test", rules=["digest", "failures"])
        endpoint = Endpoint("apprise", "mail", request.url)
        self._mailbox = database.write_now(lambda tx: notification_target.create(tx, ADMIN, request, endpoint, now)).id

    def wait(self, hours: float) -> int:
        """Let time pass, then run the periodic tasks once; return the number of jobs that this has begun."""
        before = len(self.jobs)
        self.now += timedelta(hours=hours)
        self.run(0)
        for due in self.database.read_now(partial(checks.find_due_regression_checks, now=self.now)):
            self.database.write_now(partial(checks.place_regression_check, due=due, now=self.now))
        self.run(30)
        for team_id in self.database.read_now(partial(news.find_teams_with_new_failures, now=self.now)):
            self.database.write_now(partial(news.announce_failures, team_id=team_id, now=self.now))
        return len(self.jobs) - before

    def sees(self, name: str, *symptoms: Regression) -> None:
        """Make a dry run by hand that finds these."""
        self.finds(name, *symptoms)
        self.order(name, ["dry-run"])

    def mails(self) -> list[dict[str, Any]]:
        self.database.write_now(lambda tx: outbox.collect(tx, self._mailbox, Settings(), self.now))
        return [
            one.message for one in self.database.read_now(lambda tx: notification_store.pending(tx, self._mailbox, 99))
        ]

    @property
    def shop(self) -> target_details.TargetDetails:
        return self.database.read_now(lambda tx: target_details.at(tx, TEAM, SHOP))


@pytest.fixture
def sim(database: Database, now: datetime) -> ObservedFleet:
    made = ObservedFleet(database, now)
    made.order("shop", ["apply"])
    return made
