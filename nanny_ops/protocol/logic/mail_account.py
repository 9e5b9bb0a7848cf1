"""A mail account as people know it, and the URL of a notification target that stands for it."""

import ipaddress
import re
from dataclasses import dataclass, replace
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.notification import MailSettings, NotificationChange, NotificationRequest

#: Apprise's word and the usual port of each kind of encryption.
SECURITY = {"starttls": ("starttls", 587), "tls": ("ssl", 465), "none": ("insecure", 25)}
_ADDRESS = re.compile(r"[\w.+'=-]+@[A-Za-z0-9][A-Za-z0-9.-]*", re.ASCII)
_SERVER = re.compile(r"(?P<host>[A-Za-z0-9][A-Za-z0-9._-]*|\[[0-9A-Fa-f:]+\])(?::(?P<port>[0-9]{1,5}))?")


@dataclass(frozen=True, kw_only=True)
class MailAccount(MailSettings):
    """Mail settings that can be written as a URL."""

    def to_url(self) -> str:
        """Return the URL. Raises ValidationFailed."""
        recipients = [_address("recipients", word) for word in re.findall(r"[^\s,;]+", self.recipients) or [""]]
        user = self.user.strip()
        sender = _address("sender", self.sender.strip() or (user if _ADDRESS.fullmatch(user) else recipients[0]))
        match = _SERVER.fullmatch(self.server.strip())
        if match is None or not 0 < int(match["port"] or 1) < 2**16:
            raise _invalid("server", "give the SMTP server as HOST or HOST:PORT, such as smtp.example.com:587.")
        if bool(user) != bool(self.password):
            raise _invalid("password" if user else "user", "give both user and password, or neither.")
        usual = "tls" if match["port"] == "465" else "none" if _is_local(match["host"]) else "starttls"
        if (security := self.security.strip().lower() or usual) not in SECURITY:
            raise _invalid("security", f"choose one of {', '.join(SECURITY)}.")
        mode, port = SECURITY[security]
        login = f"{quote(user, safe='')}:{quote(self.password, safe='')}@" if user else ""
        # With `smtp`, Apprise does not replace the server by what it knows of the provider.
        query = {"from": sender, "to": ",".join(recipients), "mode": mode, "smtp": match["host"].strip("[]")}
        return f"mailto://{login}{match['host']}:{match['port'] or port}?{urlencode(query, quote_via=quote)}"


def url_of(request: NotificationRequest | NotificationChange) -> str:
    """Return the URL that a request gives as such or as mail settings; empty for neither. Raises ValidationFailed."""
    if request.mail is None:
        return request.url or ""
    if request.url:
        raise _invalid("mail", "give either url or mail.")
    return MailAccount(**vars(request.mail)).to_url()


def from_url(url: str) -> MailAccount | None:
    """Return the account of a URL that :meth:`MailAccount.to_url` has written; None for any other URL.

    A sender that is the default is left empty, so that it follows a change of the user or the recipients.
    """
    try:
        parts = urlsplit(url)
        query = dict(parse_qsl(parts.query))
        account = MailAccount(
            recipients=query["to"].replace(",", ", "),
            server=parts.netloc.rpartition("@")[2],
            user=unquote(parts.username or ""),
            password=unquote(parts.password or ""),
            sender=query["from"],
            security={mode: name for name, (mode, _) in SECURITY.items()}[query["mode"]],
        )
        return next((one for one in (replace(account, sender=""), account) if one.to_url() == url), None)
    except (KeyError, ValueError, ValidationFailed):
        return None


def _address(name: str, text: str) -> str:
    if not _ADDRESS.fullmatch(text):
        raise _invalid(name, "give a mail address such as admin@example.com.")
    return text


def _is_local(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def _invalid(name: str, advice: str) -> ValidationFailed:
    return ValidationFailed(f"{name}: {advice}", field=name)
