"""What Teams, Mattermost and other receivers of a webhook get."""

from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.notifications import message, sender, webhook_body
from tests.fakes.receiver import serve_hook

WORKFLOW = "/workflows/0123abcd/triggers/manual/paths/invoke?api-version=2016-06-01&sig=sample"
MATTERMOST = "/hooks/" + "a1" * 13


async def sent_to(path: str, now: datetime, **fields: str) -> dict[str, Any]:
    with serve_hook() as hook:
        endpoint = replace(await sender.check(hook.url + path), secret="a secret of some length")
        await sender.send(endpoint, replace(message.sample("chat", now), **fields), now)
    assert hook.posts[0].is_signed_with(b"a secret of some length")
    return hook.posts[0].json()


@pytest.mark.parametrize(
    "path", [WORKFLOW, f"/powerautomate/automations/direct{WORKFLOW}", "/webhookb2/a-1@b-2/IncomingWebhook/c3/d-4"]
)
async def test_teams_gets_an_adaptive_card_in_which_text_stays_text(path: str, now: datetime) -> None:
    body = await sent_to(path, now, title="web1: failed", body="[a](https://example.com)\n\nsecond")
    (card,) = body["attachments"]
    assert (body["type"], card["contentType"]) == ("message", "application/vnd.microsoft.card.adaptive")
    runs = [run for block in card["content"]["body"] for run in block["inlines"]]
    assert [run["text"] for run in runs] == ["[nanny-ops] web1: failed", "[a](https://example.com)", "second"]
    assert {run["type"] for run in runs} == {"TextRun"}


@pytest.mark.parametrize("path", [MATTERMOST, f"/chat{MATTERMOST}/"])
async def test_mattermost_gets_text_that_cannot_leave_its_block_and_no_type(path: str, now: datetime) -> None:
    body = await sent_to(path, now, title="web1: failed", body="```\n@channel")
    assert body["text"] == "````\n[nanny-ops] web1: failed\n```\n@channel\n````"
    assert "type" not in body


async def test_any_other_receiver_gets_every_field_and_the_text(now: datetime) -> None:
    body = await sent_to("/hooks/deploy", now)
    assert set(body) == {*asdict(message.sample("chat", now).to_notification()), "text"}
    assert "The target chat works." in body["text"]


@pytest.mark.parametrize("text", ["line\n" * 500, "x" * 50_000])
def test_a_long_message_says_that_it_was_shortened(text: str, now: datetime) -> None:
    shown = webhook_body.for_url(f"https://chat.test{MATTERMOST}", replace(message.sample("chat", now), body=text))[
        "text"
    ]
    assert shown.endswith("(shortened)\n```")
    assert len(shown) < webhook_body.MAX_TEXT + 100
