"""Hide secrets, addresses and names of a site from a model, and put all but the secrets back in its answer."""

import ipaddress
import re
from collections.abc import Callable, Collection, Iterable
from typing import Any, Self

from nanny_ops.protocol.text.redaction import masked_text

PLACEHOLDER = re.compile(r"__(?:EMAIL|ADDRESS|NAME)_\d+__")
#: Instances of systemd units look like mail addresses.
EMAIL = re.compile(
    r"(?<![\w.+-])([\w.+-]{1,64}@(?:[\w-]{1,63}\.){1,8}(?!(?:service|socket|timer|mount|scope|slice)\b)[A-Za-z]{2,24})"
    r"(?!\.?\w)"
)
IPV4 = re.compile(r"(?<![\d.])(\d{1,3}(?:\.\d{1,3}){3})(?!\d)")
IPV6 = re.compile(r"(?i)(?<![\w:])([0-9a-f]{1,4}(?::[0-9a-f]{0,4}){1,6}:(?:[0-9a-f]{1,4}|(?<=::)))(?!\w)")
#: The part of an address that is hidden. What follows shows which addresses share a subnet.
_IPV4_NETWORK = re.compile(r"^(\d+\.\d+)")
_IPV6_NETWORK = re.compile(r"(?i)^(?!fe80:)([0-9a-f]+(?::[0-9a-f]+){0,2})")
#: The second half of an IPv6 address, which may be made of the host's hardware address.
_IPV6_INTERFACE = re.compile(r"(?i)(?<=:)((?:[0-9a-f]+:){3}[0-9a-f]+)$")
#: What stands before or after the four numbers of a version, and never beside an address.
_BEFORE_VERSION = re.compile(r"(?i)(?:version\W{1,4}|\bv)$")
_AFTER_VERSION = re.compile(r"[+~][a-z\d]|-\d+(?:[+~]|ubuntu|deb|\.el\d|\.fc\d)|-r\d")
#: The value of ``llm_redact`` with which only secrets are hidden.
OFF = "off"


class Placeholders:
    """The replacements of one request; equal values get the same placeholder."""

    def __init__(self, names: Iterable[str], versions: Collection[str] = (), *, only_secrets: bool = False) -> None:
        """Initialize with the names to replace, in any case but not inside a longer word, and versions to keep."""
        choices = "|".join(re.escape(name) for name in sorted(set(names) - {""}, key=len, reverse=True)) or "(?!)"
        self._names = re.compile(rf"(?i)__[A-Z]+_\d+__|(?<![^\W_])({choices})(?![^\W_])")
        self._versions, self._only_secrets = versions, only_secrets
        self._by_value: dict[str, str] = {}

    @classmethod
    def as_configured(cls, names: Iterable[str], redact: str, versions: Collection[str] = ()) -> Self:
        """Return the replacements of names under the setting ``llm_redact``."""
        words = [word.strip() for word in redact.split(",")]
        return cls([*names, *words], versions, only_secrets=redact.strip().lower() == OFF)

    def hide(self, text: str) -> str:
        """Return a text with placeholders."""
        text = masked_text(text)
        if self._only_secrets:
            return text
        text = self._replace(EMAIL, "EMAIL", text)
        text = IPV6.sub(self._hide_ipv6, IPV4.sub(self._hide_ipv4, text))
        return self._replace(self._names, "NAME", text)

    def restore(self, text: str) -> str:
        """Return a text with the original values. Secrets stay hidden: an answer goes into mails and commands."""
        values = {placeholder: value for value, placeholder in self._by_value.items()}
        return PLACEHOLDER.sub(lambda match: values.get(match[0], match[0]), text)

    def _hide_ipv4(self, match: re.Match[str]) -> str:
        before = match.string[max(match.start() - 16, 0) : match.start()]
        is_version = _BEFORE_VERSION.search(before) or _AFTER_VERSION.match(match.string, match.end())
        if is_version or match[0] in self._versions or not _identifies_host(match[0]):
            return match[0]
        return self._replace(_IPV4_NETWORK, "ADDRESS", match[0])

    def _hide_ipv6(self, match: re.Match[str]) -> str:
        if not _identifies_host(match[0]):
            return match[0]
        return self._replace(_IPV6_INTERFACE, "ADDRESS", self._replace(_IPV6_NETWORK, "ADDRESS", match[0]))

    def _replace(self, pattern: re.Pattern[str], kind: str, text: str) -> str:
        def replacement(match: re.Match[str]) -> str:
            if not match[1] or PLACEHOLDER.fullmatch(match[1]):
                return match[0]
            placeholder = self._by_value.setdefault(match[1], f"__{kind}_{len(self._by_value) + 1}__")
            return text[match.start() : match.start(1)] + placeholder + text[match.end(1) : match.end()]

        return pattern.sub(replacement, text)


def map_texts(value: Any, change: Callable[[str], str], kept_keys: Collection[str] = ()) -> Any:
    """Apply a function to each text of a JSON value, including the keys other than ``kept_keys``."""
    if isinstance(value, dict):
        return {
            key if key in kept_keys else map_texts(key, change): map_texts(item, change, kept_keys)
            for key, item in value.items()
        }
    if isinstance(value, list | tuple):
        return [map_texts(item, change, kept_keys) for item in value]
    return change(value) if isinstance(value, str) else value


def _identifies_host(text: str) -> bool:
    """Return whether a text is an address, and none that is the same at every site, as a netmask is."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return False
    is_common = address.version == 4 and (address.is_link_local or text.startswith(("255.", "0.")))
    return not (is_common or address.is_loopback or address.is_unspecified or address.is_multicast)
