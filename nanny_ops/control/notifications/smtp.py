"""Sends a mail to the server of an Apprise URL; it runs in the process of ``apprise_process``.

Apprise would derive the text part from the HTML, which loses the links, and would not say what the server has refused.
"""

import html as markup
import smtplib
import ssl
import uuid
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formataddr, formatdate
from typing import Any

from nanny_ops.control.notifications import answers as mail_answers
from nanny_ops.control.notifications.answers import DATA_TIMEOUT, Answers
from nanny_ops.errors import ServiceFailed

#: Seconds for the connection and for each answer of the server, and for its answer to QUIT, which changes nothing.
TIMEOUT, QUIT_TIMEOUT = 15, 1
OK, CLOSING, NEEDS_LOGIN, BAD_ADDRESS = 250, 421, 530, 553
_UNTRUSTED = (
    "has a certificate that is untrusted, expired or for another name. Use the server name in the certificate. "
    "For a private CA, copy its .crt file to /usr/local/share/ca-certificates on the control plane, and run "
    "'update-ca-certificates' there"
)
#: What to say of an error, by the first class that fits; the server's own words may repeat the password.
_ADVICE: tuple[tuple[type[Exception], str], ...] = (
    (smtplib.SMTPAuthenticationError, "refused the user or the password; some providers need a password for apps"),
    (smtplib.SMTPSenderRefused, "refused the sender; use an address of the account, and give user and password"),
    (smtplib.SMTPNotSupportedError, "offers no STARTTLS or no sign-in; check the port and the encryption"),
    (smtplib.SMTPResponseException, "refused the mail"),
    (ssl.SSLCertVerificationError, _UNTRUSTED),
    (ssl.SSLError, "does not speak TLS on this port; try STARTTLS"),
    (smtplib.SMTPServerDisconnected, "did not answer as a mail server; check the port and the encryption"),
    (TimeoutError, "did not answer; check its name, the port and the firewall"),
    (OSError, "cannot be reached; check its name and the port"),
)


def send(plugin: Any, message: Mapping[str, Any], settled: Answers, *, html: bool) -> Answers:
    """Send a message to the recipients that are not ``settled``, and return the answers for all recipients.

    Raises ServiceFailed if nobody gets it: with ``data_status`` if the server refuses the content, and with
    ``unreachable`` if the content played no part.
    """
    if not plugin.targets:
        raise ServiceFailed("The URL has no valid recipient; add ?to=ADDRESS.", unreachable=True)
    recipients = dict.fromkeys([*(address for _, address in plugin.targets), *sorted(plugin.cc), *sorted(plugin.bcc)])
    answers = {address: settled[address] for address in recipients if address in settled}
    if not (left := [address for address in recipients if address not in settled]):
        return answers
    details: dict[str, Any] = {"unreachable": True}
    try:
        with closing(_connect(plugin)) as server:
            new = _begin(server, plugin, left)
            answers, details = answers | new, {}
            if mail_answers.accepted(new):
                mail = _mail(plugin, message, _note(plugin, answers), html=html)
                _set_timeout(server, DATA_TIMEOUT)
                status, text = server.data(mail.as_bytes())
                if status != OK:
                    raise smtplib.SMTPDataError(status, text)
            _quit(server)
    except UnicodeError:
        what = "user, password or server name; use ASCII only" if details else "message or one of its addresses"
        raise ServiceFailed(f"SMTP cannot carry this {what}.", **details) from None
    except OSError as error:
        advice = next(text for kind, text in _ADVICE if isinstance(error, kind))
        code = f" (status {error.smtp_code})" if isinstance(error, smtplib.SMTPResponseException) else ""
        if isinstance(error, smtplib.SMTPDataError) and error.smtp_code not in {CLOSING, NEEDS_LOGIN}:
            details = {"data_status": error.smtp_code}
        raise ServiceFailed(f"The mail server{code} {advice}.", **details) from None
    return answers


