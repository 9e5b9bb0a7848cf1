"""The mails that the admin of a site gets."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from email import message_from_bytes, policy

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, Envelope, Session

from benchmarks._verdicts.site import EMAIL, START
from benchmarks._verdicts.trial import Guest

#: The site's network is its own, so the port is free.
PORT = 2525


@dataclass
class Mailbox:
    #: The subject and the plain text of each mail.
    mails: list[str] = field(default_factory=list)

    async def handle_DATA(self, _server: SMTP, _session: Session, envelope: Envelope) -> str:  # noqa: N802  aiosmtpd's name
        mail = message_from_bytes(envelope.original_content or b"", policy=policy.default)
        body = mail.get_body(("plain",))
        self.mails.append(f"{mail['subject']}\n{body.get_content() if body else ''}")
        return "250 OK"


@contextlib.contextmanager
def subscribed(guest: Guest) -> Iterator[Mailbox]:
    """Add the README's notification, and receive its mails. Raises NotPlayedError."""
    mailbox = Mailbox()
    server = Controller(mailbox, hostname="127.0.0.1", port=PORT, server_hostname="mail", ready_timeout=START)
    server.start()
    try:
        guest.command("notification", "add", "me", "--mail", EMAIL, f"--server=127.0.0.1:{PORT}", "--security=none")
        yield mailbox
    finally:
        server.stop()
