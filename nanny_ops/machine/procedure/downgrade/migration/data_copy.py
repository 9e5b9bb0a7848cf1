"""Copy data folders within a guest that can get neither a snapshot nor a backup before a downgrade.

The copy lies among the saved packages, so the script removes it after their 14 days. The copy of data that looks
destroyed is moved to a folder of its own, where it stays until the admin deletes it.
"""

import zlib
from collections.abc import Sequence
from pathlib import PurePosixPath

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade.installed import SAVED_PACKAGES
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.plural import first_of

LAST_COPIES = "/var/cache/nanny-last-copies"
#: The failed service is down meanwhile, so a copy has at most 1 GiB. It also leaves three quarters of the free space.
#: The earlier copies of the same search make room if necessary, except its first copy.
#: The cp of Debian 12 finds the parents of an absolute path only from the root directory.
_COPY = """
copy=$1
shift
cd / || exit 1
[ ! -d "$copy" ] || exit 0
size=$(du -s -k -c -H -- "$@" | awk 'END { print $1 }')
has_room() { [ "$size" -le $(($(df -P -k "${copy%/*}" | awk 'END { print $4 }') / 4)) ]; }
[ "$size" -le 1048576 ] || exit 3
mkdir -p "${copy%/*}" || exit 1
has_room || { ls -d -t -r "${copy%%+*}"+* 2>/dev/null | sed 1d | xargs -r rm -rf; sync -f "${copy%/*}"; }
has_room || exit 3
rm -rf "$copy.new" && mkdir -m 700 "$copy.new" && cp -a -H --parents -- "$@" "$copy.new" && mv "$copy.new" "$copy" &&
    exec sync -f "$copy"
rm -rf "$copy.new"
exit 1
"""
_PRESERVE = '[ -d "$2" ] || { mkdir -p -m 700 "${2%/*}" && mv "$1" "$2" && sync -f "$2"; }'
SECONDS, TOO_LARGE = 120, 3


def query(copy: str, folders: Sequence[str]) -> Query:
    """Return the query that copies folders; it leaves the copy of a killed supervisor as it is."""
    return Query(argv=["sh", "-c", _COPY, "data-copy", copy, *folders], seconds=SECONDS)


def make(context: JobContext, folders: Sequence[str]) -> str:
    """Copy the folders, and return the path of the copy. Raises StepFailed."""
    search_id = context.plan.downgrade.search_id if context.plan.downgrade else ""
    prefix = f"{zlib.crc32(search_id.encode()):08x}+" if search_id else ""  # the sender of an order chooses the ID
    copy = f"{SAVED_PACKAGES}/.data-{prefix}{context.job.job_id}"
    (answer,) = target_query.run_queries(context.target, [query(copy, folders)])
    if answer.code != 0:
        why = "are too large for a copy" if answer.code == TOO_LARGE else "could not be copied"
        raise StepFailed(Outcome.UNPROTECTED, f"The guest's data folders {why}: {first_of(list(folders), 5)}.")
    return copy


def preserve(context: JobContext, copy: str) -> str:
    """Move a copy to where it does not expire, and return its path; that is the old path if the move fails."""
    moved = f"{LAST_COPIES}/{PurePosixPath(copy).name}"
    move = Query(argv=["sh", "-c", _PRESERVE, "data-preserve", copy, moved], seconds=SECONDS)
    (answer,) = target_query.run_queries(context.target, [move])
    if answer.code != 0:
        context.notes.append(f"{copy} could not be moved to {LAST_COPIES}, so it expires with the saved packages.")
    return moved if answer.code == 0 else copy
