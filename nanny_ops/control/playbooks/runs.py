"""Playbook runs: validation of new runs, and storage of what the runner reports."""

import hashlib
import json
import re
import uuid
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import request_key, tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import token_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.reach import summary
from nanny_ops.control.orders import lifecycle, order_service, output
from nanny_ops.control.orders.store import retention_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.pause import switch
from nanny_ops.control.playbooks import argument
from nanny_ops.control.playbooks import inventory as playbook_inventory
from nanny_ops.control.playbooks.catalogue import Entry
from nanny_ops.control.playbooks.folder import RunResult
from nanny_ops.control.playbooks.store import playbook_run_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.operation import GOOD, OPEN, Status
from nanny_ops.protocol.playbook import Origin
from nanny_ops.protocol.playbook_run import (
    PlaybookRunRequest,
    PlaybookScope,
    RunOutcome,
)
from nanny_ops.protocol.text.clock import EPOCH, SECOND, stamp
from nanny_ops.protocol.token import Scope

#: The type of a run's own events; the fleet's stream has only its beginning and its end.
EVENT = "playbook"
#: Maximum number of pending runs.
MAX_WAITING = 100
#: A line of sshd(8)'s known_hosts: names or a hash of one, the kind of the key, the key.
HOST_KEY = re.compile(r"[A-Za-z0-9.,:\[\]|+/=*_-]{1,1024} [a-z0-9@.-]{1,64} [A-Za-z0-9+/]{16,2800}={0,2}")
#: Seconds between two updates that mark a run as still followed.
PROGRESS_INTERVAL = 30
#: How long after its time limit a run that no control plane follows counts as lost.
ABANDONED_AFTER = timedelta(minutes=15)
#: How long the token outlives the run's time limit, since a run may be ended late.
TOKEN_GRACE = timedelta(minutes=5)


@dataclass(frozen=True, kw_only=True)
class Spec:
    """The spec of a run. ``digest`` covers the playbook's files, ``fingerprint`` all inputs of the run."""

    playbook: str
    origin: Origin
    digest: str
    fingerprint: str
    vars: dict[str, Any]
    limit: list[str]
    #: Addresses by name.
    new_hosts: dict[str, str]
    host_keys: list[str]
    check: bool
    checked_by: str
    unchecked_reason: str
    timeout_seconds: int

    @property
    def changes(self) -> bool:
        """Whether the run may change something: only then does it have a check, or a reason for having none."""
        return bool(self.checked_by or self.unchecked_reason)


@dataclass(frozen=True, kw_only=True)
class Progress:
    """The result of a run so far; the fields are those of ``PlaybookRun``."""

    hosts: dict[str, Any] = field(default_factory=dict)
    excluded: dict[str, str] = field(default_factory=dict)
    exit_code: int | None = None
    events: int = 0
    left_out: int = 0
    cancel_requested_at: str | None = None


def spec_of(run: StoredOrder) -> Spec:
    """Return the spec of a run."""
    return Spec(**run.request)


def progress_of(run: StoredOrder) -> Progress:
    """Return the result so far."""
    return Progress(**(run.result or {}))


def team_of(person: Person, request: PlaybookRunRequest) -> str:
    """Return the team whose hosts the run targets. Raises Forbidden, NotFound, ValidationFailed."""
    return person.team_for("admin", named=request.team_id)


def check_limit(tx: Tx, person: Person, request: PlaybookRunRequest) -> None:
    """Check that a limit names existing hosts; separate from placing the order, since a large fleet is slow to read.

    Raises Forbidden, NotFound, ValidationFailed.
    """
    team_id = team_of(person, request)
    _are_host_keys(request.host_keys)
    if request.limit or request.new_hosts:
        playbook_inventory.build(tx, team_id).add_new_hosts(_addresses(request)).only(request.limit)


def scope(tx: Tx, person: Person, request: PlaybookRunRequest) -> PlaybookScope:
    """Return the hosts that a run would target. Raises Forbidden, NotFound, ValidationFailed."""
    found = playbook_inventory.build(tx, team_of(person, request)).add_new_hosts(_addresses(request))
    hosts = found.only(request.limit)["all"]["hosts"]
    return PlaybookScope(hosts=list(hosts), excluded=found.excluded(request.limit))


