"""Retries, order and leases."""

import random
from datetime import timedelta

import pytest

from nanny_ops.control.notifications import event_text, retry
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed
from tests.support.ports import free_port
from tests.unit.control.notifications.conftest import ADMIN, Site


async def test_a_failed_message_is_retried_with_its_id_before_later_ones(site: Site) -> None:
    site.add()
    site.emit("quorum.lost")
    site.emit("node.offline")
    site.hook.status = 503
    assert [await site.deliver() for _ in range(3)] == [True, True, False], "the second is the probe"
    site.hook.status, site.now = 200, site.now + timedelta(seconds=retry.FIRST_RETRY)
    assert [await site.deliver() for _ in range(3)] == [True, True, False]
    assert [message["type"] for message in site.hook.accepted] == ["quorum.lost", "node.offline"]
    assert site.hook.posts[0].body == site.hook.posts[2].body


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
    assert site.database.write_now(lambda tx: retry.claim(tx, site.target_id, site.now))
    assert not await site.deliver()
    site.now += timedelta(seconds=retry.LEASE["webhook"])
    assert await site.deliver()


async def drain(site: Site, seconds: int, step: int = 30) -> None:
    for _ in range(0, seconds, step):
        while await site.deliver():
            pass
        site.now += timedelta(seconds=step)


@pytest.mark.parametrize("seed", range(4))
async def test_messages_that_always_fail_block_no_others(site: Site, seed: int) -> None:
    chance = random.Random(seed)
    site.add()
    site.hook.status_for = {"node/bad": chance.choice((403, 500))}
    names = [f"node/{kind}{number}" for number, kind in enumerate(["bad", *chance.choices(("bad", "ok"), k=4), "ok"])]
    for name in names:
        site.emit("node.offline", name)
        await drain(site, chance.choice((0, 60, 1800)), 300)
    await drain(site, 300, 60)
    assert [message["data"]["object"] for message in site.hook.accepted] == [name for name in names if "ok" in name]


@pytest.mark.parametrize(("status", "most"), [(500, 40), (429, 15)])
async def test_a_failing_server_gets_few_requests_and_then_the_messages_in_order(
    site: Site, status: int, most: int
) -> None:
    site.add()
    names = [f"node/{number}" for number in range(8)]
    for name in names:
        site.emit("node.offline", name)
    site.hook.status = status
    await drain(site, 3600)
    assert len(site.hook.posts) <= most
    site.hook.status = 200
    await drain(site, 1000, 100)
    assert [message["data"]["object"] for message in site.hook.accepted] == names


async def test_an_event_without_a_text_is_sent_by_its_name(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_text, "describe", lambda *_: {}["missing"])
    site.add()
    site.emit("node.offline", "node/pve1")
    assert await site.deliver()
    assert [message["title"] for message in site.hook.accepted] == ["node/pve1: node.offline"]


async def test_a_closed_port_and_https_on_an_http_port_are_told_apart(site: Site) -> None:
    for url, words in (
        (f"http://127.0.0.1:{free_port()}", "refused the connection"),
        (site.hook.url.replace("http", "https"), "use http://"),
    ):
        with pytest.raises(ServiceFailed, match=words) as caught:
            await outbound.post(url, b"", {})
        assert retry.Attempt.failed(caught.value, {}).fault == "server"
