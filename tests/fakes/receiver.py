"""Receivers of notifications on loopback: an HTTP server and an SMTP server."""

import asyncio
import base64
import email.policy
import hmac
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.message import EmailMessage
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import SMTP, AuthResult, Envelope, Session

from tests.support.ports import free_port


@dataclass(frozen=True)
class Post:
    headers: dict[str, str]
    body: bytes
    status: int

    def json(self) -> Any:
        return json.loads(self.body)

    def is_signed_with(self, key: bytes) -> bool:
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + self.body
        return (
            self.headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
        )


@dataclass
class Hook:
    url: str = ""
    status: int = 200
    #: Another status for the requests that contain a text.
    status_for: dict[str, int] = field(default_factory=dict)
    posts: list[Post] = field(default_factory=list)

    @property
    def accepted(self) -> list[Any]:
        return [post.json() for post in self.posts if post.status == 200]


@contextmanager
def serve_hook() -> Iterator[Hook]:
    hook = Hook()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            headers = {name.lower(): value for name, value in self.headers.items()}
            body = self.rfile.read(int(headers["content-length"]))
            status = next((status for text, status in hook.status_for.items() if text.encode() in body), hook.status)
            post = Post(headers, body, status)
            hook.posts.append(post)
            self.send_response_only(post.status)
            self.send_header("Content-Length", "0")
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        hook.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield hook
        finally:
            server.shutdown()


@dataclass
class Mailbox:
    url: str
    port: int
    mails: list[EmailMessage] = field(default_factory=list)
    needs_login: bool = False
    #: The subject and the plain text of each mail.
    texts: list[str] = field(default_factory=list)

    #: The answer for a recipient that is refused, and for a mail that contains a text.
    refusals: dict[str, str] = field(default_factory=dict)
    rejections: dict[str, str] = field(default_factory=dict)
    #: ``drop`` closes the connection at QUIT, and ``hang`` does not answer it.
    at_quit: str = ""
    #: Seconds between taking a mail and confirming it.
    delay: float = 0
    #: Each address that was asked for, and the recipients of each mail.
    asked: list[str] = field(default_factory=list)
    envelopes: list[list[str]] = field(default_factory=list)

    def subjects(self, address: str) -> list[str]:
        return [mail["subject"] for mail, to in zip(self.mails, self.envelopes, strict=True) if address in to]

    async def handle_RCPT(self, _server: object, _session: object, envelope: Envelope, address: str, _: object) -> str:  # noqa: N802
        self.asked.append(address)
        if address not in self.refusals:
            envelope.rcpt_tos.append(address)
        return self.refusals.get(address, "250 OK")

    async def handle_QUIT(self, server: SMTP, _session: object, _envelope: object) -> str:  # noqa: N802
        if self.at_quit == "drop":
            server.transport.abort()
        elif self.at_quit == "hang":
            await asyncio.Event().wait()
        return "221 Bye"

    async def handle_DATA(self, _server: object, session: Session, envelope: Envelope) -> str:  # noqa: N802
        if self.needs_login and not session.authenticated:
            return "530 5.7.0 Authentication required"
        mail = email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default)
        body = mail.get_body(("plain",))
        text = f"{mail['subject']}\n{body.get_content() if body else ''}"
        if answer := next((answer for word, answer in self.rejections.items() if word in text), ""):
            return answer
        self.texts.append(text)
        self.envelopes.append(list(envelope.rcpt_tos))
        self.mails.append(mail)
        await asyncio.sleep(self.delay)
        return "250 OK"


@contextmanager
def serve_mail(login: tuple[str, str] | None = None) -> Iterator[Mailbox]:
    """Receive mail; with a user and a password, only after a sign-in."""
    port = free_port()
    mailbox = Mailbox(f"mailto://127.0.0.1:{port}?from=nanny@example.com&to=ops@example.com", port)

    def authenticate(*arguments: Any) -> AuthResult:
        return AuthResult(success=tuple(part.decode() for part in arguments[-1]) == login, handled=False)

    options = {"authenticator": authenticate, "auth_require_tls": False} if login else {}
    mailbox.needs_login = bool(login)
    controller = Controller(
        mailbox, hostname="127.0.0.1", port=port, server_hostname="localhost", ready_timeout=60, **options
    )
    controller.start()
    try:
        yield mailbox
    finally:
        controller.stop()