def place(
    tx: Tx,
    person: Person,
    request: PlaybookRunRequest,
    entry: Entry,
    digest: str,
    home: str,
    terms: Settings,
    now: datetime,
    key: str = "",
) -> tuple[StoredOrder, bool]:
    """Order a run; return it, and whether it is new. The same ``key`` returns the same run for a day.

    Raises Forbidden, NotFound, ValidationFailed, and Conflict where a check must come first.
    """
    team_id, idempotency = team_of(person, request), request_key.read(person, key, request)
    if (earlier := order_service.find_repeated(tx, "playbook", idempotency, now)) is not None:
        return earlier, False
    argument.check(entry.playbook.options, request.vars, entry.playbook.required_one_of)
    if not request.check:
        switch.require_none(tx, team_id, now)
    if playbook_run_store.count_pending(tx, home) >= MAX_WAITING:
        raise Conflict(f"{MAX_WAITING} runs are already queued; cancel some, or wait.")
    spec = _draft(tx, team_id, request, entry, digest, now - timedelta(hours=terms.playbook_check_hours))
    run = StoredOrder(
        id=f"run-{uuid.uuid4()}",
        team_id=team_id,
        agent_id="",
        kind="playbook",
        status=Status.PENDING.value,
        target="fleet",
        script_id=spec.playbook,
        claim=home,
        request=vars(spec),
        created_by=person.id,
        created_at=now,
        updated_at=now,
        expires_at=NEVER,
        request_key=idempotency.name,
        request_digest=idempotency.digest,
    )
    lifecycle.create(tx, run)
    _emit(tx, run, "playbook.ordered", now)
    return run, True


