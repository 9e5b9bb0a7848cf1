"""Add to the node's record which recent updates need each other. That is read once after each patch with apt.

The file and Boolean dependencies of RPM are hard to parse. With the other package managers, a search finds out by
trying, since their scripts refuse a step that would break a dependency.
"""

from dataclasses import replace

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade import relations, saving
from nanny_ops.machine.procedure.downgrade.installed import SAVED_PACKAGES
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.target_query import Query

#: Both get the format of a row. A saved package that cannot be read counts as not saved.
_INSTALLED = r"""
rows=$(dpkg-query -W -f "\${db:Status-Status} $1") &&
    printf '%s\n' "$rows" | sed '/^not-installed /d; /^config-files /d; s/^[^ ]* //'
"""
_SAVED = 'for file in "$2"/*/*.deb; do [ ! -f "$file" ] || dpkg-deb --showformat="$1" -W "$file"; done; exit 0'
#: Bytes of each output; that is enough for about 2000 packages, and both fit into one call.
MAX_OUTPUT = 540_000


def queries(saved_packages: str = SAVED_PACKAGES) -> list[Query]:
    """Return the queries for the relations of the installed packages, and for those of the saved packages."""
    return [
        Query(argv=["sh", "-c", script, name, relations.FORMAT, saved_packages], seconds=120, max_output=MAX_OUTPUT)
        for name, script in (("installed-relations", _INSTALLED), ("saved-relations", _SAVED))
    ]


def remember(context: JobContext, stdout: bytes) -> None:
    """Work out ``needs`` for all installed updates if one of them lacks it; after a failure it stays unknown."""
    if context.plan.downgrade is not None or context.cancelled:
        return
    updates = saving.recent_updates(context, stdout) or []
    inventory = note.read(stdout).installed
    if all(one.needs is not None for one in updates) or (inventory is not None and inventory.manager != "apt"):
        return
    answers = target_query.run_queries(context.target, queries())
    installed, saved = (relations.parse(answer.output) for answer in answers)
    is_read = bool(installed) and all(answer.code == 0 and answer.complete for answer in answers)
    found = (
        relations.with_needs(updates, installed, saved) if is_read else [replace(one, needs=None) for one in updates]
    )
    by_key = {(one.source, one.patch_id): one for one in found}

    def with_needs(entry: Entry) -> Entry:
        known = by_key.get((entry.update.source, entry.update.patch_id), entry.update)
        return replace(entry, update=replace(entry.update, needs=known.needs, blocked_by=known.blocked_by))

    try:
        Record.of(context).change(with_needs)
    except OSError as error:
        context.log(error)
