"""Copy data folders within a guest that can get neither a snapshot nor a backup before a downgrade.

The copy lies among the saved packages, so the script removes it after their 14 days.
"""

from collections.abc import Sequence

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade.installed import SAVED_PACKAGES
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.protocol.operation import Outcome

#: The failed service is down meanwhile, so a copy has at most 1 GiB. It also leaves three quarters of the free space.
_COPY = """
copy=$1
shift
[ ! -d "$copy" ] || exit 0
size=$(du -s -k -c -H -- "$@" | awk 'END { print $1 }') free=$(df -P -k "${copy%/*}" | awk 'END { print $4 }')
[ "$size" -le 1048576 ] && [ "$size" -le $((free / 4)) ] || exit 3
rm -rf "$copy.new" && mkdir -m 700 "$copy.new" && cp -a -H --parents -- "$@" "$copy.new" && mv "$copy.new" "$copy" &&
    exec sync -f "$copy"
rm -rf "$copy.new"
exit 1
"""
SECONDS, TOO_LARGE = 120, 3


def query(copy: str, folders: Sequence[str]) -> Query:
    """Return the query that copies folders; it leaves the copy of a killed supervisor as it is."""
    return Query(argv=["sh", "-c", _COPY, "data-copy", copy, *folders], seconds=SECONDS)


def make(context: JobContext, folders: Sequence[str]) -> str:
    """Copy the folders, and return the path of the copy. Raises StepFailed."""
    copy = f"{SAVED_PACKAGES}/.data-{context.job.job_id}"
    (answer,) = target_query.run_queries(context.target, [query(copy, folders)])
    if answer.code != 0:
        why = "are too large for a copy" if answer.code == TOO_LARGE else "could not be copied"
        raise StepFailed(Outcome.UNPROTECTED, f"The guest's data folders {why}.")
    return copy
