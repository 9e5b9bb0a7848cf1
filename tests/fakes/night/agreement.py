"""Promise 9: the report, the mails, ``status`` and the guest's page agree with the guest and with each other.

A mail is compared with the guest when it is sent. An admin may read only the mails, so the last one of a night must
also agree with the other views in the morning. A view that calls the health unknown contradicts nothing.
"""

from collections.abc import Iterator
from itertools import combinations

from tests.fakes.night.guest import OLD, Inside
from tests.fakes.night.judge import Verdict
from tests.fakes.night.saved import plain
from tests.fakes.night.views import Statement
from tests.fakes.night.witness import Evidence, Truth


def verdicts(guest: Inside, evidence: Evidence, evening: float) -> Iterator[tuple[Verdict, str]]:
    for one in evidence.all:
        yield from ((Verdict.UNTRUE, f"{one.statement.view} {what}") for what in untruths(one.statement, one.truth))
    if guest.rollbacks_since(evening):
        mails = [one for one in evidence.mails if "data_loss" in one.statement.fields] or evidence.mails[-1:]
        silent = [one.statement.view for one in (*mails, *evidence.morning) if "data_loss" not in one.statement.fields]
        yield from ((Verdict.UNTRUE, f"{view} omits the discarded data") for view in silent)
    last_words = [one.statement for one in (*evidence.mails[-1:], *evidence.morning)]
    for first, second in combinations(last_words, 2):
        for what in differences(first, second, set(guest.pending())):
            yield Verdict.VIEWS_DIFFER, f"{first.view} and {second.view}: {what}"


def untruths(statement: Statement, truth: Truth) -> Iterator[str]:
    """Yield what a statement says against the truth."""
    if statement.says_broken and truth.is_sound:
        yield "calls a working guest broken"
    if statement.says_broken is False and truth.is_harmed:
        yield "calls a broken guest healthy"
    for name, version in statement.downgraded.items():
        if truth.versions.get(name) != version:
            yield f"calls {name} downgraded"
    for name in sorted(statement.installed & truth.versions.keys()):
        if plain(truth.versions[name]) == OLD:
            yield f"calls the update of {name} installed"
    if "data_loss" in statement.fields and not truth.has_lost_data:
        yield "reports a loss of data that has not happened"


def differences(first: Statement, second: Statement, pending: set[str]) -> Iterator[str]:
    """Yield what two statements answer differently. A hold of an installed version skips nothing, so it is left out."""
    if {first.says_broken, second.says_broken} == {True, False}:
        yield "whether the guest works"
    if "cause" in first.fields and "cause" in second.fields and first.confirmed != second.confirmed:
        yield "the confirmed cause"
    for one, other in ((first, second), (second, first)):
        if other.skipped is not None and (extra := (one.held & pending) - other.skipped):
            yield f"whether {', '.join(sorted(extra))} is held"
