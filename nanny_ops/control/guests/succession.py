"""Carry the admin's word to where its guests have turned up, and tell the admin. It runs after a report is stored."""

from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.guests import identity, notice, recognition, schedule_numbers
from nanny_ops.control.guests.admin_word import Words
from nanny_ops.control.guests.identity import Identity, Known
from nanny_ops.control.guests.recognition import Recognised, Recognition, Source
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.guests.store.record_store import Record
from nanny_ops.protocol.pve.guest import GuestTasks

#: How much later than one node another may report the same moment: three readings at the default interval.
REPORT_LAG = timedelta(minutes=15)


def after_report(tx: Tx, source: Source, found: Recognition, now: datetime) -> list[Change]:
    """Apply what a report has shown to the words on its guests; return the messages."""
    changed = {vmid: guest for vmid, guest in found.guests.items() if _may_affect_word(guest)}
    if not changed:
        return []
    words = Words(tx, source.team_id, now)
    notices: list[Change] = []
    for vmid, record in record_store.in_scope(tx, source.scope, changed).items():
        notices += _of_guest(tx, words, record, changed[vmid])
    schedule_numbers.settle(tx, source.team_id)
    return notices


def after_loss(tx: Tx, team_id: str, guest_ids: Collection[str], now: datetime) -> list[Change]:
    """Remember that guests were missing from a complete list; return the messages."""
    if not guest_ids:
        return []
    words = Words(tx, team_id, now)
    notices = []
    for record in record_store.with_ids(tx, team_id, guest_ids):
        record_store.put_signs(tx, record.id, replace(record.signs, was_gone=True))
        # Tags are not lost with a guest: a backup has them, and short-lived guests with a tag would fill the mailbox.
        word = words.on(replace(record, signs=replace(record.signs, tags="")))
        copies = _copies(tx, record)
        if word and all(word.without(words.on(copy)) for copy in copies):
            notices.append(notice.gone(tx, record, word))
        if len(copies) == 1 and _has_replaced(tx, copies[0], now):
            recognition.vacate(tx, record, now)
            record_store.hand_over_history(tx, record, copies[0])
            schedule_numbers.settle(tx, team_id)
    return notices


def before_merge(tx: Tx, old: str, new: str, now: datetime) -> None:
    """Leave one record for each VMID that two scopes share, unless both are of one guest."""
    moving = record_store.in_scope(tx, old)
    if not moving:
        return
    for vmid, staying in record_store.in_scope(tx, new, moving).items():
        pair = sorted((moving[vmid], staying), key=lambda record: (record.gone_at is None, record.updated_at))
        outdated, current = pair
        if current.reported_by == old and current.node != staying.node and staying.gone_at is None:
            outdated, current = current, staying  # a node must be emptied to join, whatever it has reported last
        if _are_one_guest(outdated, current):
            first, second = sorted(pair, key=lambda record: (record.created_at, record.id))
            words = Words(tx, second.team_id, now)
            kept = replace(first, signs=second.signs)  # the merge keeps the first record
            words.give(words.on(second).without(words.on(kept)), kept)
            continue
        if outdated.gone_at is None and (word := Words(tx, outdated.team_id, now).on(outdated)):
            fleet_events.emit(tx, Place(outdated.team_id, new, None, ""), [notice.gone(tx, outdated, word)], now)
        recognition.vacate(tx, outdated, now)
        schedule_numbers.settle(tx, outdated.team_id)
    record_store.rescope(tx, old, new)


def before_deletion(tx: Tx, scope: str, now: datetime) -> None:
    """Keep the records with a word when their cluster is forgotten; its guests may be restored years later."""
    for record in record_store.in_scope(tx, scope).values():
        if Words(tx, record.team_id, now).on(record):
            recognition.vacate(tx, record, now)
            schedule_numbers.settle(tx, record.team_id)


def _copies(tx: Tx, original: Record) -> list[Record]:
    similar = record_store.resembling(tx, original.team_id, [original.signs])
    return [other for other in similar if other.gone_at is None and other.signs.copy_of == original.id]


def _has_replaced(tx: Tx, copy: Record, now: datetime) -> bool:
    """Return whether a guest may have seemed a copy only because its node reported before that of the original."""
    return now - copy.created_at <= REPORT_LAG and not record_store.has_patch(tx, copy.id)


def _are_one_guest(outdated: Record, current: Record) -> bool:
    has_left = outdated.gone_at is not None or outdated.node != current.node
    known = Known(id=outdated.id, signs=outdated.signs, has_vmid=True, has_left=has_left)
    return outdated.kind == current.kind and bool(identity.decide(current.signs, GuestTasks(), [known]).continued)


def _may_affect_word(guest: Recognised) -> bool:
    if guest.has_arrived or guest.decision.identity is Identity.SET_BACK:
        return True
    return guest.before is not None and guest.before.signs.name != guest.signs.name


def _of_guest(tx: Tx, words: Words, record: Record, found: Recognised) -> Iterator[Change]:
    verdict = found.decision.identity
    if found.before is not None:
        if found.before.vmid != record.vmid:
            words.audit_new_vmid(record)
        # A name or a tag may have carried a word. A tag that is missing without a restore was removed on purpose.
        tags = found.before.signs.tags if verdict is Identity.SET_BACK else record.signs.tags
        word = words.on(replace(record, signs=replace(found.before.signs, tags=tags)))
        lost = word.without(words.on(record))
        record = words.give(lost, record)
        if told := (word if found.has_arrived else lost):
            yield notice.kept(tx, verdict, record, found.before, told)
    others = record_store.with_ids(tx, record.team_id, {*found.decision.others, *found.predecessors} - {record.id})
    is_heir = verdict in {Identity.COPY, Identity.UNCLEAR}
    sources = [other for other in others if is_heir and other.id in found.decision.others]
    for other in sources:
        if lacking := words.on(other).without(words.on(record)):
            record = words.give(lacking, record)
            yield notice.kept(tx, verdict, record, other, lacking)
    for other in others:
        has_exchanged = found.before is not None and other.gone_at is None and other.id not in found.decision.others
        if other in sources or has_exchanged:
            continue
        if lacking := words.on(other).without(words.on(record)):
            yield notice.not_inherited(tx, record, other, lacking)
