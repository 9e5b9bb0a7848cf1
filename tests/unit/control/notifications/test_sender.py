"""Apprise in its process, against a server on loopback."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.notifications import message, sender
from nanny_ops.errors import ServiceFailed
from tests.fakes.receiver import serve_hook, serve_mail

pytestmark = pytest.mark.process


async def test_a_refusal_by_ntfy_is_explained_without_the_secret(now: datetime) -> None:
    with serve_hook() as hook:
        hook.status = 403
        endpoint = sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'ntfy')}/hunter2?mode=private")
        with pytest.raises(ServiceFailed, match=r"ntfy failed \(status 403\)") as caught:
            await sender.send(endpoint, message.sample("phone", now), now)
    assert hook.posts[0].json()["message"] == "The target phone works."
    assert "hunter2" not in caught.value.message


async def test_a_push_service_gets_the_short_form_with_a_priority_and_a_link(now: datetime) -> None:
    report = replace(message.sample("x", now), severity="failure", short="web halted", url="https://ops.test/r?a=1")
    with serve_hook() as hook:
        await sender.send(
            sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'ntfy')}/t?mode=private"), report, now
        )
        await sender.send(sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'gotify')}/Token"), report, now)
    ntfy, gotify = hook.posts
    assert ntfy.json()["message"].splitlines() == ["web halted", report.url]
    assert (ntfy.headers["x-priority"], ntfy.headers["x-click"], gotify.json()["priority"]) == ("high", report.url, 8)


@pytest.mark.parametrize("character", ["a", "ä"])
async def test_a_long_text_is_cut_to_the_bytes_that_ntfy_accepts(now: datetime, character: str) -> None:
    long = replace(message.sample("x", now), short="", body=character * 5000, url="https://ops.test/r")
    with serve_hook() as hook:
        await sender.send(
            sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'ntfy')}/t?mode=private"), long, now
        )
    (text,) = [post.json()["message"] for post in hook.posts]
    assert 1000 < len(text.encode()) < 4096
    assert text.splitlines()[1:] == ["(shortened)", long.url]


async def test_a_chat_gets_text_that_mentions_nobody(now: datetime) -> None:
    with serve_hook() as hook:
        endpoint = sender.Endpoint("apprise", "", f"{hook.url.replace('http', 'mmost')}/{'a1' * 13}")
        await sender.send(endpoint, replace(message.sample("x", now), title="@all", body="@channel"), now)
    assert hook.posts[0].json()["text"].splitlines() == ["```", "[nanny-ops] @all", "@channel", "```"]


async def test_a_mail_has_its_files_attached(now: datetime) -> None:
    files = {"report.html": "<p>ä</p>", "report.csv": "\ufeffcve,name\r\n"}
    with serve_mail() as mailbox:
        made = replace(message.sample("audit", now), html="<p>summary</p>", files=files)
        await sender.send(sender.Endpoint("apprise", "", mailbox.url), made, now)
    (mail,) = mailbox.mails
    assert {part.get_filename(): part.get_content() for part in mail.iter_attachments()} == files
