"""Notifications: their targets, rules, messages and deliveries."""

from dataclasses import dataclass, field
from typing import Annotated, Any, ClassVar, Literal

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE

NotificationRule = Literal["failures", "changes", "digest", "all", "cves-weekly", "cves-monthly"]
Severity = Literal["info", "success", "warning", "failure"]
DeliveryStatus = Literal["pending", "sent", "failed"]
Url = Annotated[str, MinLen(1), MaxLen(2000)]
Secret = Annotated[str, MinLen(16), MaxLen(256)]
Word = Annotated[str, MaxLen(256)]
Rules = Annotated[list[NotificationRule], MinLen(1), MaxLen(8)]
Patterns = Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(50)]
#: The type of a target that gets no messages, but regular calls.
HEARTBEAT = "heartbeat"


@dataclass(frozen=True, kw_only=True)
class MailSettings:
    """Recipients, separated by commas, and the SMTP server as ``HOST`` or ``HOST:PORT``; the rest may be empty."""

    recipients: Annotated[str, MaxLen(1000)]
    server: Word
    user: Word = ""
    password: Word = field(default="", repr=False)
    #: By default the user if that is an address, else the first recipient.
    sender: Word = ""
    #: By default ``tls`` on port 465, ``none`` on loopback, else ``starttls``.
    security: Word = ""


@dataclass(frozen=True, kw_only=True)
class NotificationRequest:
    """A target to add. An http or https ``url`` is a webhook that ``secret`` signs; any other is an Apprise URL."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    name: str
    url: Url | None = field(default=None, repr=False)
    #: In place of ``url``.
    mail: MailSettings | None = None
    #: Generated if omitted.
    secret: Secret | None = field(default=None, repr=False)
    rules: Rules = field(default_factory=lambda: ["failures"])
    #: Kinds of events or patterns such as ``rollout.*``; empty for all.
    events: Patterns = field(default_factory=list)
    enabled: bool = True
    #: Whether ``url`` is a check of Healthchecks or a push monitor of Uptime Kuma, which is called regularly and after
    #: each run. A heartbeat takes no rules, events or secret.
    heartbeat: bool = False
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class NotificationChange:
    """New fields of a target; omitted ones stay."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    url: Url | None = field(default=None, repr=False)
    #: In place of ``url``.
    mail: MailSettings | None = None
    secret: Secret | None = field(default=None, repr=False)
    rules: Rules | None = None
    events: Patterns | None = None
    enabled: bool | None = None


@dataclass(frozen=True, kw_only=True)
class NotificationTarget:
    """A target. ``address`` is the origin of its URL or the name of a service; the URL is never shown."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    team_id: str
    name: str
    #: ``webhook``, ``apprise``, or ``heartbeat``, which has no rules.
    type: str
    address: str
    rules: list[NotificationRule]
    events: list[str]
    enabled: bool
    created_at: str
    pending: int
    last_sent_at: str | None
    last_error: str
    #: The addresses of a mail target, unless it was given as a URL.
    recipients: list[str] = field(default_factory=list)
    #: Only in the response to the request that generated it.
    secret: str | None = field(default=None, repr=False)
    #: Only in the response to a change: whether the URL, the mail settings or the secret are now others.
    endpoint_changed: bool = False
    #: What to set in the monitor of a heartbeat; a warning for a webhook that has the URL of a monitor.
    advice: str = ""
    #: The addresses that the mail server refused in the last attempt.
    refused: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Notification:
    """A message and a webhook's body; ``type``: an event's kind, ``digest``, ``cve.report``, ``alarm`` or ``test``."""

    id: str
    type: str
    timestamp: str
    severity: Severity
    title: str
    body: str
    data: dict[str, Any] = field(default_factory=dict)
    #: Its page in the console.
    url: str = ""


@dataclass(frozen=True, kw_only=True)
class NotificationDelivery:
    """The delivery status of a message; a mail is ``sent`` when the server has accepted it for all recipients."""

    status: DeliveryStatus
    attempts: int
    error: str
    created_at: str
    sent_at: str | None
    message: Notification
    #: The recipients of a mail for whom the server has accepted it, and those that it has refused.
    accepted: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
