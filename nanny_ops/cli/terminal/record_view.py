"""Print a result record."""

from nanny_ops.cli.terminal.table import is_window, printable, window
from nanny_ops.protocol import record_text
from nanny_ops.protocol.result_record import ResultRecord


def print_record(label: str, record: ResultRecord) -> None:
    """Print the headline of a record after a name, and the fields below it; a terminal gets wrapped values."""
    record = record_text.converted(record, printable)
    fields = record_text.lines(record, window() if is_window() else None, indent="  ")
    print(f"{printable(label)}: {record.headline}", *fields, sep="\n")
