"""The holds and exclusions that a restore ends, the pause that follows it, and the one message about it.

The notice waits in a file for the next start, since the restored database may not be migrated yet. A restore or
rollback of the control plane's whole guest leaves no notice, and shows in the next reading of Proxmox VE.
"""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import msgspec
import structlog

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import pairing
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import own_machine
from nanny_ops.control.fleet.store import proxmox_store, selection_store
from nanny_ops.control.guests import stored_exclusion
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage
from nanny_ops.control.installation import announcement
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause import switch
from nanny_ops.control.settings import Settings
from nanny_ops.errors import DatabaseUnreachable
from nanny_ops.protocol.exclusion import TAG
from nanny_ops.protocol.pve.inventory import InventoryReport
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.local_times import moment

log = structlog.get_logger()
FILE = "restored.json"


@dataclass(frozen=True)
class Notice:
    """The time of a backup, and the newer holds and exclusions by team, as far as the replaced database has told."""

    made_at: str
    ended: dict[str, list[str]]


def before_restore(settings: Settings, made_at: str, now: datetime) -> Notice:
    """Read the database that is about to be replaced; one that is lost, damaged or of another release names nothing."""
    since = parse_stamp(made_at)
    try:
        if pairing.revision(settings) != schema.newest():
            return Notice(made_at, {})
        with closing(pairing.connect(settings)) as database:
            ended = database.read_now(
                lambda tx: {team: [*_newer(tx, team, since, now)] for team in team_store.every(tx)}
            )
    except DatabaseUnreachable:
        return Notice(made_at, {})
    return Notice(made_at, ended)


def sentence(ended: list[str]) -> str:
    """Return the sentence that names holds and exclusions."""
    return f"Set these again, or the next run ignores them: {'; '.join(ended)}."


def leave(data_dir: Path, notice: Notice) -> None:
    """Keep a notice for the next start."""
    (data_dir / FILE).write_bytes(msgspec.json.encode(notice))


def announce(database: Database, data_dir: Path, now: datetime) -> None:
    """Pause each team and tell it of a restore, if one has left its notice; call this before any schedule runs."""
    file = data_dir / FILE
    if not file.exists():
        return
    try:
        notice = msgspec.json.decode(file.read_bytes(), type=Notice)
    except (OSError, ValueError, msgspec.DecodeError) as error:  # no reason to stay down, or to go on patching
        log.warning("notice of the restore not read", reason=str(error))
        notice = Notice("", {})
    backup = f"its backup of {moment(parse_stamp(notice.made_at))}" if notice.made_at else "a backup"
    database.write_now(lambda tx: _pause_and_tell(tx, backup, notice.ended, now))
    file.unlink()


def after_report(tx: Tx, agent: HostAgent, report: InventoryReport, now: datetime) -> None:
    """Pause each team and tell it, if a stored report has shown that Proxmox VE set the control plane's guest back."""
    tasks = [guest.last_tasks for guest in (*report.lxc, *report.qemu) if guest.last_tasks]
    if not any(last.restored_at or last.rolled_back_at for last in tasks):
        return
    for guest in own_machine.guests(tx, agent.team_id, [proxmox_store.cluster_of(tx, agent.id) or agent.id]):
        is_spare = (guest.signs or {}).get("copy_of") and guest.status != "running"  # as after the test of a backup
        if guest.set_back_at == now and not is_spare:
            _pause_and_tell(tx, f"a backup or snapshot of {guest.name} ({guest.vmid}) in Proxmox VE", {}, now)
            return


def _pause_and_tell(tx: Tx, backup: str, ended_by_team: dict[str, list[str]], now: datetime) -> None:
    title = f"The control plane was restored to {backup}, and all changes are paused"
    for team_id in team_store.every(tx):
        earlier = switch.add_reason(tx, team_id, f"the control plane was restored to {backup}", now)
        ended = ended_by_team.get(team_id)
        lost = "Later changes of holds, exclusions, windows, schedules and accounts are lost."
        cause = f"{lost} {sentence(ended) if ended else 'Check them, and repeat what is missing.'}"
        if earlier is not None:
            cause += f" An earlier pause was in force, and resuming ends that pause too: {earlier.text}"
        problem = Problem(code="restored", tone="warn", title=title, cause=cause, advice=switch.HOW_TO_END)
        announcement.emit(tx, team_id, [problem], now)


def _newer(tx: Tx, team_id: str, since: datetime, now: datetime) -> Iterator[str]:
    if (pause := pause_store.of_team(tx, team_id, now)) and pause.created_by and pause.created_at >= since:
        yield f"the pause by {pause.created_by}{pause.reason and f' ({pause.reason})'}"
    for guest in selection_store.maybe_excluded(tx, [team_id], TAG):
        exclusion = stored_exclusion.in_effect(guest.exclusion, now)
        if exclusion is not None and parse_stamp(exclusion.created_at) >= since:
            yield f"the exclusion of {guest.name} ({guest.vmid})"
    for hold in hold_store.active(tx, team_id, now):
        if hold.created_at >= since:
            yield f"the hold of {hold.package} for {_reach(tx, hold)}"


def _reach(tx: Tx, hold: HeldPackage) -> str:
    if hold.scope == "group":
        return f"the tag {hold.object}"
    if hold.scope == "guest" and (guest := proxmox_store.guest(tx, hold.object, [hold.team_id])):
        return f"{guest.name} ({guest.vmid})"
    if hold.scope == "host" and (agent := agent_store.find(tx, hold.object)):
        return agent.hostname
    return hold.object or "all hosts and guests"
