"""What one check has seen, before its evidence is gathered."""

import hashlib
import re
from dataclasses import dataclass, replace

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.redaction import masked_text

#: A query string, a mail address, an IPv4 address beside loopback, and an IPv6 address.
_OF_A_CLIENT = re.compile(
    r"(?<=\S\?)[^\s\"']+"
    r"|[\w.+-]+@(?![\w.-]*\.service)[\w-]+\.[\w.-]+"
    r"|\b(?!127\.)\d{1,3}(?:\.\d{1,3}){3}\b"
    r"|\b[23f][0-9a-f]{3}(?=[0-9a-f:]*::|(?::[0-9a-f]+){7})[0-9a-f:]+"
)


@dataclass(frozen=True)
class Symptom:
    """A failure, with what the logs say about it."""

    regression: Regression
    #: The error lines that came with its failures, the most telling first, and their HTTP status if they have one.
    errors: tuple[str, ...] = ()
    status: int = 0
    #: How systemd says that it ended, such as ``signal SEGV``.
    result: str = ""

    @property
    def error_kind(self) -> str:
        """Return a digest that two failures with the same error share; empty if the signal has no changing error."""
        found = self.regression
        if found.signal == "page":
            text = found.text
        elif found.signal in ("job", "process", "request"):
            text = f"{self.status} {self.result} {_words(found.quote)}"
        elif found.signal in ("check", "probe", "answer"):
            text = _words(found.text)
        else:
            return ""
        return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:12]


def _words(line: str) -> str:
    """Return the plain words of a line, without the names, paths and numbers that differ from one time to the next."""
    return " ".join(word for word in re.split(r"[\s:,;]+", re.sub(r"'[^' ]*'", "", line)) if word.isalpha())


def key_of(signal: str, subject: str, service: str = "") -> str:
    """Return the key of a symptom. It is a hash, since the control plane masks whatever looks like a secret."""
    digest = hashlib.sha256(f"{subject}\n{service}".encode(errors="replace")).hexdigest()
    return f"{signal}-{digest[:12]}"


def bounded(regression: Regression) -> Regression:
    """Return a regression whose texts from the target are masked, and fit their fields."""

    def clean(text: str, size: int) -> str:
        return plain(masked_text(text)).strip()[:size]

    return replace(
        regression,
        subject=plain(regression.subject)[:255],
        service=plain(regression.service)[:255],
        example=clean(regression.example, 255),
        text=clean(regression.text, 1024),
        before=clean(regression.before, 1024),
        quote=clean(_OF_A_CLIENT.sub("...", regression.quote[:2000]), 512),
    )


def stamp(seconds: float) -> str:
    """Return a time that a target has printed as ISO 8601; empty if it is unknown or absurd."""
    return clock.stamp(clock.from_seconds(seconds)) if 0 < seconds < 2**33 else ""


def seconds(text: str) -> float:
    """Return the time of a :func:`stamp`; 0 for an empty one."""
    return clock.parse_stamp(text).timestamp() if text else 0
