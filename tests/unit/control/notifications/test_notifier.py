"""The loops of several control planes on one database."""

import asyncio

from nanny_ops.control.db.database import Database
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.notifications.notifier import Notifier
from nanny_ops.control.settings import Settings
from tests.support.waiting import until_async
from tests.unit.control.notifications.conftest import Site


async def test_two_control_planes_send_each_event_once_and_in_order(site: Site) -> None:
    site.add()
    nodes = [f"node/{number}" for number in range(20)]
    for node in nodes:
        site.emit("node.offline", node)
    second = Database(site.database.url)
    second.start()
    notifiers = [Notifier(database, Bus(), lambda: site.now, Settings()) for database in (site.database, second)]
    for notifier in notifiers:
        notifier.start()
    await until_async(lambda: len(site.hook.posts) >= len(nodes))
    await asyncio.gather(*(notifier.stop() for notifier in notifiers))
    second.close()
    assert [message["data"]["object"] for message in site.hook.accepted] == nodes
