"""Pack the baseline of a patch for its result, and unpack one that a check brings from another node.

A packed baseline is JSON, compressed with zlib, in base64. The control plane stores it in between and could forge it,
so whatever of it becomes an argument of a program in the guest is bounded here. ``machine/trust/carried_baseline.py``
says what else a check may do with it.
"""

import base64
import re
import zlib
from dataclasses import replace

import msgspec

from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.difference import without_quotes
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import manager_of
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.proxmox import quorum
from nanny_ops.protocol.agents.restart import unit_problem
from nanny_ops.protocol.before_patch import MAX_BASELINE
from nanny_ops.protocol.operation import Outcome

#: Maximum bytes of a baseline as JSON. It has two looks, and the outputs of one are capped at less than half of this.
MAX_UNPACKED = 1024 * 1024
#: The only sockets that ``servers.sh`` asks in a first look, and the only names of units that ``units.sh`` prints.
_DATABASE_SOCKET = re.compile(r"/run/mysqld/mysqld\.sock|/var/lib/mysql/mysql\.sock|/run/postgresql/\.s\.PGSQL\.[0-9]+")
_UNIT = re.compile(r"[A-Za-z0-9:_.@\\-]+")


def for_result(context: JobContext) -> str:
    """Return the packed baseline of a job; empty unless it has changed a guest that can move to another node."""
    facts = context.journal.facts
    if context.job.vmid is None or context.job.dry_run or context.plan.release_upgrade or context.plan.undo:
        return ""
    # A job that lost sight of its guest has no watch, and needs the later check most.
    has_run_script = facts.script_begun and facts.script_outcome not in (Outcome.NOTHING_TO_DO, Outcome.UNTESTED)
    if not has_run_script and facts.watch_after is None:
        return ""
    is_in_cluster = quorum.of_files(context.pmxcfs) is not None
    if not is_in_cluster:
        return ""
    stored = BaselineStore.of(context).read(context.job.vmid, context.job.job_id)
    baseline = stored or health_baseline.of_job(context)
    if baseline is None:
        return ""
    # The history of a guest stays on its node, so the next one cannot know what comes and goes by itself.
    return pack(replace(baseline, unsteady=sorted(health_baseline.unsteady(context, baseline))))


def for_check(context: JobContext, patch_id: str) -> Baseline | None:
    """Return the baseline of an earlier patch; None if the node has none, and the order has brought none."""
    store = BaselineStore.of(context)
    # The node's own comes first, since nobody can have forged it. Both have the same look before the patch.
    own = store.read(context.job.vmid, patch_id)
    if own is not None or context.plan.carried is None:
        return own
    # An earlier check on this node has stored the carried one with its last look, which is newer.
    return store.read(context.job.vmid, patch_id, is_carried=True) or unpack(context.plan.carried.packed, patch_id)


def pack(baseline: Baseline) -> str:
    """Return a baseline as text, without what programs in the guest have said; empty if it is too large."""
    before = without_quotes(baseline.before)
    lasts = [None] if baseline.last is None else [without_quotes(baseline.last), None]
    # The last look only helps to recognise drawn ports and crashes, so it is the first to go.
    for last in lasts:
        content = msgspec.json.encode(replace(baseline, before=before, last=last))
        packed = base64.b64encode(zlib.compress(content)).decode("ascii")
        if len(content) <= MAX_UNPACKED and len(packed) <= MAX_BASELINE:
            return packed
    return ""


def unpack(packed: str, order_id: str) -> Baseline | None:
    """Return the baseline in a text; None if that is malformed, too large, or of another patch."""
    if len(packed) > MAX_BASELINE:
        return None
    inflater = zlib.decompressobj()
    try:
        content = inflater.decompress(base64.b64decode(packed, validate=True), MAX_UNPACKED)
        if not inflater.eof:
            return None
        baseline = msgspec.json.decode(content, type=Baseline)
    except (ValueError, RecursionError, zlib.error, msgspec.DecodeError):
        return None
    if baseline.order_id != order_id:
        return None
    rows = [row for row in baseline.before.rows if _is_safe(row)]
    return replace(baseline, before=replace(baseline.before, rows=rows), is_carried=True)


def allows_start(name: str, now: Sample) -> bool:
    """Return whether an order to restart a service would be carried out, judged only by the present look.

    A forged baseline can claim that any unit ran before the patch, such as ``debug-shell.service``.
    """
    unit = now.find(name)
    if unit is None or name.startswith(CONTAINER) or not unit.is_service:
        return False
    if unit_problem(name) or unit_problem(unit.name):  # the name may be an alias
        return False
    if unit.is_up or unit.active == "failed":
        return True
    # systemd can report the state of a template for any instance, whose name may become part of a command line.
    return unit.is_enabled and "@" not in unit.name


def _is_safe(row: str) -> bool:
    """Return whether a row names only what a look can find; the names of units and sockets become arguments."""
    if "\0" in row:
        return False
    match row.split("\t"):
        case ["unit" | "script", name, *_]:
            return bool(_UNIT.fullmatch(name) or manager_of(name))
        case ["answer", _protocol, socket, *_]:
            return _DATABASE_SOCKET.fullmatch(socket) is not None
        case _:
            return True
