"""Recognise the page with which an application asks to be set up, as it does after it has lost its data.

Such a page rolls a guest back, so a mere mention is not enough: a login page may link to a setup guide, and a blog may
have an article on an installation.
"""

import html
import re
from urllib.parse import urlsplit

#: Characters of text up to which a page says only one thing.
_SHORT = 400
_SEGMENT = re.compile(
    r"(install(er|ation)?|(initial|first)?[-_]?setup([-_](config|database|wizard|admin))?|(install[-_]?)?wizard"
    r"|onboarding|first[-_]?(run|start|user)|create[-_]?admin)(\.[a-z]{3,4})?"
)
#: An installer often migrates the data too, and a manual has a chapter on it.
_OTHER_SEGMENT = re.compile(r"upgrad|updat|migrat|log-?in|sign-?in|2fa|mfa|^(docs?|help|guides?|manual|blog|posts?)$")
#: A whole title or heading, or a part of it between dashes, with at most a name of two words.
_HEADING = re.compile(
    r"([\w.]+ ){0,2}(setup|installation|installer|onboarding)( wizard| assistant)?"
    r"|(set ?up|install)( [\w.]+)?|initial configuration|setup configuration file|first (run|start)"
)
_INVITATION = re.compile(
    r"(create|set up|register) (an? |the |your )?(new )?(first|initial|admin(istrat(or|ion|ive))?|owner|super ?user)"
    r"( admin(istrator)?)? (account|user)|create (an?|the|your)( first)? admin(istrator)?\b"
    r"|(setup|installation) wizard|(initial|first[- ](time|run)) setup|(is not|not yet|has not been) (installed|set up)"
    r"|(complete|finish|begin|start) (the )?(setup|installation)|set up the wiki|no users? (exists?|found|yet)"
)
#: What a browser can install is no server.
_FOR_BROWSER = re.compile(r"\b(install (the |our |this |as )?(web ?)?(app|pwa|extension)|home ?screen|browser)\b")
_LOGIN = re.compile(r"\b(log ?(in|on)|sign ?in|anmelden)\b")
#: The markup of a login form, in any language.
_LOGIN_FORM = re.compile(
    r"autocomplete=.?current-password|<form\b[^<>]*(log-?in|sign[-_]?in)"
    r"|<input\b[^<>]*(remember|value=.?(log|sign) ?in)"
)
_STARTING = re.compile(r"please wait|\bstarting\b|in progress|\b(upgrading|updating|migrating|initiali[sz]ing)\b")
_MIGRATION = re.compile(r"\b(upgrad|updat|migrat)")
_FLAG = re.compile(
    r'"((needs?|requires?)_?setup|setup_?(required|needed)|first_?run)": *true'
    r'|"((is_?)?installed|setup_?(complete|completed|done))": *false'
)
#: What is not shown, or stands beside the content.
_ASIDE = re.compile(
    r"<(script|noscript|style|template|svg|nav|aside|footer|select)\b.*?(</\1>|\Z)|<!--.*?(-->|\Z)", re.DOTALL
)
_TAG = re.compile(r"<[^<>]*(>|\Z)")


def is_address(url: str) -> bool:
    """Return whether the target of a redirect is a setup page, such as ``/wp-admin/install.php``."""
    try:
        parts = urlsplit(url.lower())
    except ValueError:
        return False
    segments = f"{parts.path}/{parts.fragment}".split("/")
    if any(_OTHER_SEGMENT.search(segment) for segment in segments):
        return False
    return any(_SEGMENT.fullmatch(segment) for segment in segments)


def is_content(body: str) -> bool:
    """Return whether the beginning of a page is that of a setup page."""
    body = body.lower()
    if body.lstrip().startswith("{"):
        return _FLAG.search(body) is not None
    body = _ASIDE.sub(" ", body)
    titles = _texts_of("title", body)[:1]
    headings = _texts_of("h1|h2|legend", body)[:3]
    if any(_LOGIN.search(text) or _MIGRATION.search(text) for text in (*titles, *headings)):
        return False
    passwords = len(re.findall(r"type=.?password", body))
    is_short = len(_text(body)) <= _SHORT
    if is_short and not passwords and _STARTING.search(_text(body)):
        return False
    if any(map(_names_setup, titles)):
        return True
    if _is_login(body, passwords) or not (passwords or is_short):
        return False
    text = _text(re.sub(r"<(a|button|li)\b.*?(</\1>|\Z)", " ", body, flags=re.DOTALL))
    if not passwords and _FOR_BROWSER.search(text):
        return False
    if _INVITATION.search(text):
        return True
    if not headings:  # the parts of such a text may be the entries of a menu
        return _HEADING.fullmatch(text.strip(" .!").removeprefix("welcome to ")) is not None
    return _names_setup(headings[0]) and not _FOR_BROWSER.search(headings[0])


def _is_login(body: str, passwords: int) -> bool:
    """Return whether a page has a login form; one that asks for a password twice creates an account."""
    if passwords == 1 and _LOGIN_FORM.search(body):
        return True
    return any(_LOGIN.search(text) for text in _texts_of("button", body))


def _names_setup(heading: str) -> bool:
    parts = re.split(r" [^\w\s]+ |[:|!,] ", heading)
    return any(_HEADING.fullmatch(part.strip(" .!").removeprefix("welcome to ")) for part in parts)


def _texts_of(tags: str, body: str) -> list[str]:
    return [_text(match[2]) for match in re.finditer(rf"<({tags})\b[^<>]*>(.*?)(</\1>|\Z)", body, re.DOTALL)]


def _text(markup: str) -> str:
    return " ".join(html.unescape(_TAG.sub(" ", markup)).split())
