"""What a mail, ``status`` and the guest's page each say of a guest, in one shape.

All three show the labelled fields of ``docs/reference/condition.md``. ``status`` prints the overview of the API.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from nanny_ops.control.notifications.message import Message
from nanny_ops.protocol.result_record import LABELS
from tests.fakes.night import mailbox
from tests.fakes.night.console import text_of
from tests.fakes.night.guest import Inside

_NAME_OF_LABEL = {label: name for name, label in LABELS.items()}
_LABELLED = re.compile(rf" *({'|'.join(LABELS.values())}): +(.*)")
_BROKEN = re.compile(r"needs repair|has a regression|has a failure|crashes|still fails", re.IGNORECASE)
_WORKS = re.compile(r"\bhealthy\b|(?<!not )\brepaired\b|health check passed", re.IGNORECASE)
_UNKNOWN = re.compile(r"health (is )?unknown", re.IGNORECASE)
_PACKAGE, _VERSION = r"[a-z][\w.+:-]*", r"\d[\w.-]*\w"
_UPDATE = re.compile(rf"({_PACKAGE}) {_VERSION}")
_DOWNGRADE = re.compile(rf"({_PACKAGE}) (?:from )?{_VERSION} to ({_VERSION})")
_CONFIRMED = re.compile(r"(?<!not )\bconfirmed\b")


@dataclass(frozen=True)
class Statement:
    """One view of one guest."""

    view: str
    headline: str = ""
    #: The values of each field, by its name.
    fields: dict[str, list[str]] = field(default_factory=dict)
    #: Whether it lists each fault, so that its silence means that the guest works.
    is_complete: bool = False
    #: The pending updates that it marks as held; None for a view without such a list.
    skipped: frozenset[str] | None = None

    @property
    def says_broken(self) -> bool | None:
        """None if it leaves that open."""
        words = " ".join([self.headline, *self.fields.get("status", ())])
        if _BROKEN.search(words):
            return True
        return None if _UNKNOWN.search(words) or not (self.is_complete or _WORKS.search(words)) else False

    @property
    def held(self) -> set[str]:
        return _packages(self.fields.get("held", ())) | (self.skipped or set())

    @property
    def confirmed(self) -> set[str]:
        """The updates that it names before that word."""
        values = [*self.fields.get("cause", ()), *self.fields.get("held", ())]
        return _packages(value[: found.start()] for value in values if (found := _CONFIRMED.search(value)))

    @property
    def installed(self) -> set[str]:
        """The words of that field, among which are the names of some packages."""
        return set(re.findall(r"[\w.+-]+", " ".join(self.fields.get("installed", ()))))

    @property
    def downgraded(self) -> dict[str, str]:
        """The version to which each package is said to be downgraded."""
        return dict(_DOWNGRADE.findall(" ".join(self.fields.get("downgraded", ()))))


def of_mail(mail: Message, guest: Inside) -> Statement | None:
    """Return what a mail says of a guest; None if it has no record of it. A report speaks of each guest."""
    view = f"the mail {mail.title!r:.70}"
    if mail.type == "digest":
        items = [item for item in re.split(r"\n(?=\S)", mail.body) if item.startswith(f"- {guest.name} (")]
    else:
        items = list(mailbox.passages(mail))
    for item in items:
        headline, *lines = item.splitlines() or [""]
        if mailbox.names(headline, guest) and (fields := _fields(lines)):
            return Statement(view, headline, fields)
    return Statement(view, is_complete=True) if mail.type == "digest" else None


def of_status(overview: dict[str, Any], guest: Inside, guest_id: str) -> Statement:
    items = [item for item in (*overview["attention"], *overview["handled"]) if item["target_id"] == guest_id]
    headlines = [item["title"] for item in items] + ["needs repair"] * (guest.name in overview["to_repair"])
    fields = {one["name"]: one["values"] for item in items if item["record"] for one in item["record"]["fields"]}
    skipped = frozenset(update.split()[0] for update, names in overview["held"].items() if guest.name in names)
    return Statement("status", " ".join(headlines), fields, is_complete=True, skipped=skipped)


def of_page(markup: str) -> Statement:
    story = _between(markup, 'id="story">', "<section")
    headline = text_of(_between(markup, 'id="guest-status"', "</div>") + _between(story, "<strong>", "</strong>"))
    fields = {
        name: [text_of(value) for value in re.split("</p>|</pre>", values)[:-1]]
        for name, values in re.findall(r'<dd data-field="(\w+)">(.*?)</dd>', story, re.DOTALL)
    }
    rows = re.findall(r'<th scope="row">(.*?)</th>(.*?)</tr>', _between(markup, 'id="updates"', "</section"), re.DOTALL)
    skipped = frozenset(text_of(name) for name, cells in rows if "held" in text_of(cells).split())
    return Statement("the guest's page", headline, fields, is_complete=True, skipped=skipped)


def _fields(lines: Iterable[str]) -> dict[str, list[str]]:
    """Return the fields of a text, in which each further value of a field is indented more than any label."""
    fields: dict[str, list[str]] = {}
    values: list[str] = []
    for line in lines:
        if line.startswith(" " * 3):
            values.append(line.strip())
        elif found := _LABELLED.fullmatch(line):
            values = fields.setdefault(_NAME_OF_LABEL[found[1]], [])
            values.append(found[2])
        else:
            values = []
    return fields


def _packages(values: Iterable[str]) -> set[str]:
    return {name for value in values for name in _UPDATE.findall(value)}


def _between(text: str, start: str, end: str) -> str:
    return text.partition(start)[2].partition(end)[0]
