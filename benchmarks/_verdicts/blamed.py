"""The updates that a mail or a story blames, read from its words as an admin would read them."""

import re
import shlex

_NAME = r"[a-z0-9][^\s,()]*"
#: Only its first digit can match ``\d``; otherwise a list of versions would match in exponentially many ways.
_VERSION = r"[^\s,\d]*\d[^\s,]*"
_AND = r"(?:, and |, | and )"
_UPDATES = rf"{_NAME}(?: {_VERSION})?(?:{_AND}{_NAME} {_VERSION})*"
_LIKELY_SUSPECT = r"\((?:very )?likely[^)]*\)"
#: A list in a record; a package that is as likely as the first suspect has no version there.
_IN_RECORD = rf"{_NAME}(?: {_VERSION})?(?:{_AND}(?:\d+ more|{_NAME}(?: {_VERSION})?))*"
#: Each has a list of updates as its group. Candidates, and what is "possible", "suspected" or "a guess", blame none.
_CHARGES = (
    # The field Cause, whose label stands only before its first value, and a headline.
    rf"(?<!\S)(?<!broke )(?!broke )({_IN_RECORD}) \((?:confirmed|likely)\b",
    rf"failing after the update of ({_NAME})",
    # The reason of a hold.
    rf"(?<!\S)({_NAME} {_VERSION}) (?:broke \S+(?:, \S+)* \(confirmed|caused a regression on)",
    # The sentences of releases before 0.9.0.
    rf"[Tt]he (?:likely update|likely cause|cause) is (?:among )?(?!not |unknown|one of )({_UPDATES})",
    rf"likely from ({_NAME})",
    rf"Suspect: ({_UPDATES}) {_LIKELY_SUSPECT}",
    rf"{_LIKELY_SUSPECT}\. As likely: ({_NAME}(?:{_AND}{_NAME})*)",
)


def offers(text: str) -> list[list[str]]:
    """Return the words of each downgrade that a text offers, without the program's name."""
    commands = re.findall(r"'nanny-ops (patch downgrade [^\s']+ [^']+)'", " ".join(text.split()))
    return [shlex.split(command) for command in commands]


def updates(text: str) -> set[str]:
    """Return the packages that a text calls likely or the cause, and those whose downgrade it offers by name."""
    names = _listed(text, *_CHARGES)
    for words in offers(text):
        if "--search" not in words:
            names.update(word.partition("=")[0] for word in words[3:] if re.fullmatch(_NAME, word))
    return names


def held(text: str) -> set[str]:
    """Return the packages that a text lists under Held, or keeps from other guests."""
    return _listed(
        text,
        rf"[Oo]ther guests and hosts (?:do not get|skip) ({_UPDATES})",
        rf"\bHeld: ({_NAME} {_VERSION}(?:{_AND}{_NAME} {_VERSION})*)",
        rf"(?<!\S)({_IN_RECORD}), until (?:a newer version|the faulty update)",
    )


def _listed(text: str, *patterns: str) -> set[str]:
    lists = [found for pattern in patterns for found in re.findall(pattern, " ".join(text.split()))]
    names = {update.split()[0].rstrip(".:") for found in lists for update in re.split(_AND, found)}
    return {name for name in names if not name.isdigit()}  # as in "and 3 more"
