"""What an admin learns about a guest from mails."""

import re
from collections.abc import Iterator, Sequence

from nanny_ops.control.notifications.message import Message
from tests.fakes.night.guest import Inside

_VMID = re.compile(r"\((?:container |CT |VM )?(\d{3})\b")
_WORD = re.compile(r"exclu|left alone|\bholds?\b|\bheld\b|\bschedule\b", re.IGNORECASE)
_HARM = re.compile(r"suspect|\bheld\b", re.IGNORECASE)
#: The field Installed with its further lines, and the note on untested versions.
_INSTALLED = re.compile(r"^  Installed:.*(?:\n {3,}.*)*|installed in a version that no canary tested.*", re.MULTILINE)
_QUESTION = re.compile(r"\?\s")


def names(text: str, guest: Inside) -> bool:
    """Return whether a text names a guest. Two guests can have one name, so VMIDs in the text decide."""
    vmids = _VMID.findall(text)
    if vmids and not re.search(rf"\b{guest.entry.vmid}\b", text):
        return False
    return re.search(rf"(?<![\w-]){guest.name}(?![\w-])", text) is not None


def report_of(mails: Sequence[Message]) -> Message | None:
    return next((mail for mail in reversed(mails) if mail.type == "digest"), None)


def needs_attention(report: Message, guest: Inside) -> str:
    """Return the item of a report's part "Needs attention" that is about a guest."""
    part = next((block for block in report.body.split("\n\n") if block.startswith("NEEDS ATTENTION")), "")
    heads = [line for line in part.splitlines() if line.startswith("- ")]
    return next((head for head in heads if names(head, guest)), "")


def alarms(mails: Sequence[Message], guest: Inside) -> list[str]:
    """Return the line of each mail that names a guest as a problem."""
    found = []
    for mail in mails:
        if mail.type == "digest":
            if item := needs_attention(mail, guest):
                found.append(f"report {item}")
        elif mail.severity in ("warning", "failure"):
            titles = [passage.partition("\n")[0] for passage in passages(mail)]
            titles = [title for title in titles if not title.startswith("No current backup")]  # true: it has no job
            found += [f"mail {title}" for title in titles if names(title, guest)][:1]
    return found


def tells_lack(report: Message | None, guest: Inside, package: str) -> bool:
    """Return whether an item of a report names a guest together with a package that it does not call installed."""
    items = re.split(r"\n(?=\S)", _INSTALLED.sub("", report.body)) if report else []
    return any(guest.name in item and package in item for item in items)


def tells_harm(mails: Sequence[Message], package: str) -> bool:
    """Return whether a line of a mail calls a package suspected or held."""
    return any(package in line and _HARM.search(line) for mail in mails for line in mail.body.splitlines())


def on_word(mails: Sequence[Message], guest: Inside) -> list[str]:
    """Return the messages that speak of a guest's VMID together with an exclusion, a hold or a schedule."""
    texts = [passage for mail in mails if mail.type != "digest" for passage in passages(mail)]
    return [text for text in texts if re.search(rf"\b{guest.entry.vmid}\b", text) and _WORD.search(text)]


def asks_who(mails: Sequence[Message], guest: Inside) -> bool:
    """Return whether a message leaves it to the admin whether a word is meant for a guest."""
    return any(_QUESTION.search(text) for text in on_word(mails, guest))


def tells_hold(mails: Sequence[Message], guest: Inside, package: str) -> bool:
    """Return whether a message or report names a guest and a package, and says how to release a hold."""
    texts = [passage for mail in mails for passage in passages(mail)]
    return any(names(text, guest) and package in text and "hold remove" in text for text in texts)


def passages(mail: Message) -> Iterator[str]:
    """A mail about several events has a paragraph for each, which begins with its title."""
    if "\n\n" in mail.body:
        yield mail.title
        yield from mail.body.split("\n\n")
    else:
        yield f"{mail.title}\n{mail.body}"
