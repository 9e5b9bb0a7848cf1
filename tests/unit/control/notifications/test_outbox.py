"""Retries, order and leases."""

from datetime import timedelta

from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import target as notification_target
from tests.unit.control.notifications.conftest import ADMIN, Site


async def test_a_failed_message_is_retried_with_its_id_before_later_ones(site: Site) -> None:
    site.add()
    site.emit("quorum.lost")
    site.emit("node.offline")
    site.hook.status = 503
    assert [await site.deliver(), await site.deliver()] == [True, False]
    site.hook.status, site.now = 200, site.now + timedelta(seconds=outbox.FIRST_RETRY)
    assert [await site.deliver() for _ in range(3)] == [True, True, False]
    assert [message["type"] for message in site.hook.accepted] == ["quorum.lost", "node.offline"]
    assert site.hook.posts[0].body == site.hook.posts[1].body


async def test_rejected_and_day_old_messages_fail_until_they_are_retried(site: Site) -> None:
    site.add()
    site.emit("quorum.lost")
    site.emit("node.offline")
    for status, hours, left in ((400, 0, 1), (500, 23, 1), (500, 2, 0)):
        site.hook.status, site.now = status, site.now + timedelta(hours=hours)
        await site.deliver()
        assert len(site.queued()) == left
    assert site.database.write_now(lambda tx: notification_target.retry(tx, ADMIN, "hook", site.now)).pending == 2


async def test_the_lease_of_a_dead_control_plane_lapses(site: Site) -> None:
    site.add()
    site.emit("quorum.lost")
    site.queued()
    assert site.database.write_now(lambda tx: outbox.claim(tx, site.target_id, site.now))
    assert not await site.deliver()
    site.now += timedelta(seconds=outbox.LEASE)
    assert await site.deliver()
