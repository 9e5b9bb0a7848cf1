"""What the tasks of a named downgrade or a search have kept of the guest's data, and what has become of that data."""

from collections.abc import Sequence

from nanny_ops.protocol import data_loss, repair, result_record
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import first_of

#: How many destroyed files a result lists.
_NAMED = 5
_RECOVER = (
    "check these files; if data is missing, make sure that the newer version is installed, stop the service, "
    "and copy the files back from the state before the downgrade"
)


def destroyed(reports: Sequence[PatchReport]) -> list[str]:
    """Return the files that looked destroyed after a downgrade."""
    return list(dict.fromkeys(name for one in reports if one.data_check for name in one.data_check.destroyed_files))


def added_to(record: ResultRecord, reports: Sequence[PatchReport]) -> ResultRecord:
    """Return a result with the copies of the data: those that may have missing data, or else the first."""
    checked = [(one, one.data_check) for one in reports if one.data_check]
    doubtful = [(report, check) for report, check in checked if check.smaller_files or check.is_data_unread]
    for report, check in doubtful or checked[:1]:
        record = result_record.merged(record, data_loss.kept(report.kept_states, before_downgrades=bool(doubtful)))
        record = record.adding(kept_state=repair.data_copy(check), note=repair.doubt(check))
    if not (files := destroyed(reports)):
        return record
    if all(report.rolled_back for report, check in checked if check.destroyed_files):
        return record.adding(failure=f"data looked destroyed after the downgrade: {first_of(files, _NAMED)}")
    loss = f"the older version has emptied, cut or removed {first_of(files, _NAMED)}"
    told = result_record.of(f"data looks destroyed; {record.headline}", data_loss=loss, action=_RECOVER)
    return result_record.merged(told, record)
