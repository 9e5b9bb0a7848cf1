"""Mail to two recipients, through the queue and Apprise's process to an SMTP server on loopback."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.installation.checks import destinations
from nanny_ops.control.notifications import message, outbox, sender, smtp
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.notifier import Notifier
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.logic.mail_account import MailAccount
from nanny_ops.protocol.notification import NotificationDelivery
from tests.fakes.receiver import Mailbox, serve_mail
from tests.support.waiting import until_async
from tests.unit.control.notifications.conftest import ADMIN, TEAM, Site

pytestmark = pytest.mark.process
GOOD, BAD = "ops@example.com", "gone@example.com"


@pytest.fixture
def mailbox(site: Site) -> Iterator[Mailbox]:
    with serve_mail() as served:
        site.add(MailAccount(recipients=f"{GOOD},{BAD}", server=f"127.0.0.1:{served.port}").to_url())
        site.change(type="apprise")
        yield served


async def later(site: Site, offline: str = "") -> bool:
    """Make the next attempt, after the longest pause."""
    site.now += timedelta(minutes=15)
    if offline:
        site.emit("node.offline", f"node/{offline}")
    return await site.deliver()


def nodes(mailbox: Mailbox, address: str) -> list[str]:
    return [name for subject in mailbox.subjects(address) for name in ("pve1", "pve2", "pve3") if name in subject]


def log(site: Site) -> list[NotificationDelivery]:
    found, _ = site.database.read_now(lambda tx: notification_store.page(tx, site.target_id, 10, 0))
    return [outbox.to_response(one) for one in reversed(found)]


def problems(site: Site) -> list[str]:
    return site.database.read_now(lambda tx: [one.title for one in destinations.find(tx, TEAM, site.now)])


async def test_a_refused_recipient_neither_repeats_nor_blocks_the_mails_of_the_other(
    site: Site, mailbox: Mailbox
) -> None:
    mailbox.refusals[BAD] = "550 5.1.1 User unknown"
    for offline in ("pve1", "", "pve2", ""):
        await later(site, offline)
    assert nodes(mailbox, GOOD) == ["pve1", "pve2"]
    assert all(f"{BAD} (status 550)" in text for text in mailbox.texts)
    assert [(one.status, one.accepted, one.refused) for one in log(site)] == [("failed", [GOOD], [BAD])] * 2
    assert problems(site) == [f"Notification hook does not reach {BAD}"]
    (advice,) = site.database.read_now(lambda tx: [str(one.advice) for one in destinations.find(tx, TEAM, site.now)])
    assert f"--mail {GOOD},ADDRESS --server" in advice
    assert advice.endswith("in place of ADDRESS. Then run 'nanny-ops notification retry hook'.")

    mailbox.refusals.clear()
    site.database.write_now(lambda tx: notification_target.retry(tx, ADMIN, "hook", site.now))
    await later(site)
    assert mailbox.envelopes == [[GOOD], [GOOD], [BAD]]
    assert ([one.status for one in log(site)], problems(site)) == (["sent", "sent"], [])


async def test_a_temporary_refusal_is_retried_for_that_recipient_also_after_a_restart(
    site: Site, mailbox: Mailbox
) -> None:
    mailbox.refusals[BAD] = "450 4.2.0 Greylisted"
    for offline in ("pve1", "pve2", ""):
        await later(site, offline)
    assert (nodes(mailbox, GOOD), nodes(mailbox, BAD)) == (["pve1", "pve2"], [])
    mailbox.refusals.clear()
    restarted = replace(site, database=Database(site.database.url))
    restarted.database.start()
    assert [await later(restarted), await later(restarted)] == [True, False]
    restarted.database.close()
    assert (mailbox.envelopes, mailbox.asked.count(GOOD)) == ([[GOOD], [GOOD], [BAD]], 2)
    assert "pve1" in mailbox.texts[-1]
    assert "pve2" in mailbox.texts[-1]
    assert [one.status for one in log(site)] == ["sent", "sent"]


@pytest.mark.parametrize("at_quit", ["drop", "hang"])
async def test_a_failure_after_the_mail_is_accepted_repeats_nothing(site: Site, mailbox: Mailbox, at_quit: str) -> None:
    mailbox.at_quit = at_quit
    assert [await later(site, "pve1"), await later(site)] == [True, False]
    assert (mailbox.envelopes, log(site)[0].status) == ([[GOOD, BAD]], "sent")


async def test_a_mail_that_the_server_filters_for_longer_than_its_other_answers_take_arrives_once(
    site: Site, mailbox: Mailbox
) -> None:
    mailbox.delay = smtp.TIMEOUT + 1
    assert [await later(site, "pve1"), await later(site)] == [True, False]
    assert nodes(mailbox, GOOD) == ["pve1"]


async def test_a_stop_waits_for_a_mail_that_the_server_is_slow_to_confirm(site: Site, mailbox: Mailbox) -> None:
    mailbox.delay = 7
    site.emit("node.offline", "node/pve1")
    notifier = Notifier(site.database, Bus(), lambda: site.now, Settings())
    notifier.start()
    await until_async(lambda: mailbox.mails)
    await notifier.stop()
    assert not await later(site)
    assert nodes(mailbox, GOOD) == ["pve1"]


async def test_rejected_content_takes_no_other_event_of_its_mail_with_it(site: Site, mailbox: Mailbox) -> None:
    mailbox.rejections["pve1"] = "554 5.7.1 Spam"
    site.emit("node.offline", "node/pve1")
    assert [await later(site, offline) for offline in ("pve2", "", "", "")] == [True, True, True, False]
    assert (nodes(mailbox, GOOD), [one.status for one in log(site)]) == (["pve2"], ["failed", "sent"])
    assert problems(site) == ["Notification hook did not deliver 1 message"]


async def test_both_parts_of_a_report_name_a_refused_recipient_but_no_blind_copy(site: Site, mailbox: Mailbox) -> None:
    mailbox.refusals = dict.fromkeys((BAD, "boss@example.com"), "550 5.1.1 User unknown")
    report = message.of_sections("digest", "", "info", "Report", "Nothing", [], "", "")
    url = f"{mailbox.url}&cc={BAD}&bcc=boss@example.com"
    await sender.send(sender.Endpoint("apprise", "", url), report, site.now)
    for part in ("plain", "html"):
        text = mailbox.mails[0].get_body((part,)).get_content()
        assert (BAD in text, "a Bcc recipient" in text, "boss" in text) == (True, True, False)
