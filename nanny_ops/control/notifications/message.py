"""Messages in the forms that mail, push services and webhooks take."""

import uuid
from collections.abc import Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import get_args

from jinja2 import Environment, StrictUndefined, Template

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.notifications import event_text, rule, short_event, short_report
from nanny_ops.control.reports import wording
from nanny_ops.protocol.notification import Notification, Severity
from nanny_ops.protocol.report import TONE_OF, ReportSection, as_text
from nanny_ops.protocol.text.clock import stamp

#: Columns of a mail's text. A phone wraps it by itself, and would break wrapped lines a second time.
UNWRAPPED = 900


@dataclass(frozen=True, kw_only=True)
class Message(Notification):
    """A notification with its other forms: ``html`` for mail, ``short`` for push services and chats."""

    html: str = ""
    short: str = ""
    #: What a combined message keeps of it, and the lines on discarded data that even its short form keeps.
    gist: str = ""
    data_loss: list[str] = field(default_factory=list)
    #: Texts that a mail has attached, by the name of their file.
    files: dict[str, str] = field(default_factory=dict)

    def to_notification(self) -> Notification:
        """Return what webhooks and the API show."""
        return Notification(**{one.name: getattr(self, one.name) for one in fields(Notification)})


def of_event(tx: Tx, event: Event, record: rule.Record, address: str) -> Message:
    """Return the message about a fleet event and its record; ``address`` is the control plane's."""
    text = event_text.describe(tx, event.team_id, record)
    url = address + text.path
    return replace(
        _message(event.kind, record["at"], rule.severity(record), text.title, text.lines),
        url=url,
        short=short_event.of_text(text, url),
        gist="\n".join(text.gist()),
        data_loss=text.data_loss(),
        data={"seq": event.seq, **record},
    )


def of_bare_event(event: Event, address: str) -> Message:
    """Return the message about an event whose text cannot be created."""
    record = event.payload["record"]
    title = f"{record['name'] or record['object']}: {event.kind}"
    lines = ["The text of this message could not be created. The control plane's log has the cause."]
    made = _message(event.kind, record["at"], "warning", title, lines)
    return replace(made, url=f"{address}/console", data={"seq": event.seq, **record})


def of_sections(
    kind: str,
    at: str,
    severity: Severity,
    title: str,
    lead: str,
    sections: Sequence[ReportSection],
    address: str,
    path: str,
) -> Message:
    """Return a report of any kind, which is sent by itself and as HTML; ``path`` is its page in the console.

    The caller has shortened the sections.
    """
    values = {"title": title, "lead": lead, "tone": TONE_OF[severity], "address": address, "path": path}
    return replace(
        _message(kind, at, severity, title, []),
        url=address + path,
        body=f"{lead}\n\n{as_text(sections, address, UNWRAPPED)}".strip(),
        html=_template().render(sections=sections, **values),
        short=short_report.of(lead, sections, address + path),
    )


def sample(target_name: str, now: datetime) -> Message:
    """Return a test message."""
    return _message("test", stamp(now), "info", "Test notification", [wording.line(f"The target {target_name} works.")])


def alarm(title: str, lines: Sequence[str], now: datetime) -> Message:
    """Return the message about a failure for which no event can be stored."""
    return _message("alarm", stamp(now), "failure", title, lines)


def combine(messages: Sequence[Message]) -> Message:
    """Return one message for several, with the most serious title, so that a burst does not flood an inbox."""
    if len(messages) == 1:
        return messages[0]
    worst = max(messages, key=lambda item: (get_args(Severity).index(item.severity), bool(item.data_loss)))
    bodies = (item.gist or item.body.partition("\n")[0] for item in messages)
    pairs = zip(messages, bodies, strict=True)
    body = "\n\n".join(text if text == item.title else f"{item.title}\n{text}" for item, text in pairs)
    title = f"{worst.title}, and {len(messages) - 1} more"
    if losses := sum(bool(item.data_loss) for item in messages if item is not worst):
        title += f" ({losses} about a rollback)"
    ordered = [worst, *(item for item in messages if item is not worst)]
    short = short_event.of_messages([(item.title, item.data_loss) for item in ordered], worst.url)
    return replace(worst, title=title, body=body, short=short)


def _message(kind: str, at: str, severity: Severity, title: str, lines: Sequence[str]) -> Message:
    title = wording.line(title)
    body = "\n".join(lines) or title
    return Message(id=f"msg-{uuid.uuid4()}", type=kind, timestamp=at, severity=severity, title=title, body=body)


@cache
def _template() -> Template:
    environment = Environment(autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True)
    return environment.from_string(Path(__file__).with_name("mail.html.j2").read_text())
