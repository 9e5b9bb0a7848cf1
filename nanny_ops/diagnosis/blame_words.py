"""The sentences for the answer of ``blame``, which stories, dry runs and investigations share."""

from collections.abc import Iterable, Sequence

from nanny_ops.diagnosis import foreign_words
from nanny_ops.diagnosis.blame import Blame, judge
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.regression import Regression, SuspectedUpdate
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.text.shortening import shortened
from nanny_ops.protocol.updater import spelled_out

#: The updates that a sentence names, and the characters of a quote in a line.
NAMED, MAX_QUOTE = 6, 200


def cause(blame: Blame) -> str:
    """Return a sentence on the update, if any is suspected, then the reason, and who else has installed it."""
    return f"{judgement(blame)} {installer(blame)}".strip()


def installer(blame: Blame) -> str:
    """Return the sentence on who has installed the closest foreign suspect; empty without one."""
    first = blame.first_foreign
    return foreign_words.installation(first.name, first.foreign) if first and first.foreign else ""


def judgement(blame: Blame) -> str:
    """Return the cause without the installer."""
    if blame.level == "note":
        return blame.reason
    if blame.likely:
        return f"The likely cause is {_named(blame.likely[0].name, blame.likely[0].version)}. {blame.reason}"
    if not blame.suspects:
        return "It still fails, although each suspected version has been replaced."
    return f"{one_of(_one_per_source(blame.suspects), is_certain=blame.level == 'regression')} {blame.reason}"


def one_of(versions: Sequence[tuple[str, str]], *, is_certain: bool = True) -> str:
    """Return the sentence on suspects of which none stands out; it ``is_certain`` if the patch is to blame."""
    names = [_named(*version) for version in versions]
    if len(names) == 1:
        return f"If an update is the cause, it is {names[0]}."
    start = "It is" if is_certain else "If an update is the cause, it is"
    return f"{start} one of these: {first_of(names, NAMED)}."


def line(symptom: Regression) -> str:
    """Return one line with a symptom, its cause and its log."""
    quote = f" Its log: {shortened(symptom.quote, MAX_QUOTE)}" if symptom.quote else ""
    return f"{symptom.text} {cause(judge(symptom))}{quote}"


def _named(name: str, version: str) -> str:
    return f"{spelled_out(name)} {short(version)}".strip()


def _one_per_source(updates: Iterable[SuspectedUpdate]) -> list[tuple[str, str]]:
    found: dict[str, tuple[str, str]] = {}
    for one in updates:
        found.setdefault(one.update, (one.name, one.version))
    return list(found.values())
