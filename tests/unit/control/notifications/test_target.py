"""Changes of targets, and their secrets."""

from nanny_ops.control.notifications import sender
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.protocol.logic.mail_account import MailAccount
from nanny_ops.protocol.notification import NotificationChange
from tests.unit.control.notifications.conftest import ADMIN, Site


async def test_a_new_url_keeps_the_secret_and_enabling_skips_the_past(site: Site) -> None:
    site.add(secret="sixteen letters or more", enabled=False)
    site.emit("quorum.lost")
    request, endpoint = NotificationChange(enabled=True), Endpoint("webhook", "", site.hook.url)
    changed = await site.database.write(
        lambda tx: notification_target.change(tx, ADMIN, "hook", request, endpoint, site.now)
    )
    site.emit("node.offline")
    await site.deliver()
    assert (changed.secret, site.hook.accepted[0]["type"]) == (None, "node.offline")
    assert site.hook.posts[0].is_signed_with(b"sixteen letters or more")


async def test_another_secret_key_keeps_the_messages_and_says_what_to_do(site: Site) -> None:
    site.add()
    site.emit("quorum.lost")
    site.database.seal = b"another"
    await site.deliver()
    assert len(site.queued()) == 1
    error = site.database.read_now(lambda tx: notification_store.get(tx, site.target_id)).last_error
    assert error.endswith("set the URL again: nanny-ops notification change hook --url-file -")


async def test_another_secret_key_asks_for_the_mail_account_of_a_mail_target(site: Site) -> None:
    site.add()
    mail = await sender.check(MailAccount(recipients="a@example.com", server="127.0.0.1:1").to_url())
    await site.database.write(
        lambda tx: notification_target.change(tx, ADMIN, "hook", NotificationChange(), mail, site.now)
    )
    site.emit("quorum.lost")
    site.database.seal = b"another"
    await site.deliver()
    error = site.database.read_now(lambda tx: notification_store.get(tx, site.target_id)).last_error
    assert "set the mail account again: nanny-ops notification change hook --mail" in error
