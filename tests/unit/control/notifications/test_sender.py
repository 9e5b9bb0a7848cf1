"""Apprise in its process, against a server on loopback."""

from datetime import datetime

import pytest

from nanny_ops.control.notifications import message, sender
from nanny_ops.errors import ServiceFailed
from tests.fakes.receiver import serve_hook

pytestmark = pytest.mark.process


async def test_a_refusal_by_ntfy_is_explained_without_the_secret(now: datetime) -> None:
    with serve_hook() as hook:
        hook.status = 403
        endpoint = sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'ntfy')}/hunter2?mode=private")
        with pytest.raises(ServiceFailed, match=r"ntfy failed \(status 403\)") as caught:
            await sender.send(endpoint, message.sample("phone", now), now)
    assert hook.posts[0].json()["message"] == "The target phone works."
    assert "hunter2" not in caught.value.message
