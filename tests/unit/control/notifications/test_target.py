"""Changes of targets, and their secrets."""

from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.sender import Endpoint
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
    assert (
        "set the URL again" in site.database.read_now(lambda tx: notification_store.get(tx, site.target_id)).last_error
    )
