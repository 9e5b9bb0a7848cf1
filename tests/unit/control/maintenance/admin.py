"""An admin who reads the mails and the status."""

from nanny_ops.cli.operator.notifications.notification import MAIL_RULES
from nanny_ops.control.activity import attention, overview
from nanny_ops.control.db.database import Tx
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.notification import NotificationRequest
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.documents.test_corpus import ADMIN

#: Mails are read in the outbox, and never sent.
URL = "mailto://127.0.0.1"


class Admin:
    def __init__(self, fleet: SimulatedFleet, kind: str = "apprise") -> None:
        request, endpoint = NotificationRequest(name="me", url=URL, rules=MAIL_RULES), Endpoint(kind, URL, URL)
        self.fleet = fleet
        self.key = fleet.database.write_now(
            lambda tx: notification_target.create(tx, ADMIN, request, endpoint, fleet.now)
        ).id

    def mails(self) -> list[str]:
        found = self.queued()
        assert found
        return found

    def queued(self) -> list[str]:
        def read(tx: Tx) -> list[str]:
            last = None
            while last != (last := notification_store.get(tx, self.key).last_seq):
                outbox.collect(tx, self.key, Settings(), self.fleet.now)
            return ["{title}\n{body}".format(**item.message) for item in notification_store.pending(tx, self.key, 100)]

        return self.fleet.database.write_now(read)

    def status(self) -> str:
        loaded = self.fleet.database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), self.fleet.now))
        items = attention.list_items(loaded, attention.GuestCounts([]))
        return "\n".join(f"{item.title}. {item.detail}" for item in items)