def inventory(tx: Tx, run: StoredOrder) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the inventory of a run, and the hosts it leaves out. Raises ValidationFailed for a host that is gone."""
    spec = spec_of(run)
    found = playbook_inventory.build(tx, run.team_id).add_new_hosts(spec.new_hosts)
    return found.only(spec.limit), found.excluded(spec.limit)


def exclude(tx: Tx, run_id: str, excluded: dict[str, str], now: datetime) -> None:
    """Store which hosts a run leaves out, and log an event about them. Idempotent."""
    run = playbook_run_store.lock(tx, run_id)
    if run is None or excluded == progress_of(run).excluded:
        return
    lifecycle.change(tx, run, result=_result(run, excluded=excluded))
    if excluded:
        event_store.emit(tx, run, EVENT, {"kind": "excluded", "at": stamp(now), "message": summary(excluded)}, now)


def list_events(
    tx: Tx, person: Person, run_id: str, limit: int, offset: int, behind: int, now: datetime
) -> tuple[list[dict[str, Any]], int]:
    """Return a page of the events of a run, oldest first, and how many there are. Raises NotFound."""
    run = order_service.get(tx, person, run_id, "playbook")
    found = event_store.of_order(tx, run.id, behind, offset + limit, type_=EVENT)[offset:]
    page = [{"seq": event.seq, "run_id": run.id, **event.data} for event in found]
    if any(map(output.has_message, page)) and not output.admit(tx, person, run, "messages", now):
        page = [output.without_message(event) for event in page]
    return page, event_store.count_of_order(tx, run.id, behind, EVENT)


def stop(tx: Tx, run: StoredOrder, now: datetime) -> StoredOrder:
    """End a pending run, or have the runner end a running run. Idempotent. Raises Conflict if it has ended."""
    if run.status == Status.CANCELLED or progress_of(run).cancel_requested_at:
        return run
    if run.status not in OPEN:
        raise Conflict(f"The run is {run.status}.")
    lifecycle.log_audit(tx, run, "cancel", now)
    run = lifecycle.change(tx, run, result=_result(run, cancel_requested_at=stamp(now)))
    if run.status == Status.PENDING:
        return _end(
            tx, run, RunResult(outcome=RunOutcome.CANCELLED, reason="The run was cancelled before it started."), now
        )
    return run


def waits(run: StoredOrder, running: Sequence[StoredOrder]) -> bool:
    """Return whether a run that makes changes must wait for another such run of its team.

    The hosts that a playbook's patterns match are unknown before it runs, so the lock covers the whole team.
    """
    return spec_of(run).changes and any(spec_of(other).changes and other.team_id == run.team_id for other in running)


def begin(tx: Tx, run_id: str, now: datetime, scopes: Sequence[Scope] = ()) -> str | None:
    """Mark a run as running; return its token, empty without scopes, and None if it cannot begin now."""
    run = playbook_run_store.lock(tx, run_id)
    if run is None or run.status != Status.PENDING:
        return None
    tx.lock(f"playbook runs of {run.team_id}")
    if waits(run, playbook_run_store.running_elsewhere(tx, run.claim or "")):
        return None
    lifecycle.move(tx, run, Status.RUNNING, now, started_at=now)
    _emit(tx, run, "playbook.started", now)
    return issue_token(tx, run, scopes, now) if scopes else ""


def requeue(tx: Tx, run_id: str) -> None:
    """Make a run pending again whose supervisor never started."""
    if (run := playbook_run_store.lock(tx, run_id)) is not None:
        lifecycle.requeue(tx, run)


def ingest(tx: Tx, run_id: str, found: Sequence[dict[str, Any]], now: datetime) -> None:
    """Log events of a run and count them in its result, so that none is logged again after a restart."""
    if (run := playbook_run_store.lock(tx, run_id)) is not None:
        event_store.emit_all(tx, run, [(EVENT, event) for event in found], now)
        result = _result(run, events=progress_of(run).events + len(found))
        lifecycle.change(tx, run, result=result, updated_at=now)


def end(tx: Tx, run_id: str, result: RunResult, now: datetime) -> StoredOrder | None:
    """End a run and return it; None if it has ended before."""
    run = playbook_run_store.lock(tx, run_id)
    return None if run is None or run.status not in OPEN else _end(tx, run, result, now)


def abandon(tx: Tx, home: str, now: datetime) -> list[StoredOrder]:
    """End and return long overdue runs of other homes that no control plane follows any more."""
    before = now - ABANDONED_AFTER
    reason = "The control plane that executed it has stopped reporting; look there for its result."
    ended = [
        end(tx, run.id, RunResult(outcome=RunOutcome.UNKNOWN, reason=reason), now)
        for run in playbook_run_store.unattended(tx, before)
        if run.claim != home and (run.started_at or EPOCH) + spec_of(run).timeout_seconds * SECOND < before
    ]
    return [run for run in ended if run is not None]


def delete_old(tx: Tx, home: str, terms: Settings, now: datetime) -> list[str]:
    """Delete the runs of a home that are too old or too many; return their ids, to delete their folders."""
    before = now - timedelta(days=terms.playbook_keep_days)
    ids = playbook_run_store.old(tx, home, before, terms.playbook_keep_runs)
    retention_store.drop(tx, ids)
    return ids


def tidy_orphans(tx: Tx, present: Collection[str], terms: Settings, before: datetime, now: datetime) -> None:
    """For homes that are not ``present``, end the runs that wait since before an instant, and delete old ones."""
    gone = RunResult(
        outcome=RunOutcome.REFUSED, reason="Its control plane went down before it began; start the task again."
    )
    for home in playbook_run_store.homes(tx).difference(present):
        for run in playbook_run_store.open_of(tx, home):
            if run.status == Status.PENDING and run.created_at < before:
                end(tx, run.id, gone, now)
        delete_old(tx, home, terms, now)


def issue_token(tx: Tx, run: StoredOrder, scopes: Sequence[Scope], now: datetime) -> str:
    """Create a run's token, which acts for the run's author in its team; return its secret, which is not stored."""
    expires = now + timedelta(seconds=run.request["timeout_seconds"]) + TOKEN_GRACE
    owned = {"name": _token_name(run), "created_by": run.created_by, "team_id": run.team_id}
    return tokens.issue(tx, "operator", now, expires, scopes=sorted(set(scopes)), **owned)[1]


def revoke_tokens(tx: Tx, run: StoredOrder, now: datetime) -> None:
    """Revoke the tokens of a run."""
    token_store.revoke_named(tx, run.team_id, _token_name(run), now)


def _token_name(run: StoredOrder) -> str:
    return f"playbook {run.id}"


def _end(tx: Tx, run: StoredOrder, run_result: RunResult, now: datetime) -> StoredOrder:
    status = Status.COMPLETED if run_result.outcome.value in GOOD else Status.FAILED
    if run_result.outcome == RunOutcome.CANCELLED:
        status = Status.CANCELLED
    reason = f"{run_result.reason} {summary(progress_of(run).excluded)}".strip()
    detail = {"outcome": run_result.outcome.value, "reason": reason}
    event_store.emit(tx, run, EVENT, {"kind": "ended", "at": stamp(now), **detail}, now)
    revoke_tokens(tx, run, now)
    _emit(tx, run, "playbook.ended", now, **detail)
    result = _result(run, hosts=run_result.hosts, exit_code=run_result.exit_code, left_out=run_result.left_out)
    return lifecycle.move(tx, run, status, now, result=result, **detail)


def _result(run: StoredOrder, **changes: Any) -> dict[str, Any]:
    return vars(progress_of(run)) | changes


def _draft(tx: Tx, team_id: str, request: PlaybookRunRequest, entry: Entry, digest: str, since: datetime) -> Spec:
    """Return the spec of a run, with a check that succeeded since an instant. Raises Conflict, ValidationFailed."""
    playbook = entry.playbook
    fingerprint = _fingerprint(playbook.name, digest, request)
    checked_by = reason = ""
    if playbook.changes and not request.check:
        if not request.no_check_first:
            checked_by = _find_check(playbook_run_store.successful(tx, team_id, playbook.name, since), fingerprint)
        elif not (reason := request.reason.strip()) or "\0" in reason:
            raise ValidationFailed("reason: required for a run without a check.", field="reason")
    return Spec(
        playbook=playbook.name,
        origin=playbook.origin,
        digest=digest,
        fingerprint=fingerprint,
        vars=request.vars,
        limit=list(request.limit),
        new_hosts=_addresses(request),
        host_keys=request.host_keys,
        check=request.check,
        checked_by=checked_by,
        unchecked_reason=reason,
        timeout_seconds=request.timeout_seconds or playbook.timeout_seconds,
    )


def _find_check(runs: Sequence[StoredOrder], fingerprint: str) -> str:
    """Return the id of the first check with this fingerprint. Raises Conflict."""
    for run in runs:
        spec = spec_of(run)
        if spec.check and spec.fingerprint == fingerprint:
            return run.id
    raise Conflict(
        "No check of this playbook with these variables and hosts has succeeded recently, or its files have changed "
        "since; start it with 'check' first, or with 'no_check_first' and a reason."
    )


def _are_host_keys(lines: Sequence[str]) -> None:
    for line in lines:
        if not HOST_KEY.fullmatch(line):
            raise ValidationFailed("host_keys: each is one line as ssh-keyscan prints it.", field="host_keys")


def _addresses(request: PlaybookRunRequest) -> dict[str, str]:
    found = {host.name: host.address for host in request.new_hosts}
    if len(found) < len(request.new_hosts):
        raise ValidationFailed("new_hosts: a name is given twice.", field="new_hosts")
    return found


def _fingerprint(name: str, digest: str, request: PlaybookRunRequest) -> str:
    same: list[Any] = [name, digest, request.vars, sorted(set(request.limit))]
    if request.new_hosts or request.host_keys:
        same += [_addresses(request), sorted(set(request.host_keys))]
    return hashlib.sha256(json.dumps(same, sort_keys=True).encode("utf-8", "surrogatepass")).hexdigest()


def _emit(tx: Tx, run: StoredOrder, kind: str, now: datetime, **detail: Any) -> None:
    """Log an event of the fleet."""
    spec = spec_of(run)
    event = Change(kind, f"playbook-run/{run.id}"[:64], run.id, spec.playbook, "", {"check": spec.check, **detail})
    fleet_events.emit(tx, Place(run.team_id, "", None, ""), [event], now)
