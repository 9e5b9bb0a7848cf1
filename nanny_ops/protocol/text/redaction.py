"""The one list of secrets that are masked; each character becomes a star, so that offsets and limits stay valid.

The agent's client applies the list to all that it sends. Code that shortens a text masks it first, because the cut may
remove the word that marks a secret. The control plane applies the list again, for playbooks and NannyAgent.

A pattern must take linear time: a repetition is bounded, unless nothing behind it can fail.
"""

import re
from collections.abc import Collection
from typing import Any, BinaryIO

#: Values that are no secrets: a version as in ``passwd=1:4.13``, a path, and the words of an error message.
_READABLE = (
    r"(?:\d{1,2}:)?\d{1,8}\.\d|/(?:etc|usr|var|run|root|home|opt|srv|tmp|dev)/"
    r"|(?:yes|no|true|false|null|none|is|was|not|must|or|and|option|argument)[.,;:)]{0,2}(?![^\s\"'}])"
)
_QUOTE = r"""(?:\\?["'])"""
#: A value in quotes, or a word. Punctuation ends a word only before a space, a bracket or the next ``name=``.
_VALUE = (
    rf"""{_QUOTE}?(?!{_READABLE})((?<=")(?![ ,}}\]])[^"\n]{{0,511}}[^"\n\\]|(?<=')(?![ ,)\]])[^'\n]{{1,512}}"""
    r"""|(?<!["'])(?:[^\s\0"',;&\\]|[',;&\\](?![\s\0"',)\]}]|\Z|\w{1,32}=)){1,4096})"""
)
_EQUALS = rf"{_QUOTE}?[ \t]{{0,4}}=>?[ \t]{{0,4}}"
_COLON = rf"(?:{_QUOTE}?[ \t]{{0,4}}:[ \t]{{1,4}}|{_QUOTE} ?:(?={_QUOTE}))"
_NAMED = r"(?:passwords?|passwd(?<!/etc/passwd)|passphrase|secrets?|tokens?(?<!pveapitoken)|(?:api|access)[_-]?keys?)"
_SHORT = (
    r"(?:[_-]key(?<!primary_key)(?<!foreign_key)(?<!public_key)(?<!routing_key)(?<!cache_key)(?:_base)?|_salt"
    r"|pass(?<![^\W_]pass)|pwd(?<![^\W_]pwd)(?!=/)|psk(?<!\wpsk)|privatekey|presharedkey|credentials?)"
)
_OPTION = r"--(?!no-|ask-|bypass)[\w-]{0,24}(?:password|passwd|pass|secret|token|api-key)"
_PREFIXES = "sk_live_ rk_live_ ghp_ gho_ ghu_ ghs_ ghr_ github_pat_ glpat- xoxa- xoxb- xoxp- xoxr- xoxs- hvs. AIza"
_KEY = r"-----BEGIN [A-Z ]{0,32}PRIVATE KEY(?: BLOCK)?-----"
_LOWER, _EXACT = True, False
#: For each form: words of which the text must contain one, whether to match in lower case, and the pattern, whose only
#: group is the secret. Ignoring case takes four times as long as a lower-case copy.
SIGNS = tuple(
    (marks.split(), in_lower, re.compile(pattern))
    for marks, in_lower, pattern in (
        # Names and their values; the comma is that of PHP and of a list of arguments.
        ("pass secret token key", _LOWER, rf"{_NAMED}(?:{_EQUALS}|{_COLON}|' ?, ?(?=')){_VALUE}"),
        ("key _salt pass pwd psk credential", _LOWER, rf"{_SHORT} ?= ?{_VALUE}"),
        ("_KEY _PASS _PWD _SALT", _EXACT, rf"_(?:KEY|KEY_BASE|PASS|PWD|SALT){_COLON}{_VALUE}"),
        ("--", _LOWER, rf"{_OPTION}(?:[ \0]{{1,8}}|=|\", ?(?=\"))(?!--){_VALUE}"),
        ("requirepass masterauth", _LOWER, rf"(?:requirepass|masterauth)[ \0]{{1,8}}{_VALUE}"),
        ("password identified", _LOWER, rf"(?:password|identified by) {{1,8}}(?='){_VALUE}"),
        ("define", _LOWER, rf"define ?\( ?.\w{{0,64}}(?:key|salt|pass|password|secret|token){_QUOTE} ?, ?{_VALUE}"),
        ("key> password> secret> token>", _LOWER, r"<\w{0,32}(?:key|password|secret|token)>(\w[^<\n]{0,511})"),
        # Addresses. The second is a URL that was cut before its "@", and the third a data source name of Go.
        ("://", _EXACT, r'://[^\s/:@]{0,255}:([^\s/"]{1,255})@(?!sha256:)'),
        ("://", _EXACT, r'(?m)://[\w.%-]{1,255}:(?!\d{1,5}\b)([^\s/@"]{2,255})$'),
        ("@tcp @unix( @/", _EXACT, r':(?<=\w:)([^\s"/][^\s"]{0,127}?)@(?:tcp[46]?\(|unix\(|/\w)'),
        ("key= sig=", _LOWER, r"""[?&](?:key|sig)=([^\s"'&\\]+)"""),
        ("/bot", _EXACT, r"/bot\d{5,16}(?::|%3A)([\w-]+)"),
        ("/webhooks/ hooks.slack.com", _EXACT, r"(?:/webhooks/\d{5,24}|hooks\.slack\.com/services)/([\w/-]+)"),
        # Headers.
        ("authorization", _LOWER, rf"authorization(?:{_EQUALS}|{_COLON}|:){_QUOTE}?(?:bearer|basic|token) {_VALUE}"),
        ("bearer", _LOWER, r"bearer {1,8}(?![a-z]{1,16}(?![\w~+/-]))([\w.~+/=-]{8,})"),
        ("PVEAPIToken=", _EXACT, r"PVEAPIToken=[^\s=]{1,255}=(\S{1,255})"),
        # Arguments of clients.
        ("mysql mariadb", _EXACT, rf"(?:mysql|mariadb)(?<!lib/mysql)[\w-]{{0,8}}(?=[ \0]).{{0,200}}?[ \0]-p{_VALUE}"),
        ("sshpass redis-cli", _EXACT, rf"(?:sshpass -p ?|redis-cli\b.{{0,200}}? -a ){_VALUE}"),
        ("curl", _EXACT, rf"curl(?= ).{{0,200}}? (?:-u|--user) {_VALUE}"),
        # Secrets with a form of their own. OpenSSH has key types such as sk-ecdsa-sha2-nistp256.
        *(
            (prefix, _EXACT, rf"({re.escape(prefix)}(?<!\w{re.escape(prefix)})[\w-]{{16,}})")
            for prefix in ("nsk_", "nop_", *_PREFIXES.split())
        ),
        ("sk-", _EXACT, r"(sk-(?<![\w-]sk-)(?=[\w-]{0,64}(?:[A-Z]|[a-z\d]{20}))[\w-]{16,})"),
        ("AKIA ASIA", _EXACT, r"(A(?<!\wA)[KS]IA[A-Z0-9]{16})\b"),
        ("eyJ", _EXACT, r"(eyJ(?<![\w-]eyJ)[\w-]{8,2048}\.[\w.-]+)"),
        ("$", _EXACT, r"""(\$(?:[156y]|2[aby]|argon2id?)\$[^\s:"']{16,})"""),
        ("PRIVATE", _EXACT, rf"{_KEY}((?:[^-]|-(?!----)){{1,8192}})-----END"),
        ("PRIVATE", _EXACT, rf"{_KEY}((?:(?:\s|\\n){{1,16}}[\w+/=]{{16,128}}){{1,128}})"),
    )
)
#: Bytes of an unfinished line that are searched together with the next chunk.
MAX_LINE = 4096


