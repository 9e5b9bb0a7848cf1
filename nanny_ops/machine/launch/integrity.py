"""Check that the files on disk are the verified ones: the order by its seal, scripts by checksum and signatures.

A file may change between verification and execution, so verified scripts run from a sealed memfd_create(2) file.
"""

import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from nanny_ops.errors import MachineError, ValidationFailed
from nanny_ops.machine.interface.plan import HookScript, KeySignature
from nanny_ops.machine.interface.verbs import ScriptJob, VerifySignature
from nanny_ops.machine.launch.job_store import SealedJob
from nanny_ops.machine.targets.target import Problem
from nanny_ops.machine.trust.signature import verify
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.signature import KEY_SIZE, SIGNATURE_SIZE, decode, script_message
from nanny_ops.protocol.text.plural import counted

_SEALS = fcntl.F_SEAL_WRITE | fcntl.F_SEAL_GROW | fcntl.F_SEAL_SHRINK | fcntl.F_SEAL_SEAL


def check_job(stored: SealedJob, wanted: str) -> Problem | None:
    """Return why an order read from disk must not run: it was modified, is too new, or lacks valid signatures."""
    if stored.seal != wanted:
        return Problem(Outcome.CHECKSUM_MISMATCH, "The task on disk is not the one that was verified; it was not run.")
    if stored.unknown_options:  # to ignore one like ``undo`` would patch a guest that must stay untouched
        names = ", ".join(stored.unknown_options)
        return Problem(Outcome.AGENT_ERROR, f"The task has options of a later release ({names}); it was not run.")
    job = stored.job
    if not isinstance(job, ScriptJob):
        return None
    scripts: list[ScriptJob | HookScript] = [job, *(job.plan.hooks if job.plan else [])]
    for script in scripts:
        if problem := _check_script(script):
            return problem
    return None


def _check_script(script: ScriptJob | HookScript) -> Problem | None:
    if hashlib.sha256(script.script).hexdigest() != script.sha256:
        return Problem(Outcome.CHECKSUM_MISMATCH, "The script on disk is not the one that was verified.")
    try:
        valid = (
            {mark.public_key for mark in script.signatures if _is_valid(script, mark)} if script.threshold else set()
        )
    except (MachineError, ValidationFailed) as error:
        return Problem(Outcome.SIGNATURE_UNCHECKED, f"{error.message} The script was not run.")
    if len(valid) >= script.threshold:
        return None
    needed = counted(script.threshold, "valid signature")
    message = f"The script had only {len(valid)} of {needed} at its start; it was not run."
    return Problem(Outcome.SIGNATURE_INVALID, message)


def _is_valid(script: ScriptJob | HookScript, mark: KeySignature) -> bool:
    key = decode(mark.public_key, KEY_SIZE, "public_key")
    signature = decode(mark.signature, SIGNATURE_SIZE, "signature")
    message = script_message(script.script_id, script.sha256)
    return verify(VerifySignature(public_key=key, message=message, signature=signature)).valid


@contextmanager
def sealed(content: bytes) -> Iterator[Path]:
    """Yield a path that is valid inside the block while this process lives. Raises OSError if memory is short."""
    descriptor = os.memfd_create("nanny-script", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
    try:
        with os.fdopen(os.dup(descriptor), "wb") as file:
            file.write(content)
        fcntl.fcntl(descriptor, fcntl.F_ADD_SEALS, _SEALS)
        yield Path(f"/proc/{os.getpid()}/fd/{descriptor}")
    finally:
        os.close(descriptor)
