"""Sends a mail to the server of an Apprise URL; it runs in the process of ``apprise_process``.

Apprise would derive the text part from the HTML, which loses the links, and would not say what the server has refused.
"""

import smtplib
import ssl
from collections.abc import Mapping
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formataddr, formatdate, make_msgid
from typing import Any

from nanny_ops.errors import ServiceFailed

#: Seconds for the connection, and for each answer of the server.
TIMEOUT = 15
#: What to say of an error, by the first class that fits; the server's own words may repeat the password.
_ADVICE: tuple[tuple[type[Exception], str], ...] = (
    (smtplib.SMTPAuthenticationError, "refused the user or the password; some providers need a password for apps"),
    (smtplib.SMTPSenderRefused, "refused the sender; use an address of the account, and give user and password"),
    (smtplib.SMTPRecipientsRefused, "refused a recipient; check the address, and give user and password"),
    (smtplib.SMTPNotSupportedError, "offers no STARTTLS or no sign-in; check the port and the encryption"),
    (smtplib.SMTPResponseException, "refused the mail"),
    (ssl.SSLCertVerificationError, "has a certificate that is not trusted or is for another name; see SSL_CERT_FILE"),
    (ssl.SSLError, "does not speak TLS on this port; try STARTTLS"),
    (smtplib.SMTPServerDisconnected, "did not answer as a mail server; check the port and the encryption"),
    (TimeoutError, "did not answer; check its name, the port and the firewall"),
    (OSError, "cannot be reached; check its name and the port"),
)


def send(plugin: Any, message: Mapping[str, Any], *, html: bool) -> None:
    """Send a message with the settings of Apprise's plugin for mail. Raises ServiceFailed."""
    if not plugin.targets:
        raise ServiceFailed("The URL has no valid recipient; add ?to=ADDRESS.")
    recipients = [*(address for _, address in plugin.targets), *plugin.cc, *plugin.bcc]
    try:
        with _connect(plugin) as server:
            if plugin.secure_mode == "starttls":
                server.starttls(context=_context(plugin))
            if plugin.user and plugin.password:
                server.login(plugin.user, plugin.password)
            if refused := server.send_message(_mail(plugin, message, html=html), plugin.from_addr[1], recipients):
                raise smtplib.SMTPRecipientsRefused(refused)
    except UnicodeError:
        raise ServiceFailed("SMTP cannot carry this user, password or server name; use ASCII only.") from None
    except OSError as error:
        advice = next(text for kind, text in _ADVICE if isinstance(error, kind))
        code = f" (status {error.smtp_code})" if isinstance(error, smtplib.SMTPResponseException) else ""
        raise ServiceFailed(f"The mail server{code} {advice}.") from None


def _connect(plugin: Any) -> smtplib.SMTP:
    if plugin.secure_mode == "ssl":
        return smtplib.SMTP_SSL(plugin.smtp_host, plugin.port, timeout=TIMEOUT, context=_context(plugin))
    return smtplib.SMTP(plugin.smtp_host, plugin.port, timeout=TIMEOUT)


def _context(plugin: Any) -> ssl.SSLContext:
    context = ssl.create_default_context()
    if not plugin.verify_certificate:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _mail(plugin: Any, message: Mapping[str, Any], *, html: bool) -> EmailMessage:
    mail = EmailMessage(SMTP.clone(cte_type="7bit"))
    headers = {
        "Subject": f"[nanny-ops] {message['title']}",
        "From": formataddr((plugin.from_addr[0] or "nanny-ops", plugin.from_addr[1])),
        "To": ", ".join(formataddr((name or "", address)) for name, address in plugin.targets),
        "Cc": ", ".join(sorted(plugin.cc)),
        "Reply-To": ", ".join(sorted(plugin.reply_to)),
        "Date": formatdate(),
        "Message-ID": make_msgid(domain=plugin.from_addr[1].rpartition("@")[2]),
        "Auto-Submitted": "auto-generated",
        "X-Application": "nanny-ops",
    }
    for name, value in headers.items():
        if value:
            mail[name] = value
    for name, value in plugin.headers.items():
        del mail[name]
        mail[name] = " ".join(value.split())
    mail.set_content("\n\n".join(filter(None, [message["body"], message["url"]])))
    if html and message["html"]:
        mail.add_alternative(message["html"], subtype="html")
    for name, text in message.get("files", {}).items():
        mail.add_attachment(text.encode(), "text", name.rpartition(".")[2], filename=name, params={"charset": "utf-8"})
    return mail
