"""Adopt reboots and snapshot removals started by versions up to 0.1, which used separate directories.

Their processes may still be running the old code; their files are converted to ordinary jobs.
"""

import json
import shutil
from pathlib import Path
from typing import Any

import msgspec

from nanny_ops.machine.interface.verbs import JobPhase, JobResult, JobState, PruneJob, RebootJob
from nanny_ops.machine.jobs.job import JOURNAL
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.targets import target_lock
from nanny_ops.protocol.prune import Removal

REBOOTS, PRUNES = "reboots", "prunes"


def adopt(jobs_dir: Path, job_id: str) -> JobState | None:
    """Convert an earlier version's work to a job; return its state only while the old process is running.

    Raises ValidationFailed, MachineError, OSError.
    """
    directory = job_store.directory_of(jobs_dir, job_id)
    for name in () if directory.exists() else (REBOOTS, PRUNES):
        old = jobs_dir.with_name(name) / job_id
        stored = _read(old / "order.json")
        if stored is None:
            continue
        if job_store.is_held(old) or job_id in target_lock.holders(target_lock.folder_of(jobs_dir)).values():
            return JobState(job_id=job_id, phase=JobPhase.RUNNING, claim=str(stored["order"].get("claim", "")))
        _adopt_reboot(jobs_dir, old, stored) if name == REBOOTS else _adopt_prune(jobs_dir, old, stored)
        shutil.rmtree(old, ignore_errors=True)
    return None


def _adopt_reboot(jobs_dir: Path, old: Path, stored: dict[str, Any]) -> None:
    """Adopt a started reboot; one that was only prepared may be started again."""
    if not (old / "started").exists():
        return
    result = _read(old / "result.json") or {}
    job = msgspec.convert(_renamed(stored["order"], "reboot_id"), RebootJob)
    facts = {"before": stored["before"], "problem": result.get("problem", ""), "stopped": bool(result.get("stopped"))}
    started = str(stored["before"]).partition("/")[0].encode()
    _write(jobs_dir, job, stored, facts, {"started": started})


def _adopt_prune(jobs_dir: Path, old: Path, stored: dict[str, Any]) -> None:
    """Adopt a snapshot removal; a new process does the rest, since removal is idempotent."""
    result = _read(old / "result.json") or {}
    job = msgspec.convert(_renamed(stored["order"], "prune_id"), PruneJob)
    removals = [Removal(**removal) for removal in result.get("removals", ())]
    outcome = str(result.get("outcome", ""))
    found = JobResult(
        outcome=outcome, reason=str(result.get("reason", "")), started_at=stored["begun_at"], removals=removals
    )
    _write(jobs_dir, job, stored, {}, {job_store.RESULT if outcome else job_store.PARTIAL: msgspec.json.encode(found)})


def _renamed(order: dict[str, Any], key: str) -> dict[str, Any]:
    """Return an order's fields under their names in jobs; a host reboot had the kind ``host``."""
    rest = {name: value for name, value in order.items() if name not in (key, "kind")}
    return {**rest, "job_id": order[key], "guest": "qemu" if order["kind"] == "qemu" else "lxc"}


def _write(
    jobs_dir: Path, job: RebootJob | PruneJob, stored: dict[str, Any], facts: dict[str, Any], files: dict[str, bytes]
) -> None:
    known = {"seal": job_store.seal(job), "began": stored["begun_at"], **facts}
    line = json.dumps({"event": "fact", "facts": known}).encode() + b"\n"
    job_store.write_order(jobs_dir, job, {JOURNAL: line, **files})


def _read(path: Path) -> dict[str, Any] | None:
    try:
        data: dict[str, Any] = json.loads(path.read_bytes())
    except FileNotFoundError:
        return None
    return data