def masked_text(text: str) -> str:
    """Replace everything that looks like a secret by stars; the length and the line ends stay the same."""
    exact = text.encode("ascii", "replace").decode()  # in lower case, some other letters become two
    lower, places = exact.lower(), []
    for marks, in_lower, sign in SIGNS:
        searched = lower if in_lower else exact
        if any(map(searched.__contains__, marks)):
            places += [match.span(1) for match in sign.finditer(searched)]
    pieces, done = [], 0
    for start, end in sorted(places):
        if end > done:
            hidden = text[max(start, done) : end]
            pieces += [text[done:start], "\n".join("*" * len(line) for line in hidden.split("\n"))]
            done = end
    return "".join([*pieces, text[done:]])


def masked(text: bytes) -> bytes:
    """Return :func:`masked_text` of bytes in any encoding."""
    return masked_text(text.decode("latin-1")).encode("latin-1")


def masked_json(value: Any, opaque: Collection[str] = ()) -> Any:
    """Mask each text of a JSON value, except in the fields that ``opaque`` names."""
    if isinstance(value, dict):
        return {name: part if name in opaque else masked_json(part, opaque) for name, part in value.items()}
    if isinstance(value, list | tuple):
        return [masked_json(part, opaque) for part in value]
    return masked_text(value) if isinstance(value, str) else value


def masked_piece(file: BinaryIO, offset: int, size: int) -> bytes:
    """Return at most ``size`` bytes of a file, masked with the text on both sides as context."""
    start = file.seek(max(0, offset - MAX_LINE))
    return masked(file.read(offset - start + size + MAX_LINE))[offset - start :][:size]


def masked_end(text: bytes, size: int) -> bytes:
    """Return the last ``size`` bytes, masked with the preceding text as context."""
    return masked(text[-size - MAX_LINE :])[-size:]


class Redactor:
    """Mask a text that arrives in pieces; at most one line is held back until it is complete."""

    def __init__(self) -> None:
        """Start without any text."""
        self._held = b""

    def feed(self, chunk: bytes) -> bytes:
        """Add a piece and return the text that is complete."""
        text = self._held + chunk
        cut = text.rfind(b"\n") + 1 or max(0, len(text) - MAX_LINE)
        if len(text) - cut > MAX_LINE:
            cut = len(text) - MAX_LINE
        self._held = text[cut:]
        return masked(text[:cut])

    def flush(self) -> bytes:
        """Return the rest."""
        held, self._held = self._held, b""
        return masked(held)