def _begin(server: smtplib.SMTP, plugin: Any, recipients: Sequence[str]) -> dict[str, int]:
    """Sign in, name the sender and the recipients, and return the answer for each recipient."""
    if plugin.secure_mode == "starttls":
        server.starttls(context=_context(plugin))
    if plugin.user and plugin.password:
        server.login(plugin.user, plugin.password)
    server.ehlo_or_helo_if_needed()
    is_utf8 = not "".join(recipients).isascii() and server.has_extn("smtputf8")
    status, text = server.mail(plugin.from_addr[1], ["SMTPUTF8"] if is_utf8 else [])
    if status != OK:
        raise smtplib.SMTPSenderRefused(status, text, plugin.from_addr[1])
    answers = {}
    for address in recipients:
        status, text = server.rcpt(address) if is_utf8 or address.isascii() else (BAD_ADDRESS, b"")
        if status in {CLOSING, NEEDS_LOGIN} or status < OK:  # no answer about this address
            raise smtplib.SMTPResponseException(status, text)
        answers[address] = status
    return answers


def _quit(server: smtplib.SMTP) -> None:
    """End the session. The server has the mail already, so a failure must not cause another attempt."""
    with suppress(OSError):
        _set_timeout(server, QUIT_TIMEOUT)
        server.quit()


def _set_timeout(server: smtplib.SMTP, seconds: int) -> None:
    if server.sock:
        server.sock.settimeout(seconds)


def _connect(plugin: Any) -> smtplib.SMTP:
    if plugin.secure_mode == "ssl":
        return smtplib.SMTP_SSL(plugin.smtp_host, plugin.port, timeout=TIMEOUT, context=_context(plugin))
    return smtplib.SMTP(plugin.smtp_host, plugin.port, timeout=TIMEOUT)


def _context(plugin: Any) -> ssl.SSLContext:
    context = ssl.create_default_context()
    if not plugin.verify_certificate:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _note(plugin: Any, answers: Answers) -> str:
    """Return the words on refused recipients for those who get the mail, and who must not learn of blind copies."""
    refused = mail_answers.refused(answers)
    named = [f"{'a Bcc recipient' if one in plugin.bcc else one} (status {answers[one]})" for one in refused]
    if not named:
        return ""
    is_permanent = any(mail_answers.is_permanent(answers[one]) for one in refused)
    ending = ". Check the recipients under Notifications in the console." if is_permanent else " for the time being."
    return f"The mail server refused this message for {', '.join(named)}{ending}"


def _mail(plugin: Any, message: Mapping[str, Any], note: str, *, html: bool) -> EmailMessage:
    # A repetition has the same ID, so that a mailbox can drop it; a combined message may have gained parts.
    key = uuid.uuid5(uuid.NAMESPACE_URL, ascii([message["id"], message["body"]]))
    mail = EmailMessage(SMTP.clone(cte_type="7bit"))
    headers = {
        "Subject": f"[nanny-ops] {message['title']}",
        "From": formataddr((plugin.from_addr[0] or "nanny-ops", plugin.from_addr[1])),
        "To": ", ".join(formataddr((name or "", address)) for name, address in plugin.targets),
        "Cc": ", ".join(sorted(plugin.cc)),
        "Reply-To": ", ".join(sorted(plugin.reply_to)),
        "Date": formatdate(),
        "Message-ID": f"<{key}@{plugin.from_addr[1].rpartition('@')[2]}>",
        "Auto-Submitted": "auto-generated",
        "X-Application": "nanny-ops",
    }
    for name, value in headers.items():
        if value:
            mail[name] = value
    for name, value in plugin.headers.items():
        del mail[name]
        mail[name] = " ".join(value.split())
    del mail["Bcc"]
    mail.set_content("\n\n".join(filter(None, [note, message["body"], message["url"]])))
    if html and message["html"]:
        shown = f'<p style="margin:0 0 10px;color:#a3212b">{markup.escape(note)}</p>\n' if note else ""
        mail.add_alternative(message["html"].replace("<h1", f"{shown}<h1", 1), subtype="html")
    for name, text in message.get("files", {}).items():
        mail.add_attachment(text.encode(), "text", name.rpartition(".")[2], filename=name, params={"charset": "utf-8"})
    return mail
