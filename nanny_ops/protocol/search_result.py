"""The result record of several patches of one guest in one run: what they installed, held and discarded."""

from nanny_ops.protocol import data_loss, held_text, result_record
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.search import STOPS, SearchRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.updater import spelled_out

#: The headline of a guest that got no update after its rollback.
ROLLED_BACK = "rolled back after a failed update"
#: How many held packages a headline lists.
_IN_HEADLINE = 2


def of(search: SearchRecord) -> ResultRecord:
    """Return the record of the patches, without their first failure."""
    proofs = {(one.name, one.version): one.proof for one in search.held}
    has_lasting_failure = any(one.result == "loss_stays" for one in search.tries)
    is_cleared = not search.held and search.stop == "done" and bool(search.kept) and not has_lasting_failure
    found = result_record.of(
        headline(search),
        cause="not found: the failure did not recur, so no update is held" if is_cleared else held_text.causes(proofs),
        installed=counted(search.installed, "other update" if search.held else "update") if search.kept else None,
        held=held_text.held_by_proof(proofs),
        data_loss=discarded(search),
        note=why_stopped(search),
    )
    repairs = [one.repair.record() for one in search.tries if one.repair and one.is_rolled_back]
    return result_record.merged(found, *repairs)


def headline(search: SearchRecord) -> str:
    """Return how the patches began and ended, such as ``rolled back, then updated without demo-shop``."""
    names = first_of([spelled_out(one.name) for one in search.held], _IN_HEADLINE)
    updated = f"updated without {names}" if names else "updated"
    if search.rollbacks:
        return f"rolled back, then {updated}" if search.kept else ROLLED_BACK
    if any(one.on_clone and one.result == "failed" for one in search.tries):
        return f"failed on a clone, then {updated}" if search.kept else "not updated after a failed rehearsal"
    return updated if search.kept else "not updated"


def discarded(search: SearchRecord) -> list[str]:
    """Return the Data loss values of all rollbacks."""
    known = [period for one in search.tries for period in data_loss.periods(one.discarded_from, one.discarded_seconds)]
    return data_loss.describe(known, search.rollbacks, search.discarded_seconds)


def why_stopped(search: SearchRecord) -> list[str]:
    """Return why no further patch followed; empty if none was needed, or one still runs."""
    return [phrases.value(text) for text in (STOPS.get(search.stop, ""), search.detail) if text]
