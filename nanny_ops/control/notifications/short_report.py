"""The short form of a report, for push services and chats. It keeps the worst item and the data loss."""

from collections.abc import Sequence

from nanny_ops.protocol import record_text
from nanny_ops.protocol.report import ReportItem, ReportSection
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.shortening import shortened

#: Characters that Pushover accepts, including the link. Apprise splits the text for a service with a smaller limit.
LIMIT = 1024
MAX_ITEMS = 4
#: Characters of the lead, and of the periods of one item's data loss.
MAX_LEAD, MAX_PERIODS = 250, 270
#: Characters of the worst item's fields that no other item can take.
RESERVED = 360


def of(lead: str, sections: Sequence[ReportSection], url: str) -> str:
    """Return the lead, the first problems and the next run. The sender appends ``url`` on a line of its own."""
    items = [item for section in sections for item in section.items]
    problems = [item for item in items if item.tone in {"bad", "warn"} or item.headlines]
    problems[1:] = sorted(problems[1:], key=lambda item: not item.has_data_loss)
    first, last = [shortened(lead, MAX_LEAD)], _outlook(items)
    room = LIMIT - len(url) - _size([*first, *last, _omitted(len(problems))])
    blocks: list[list[str]] = []
    for item in problems[:MAX_ITEMS]:
        block = _block(item, _data_loss_size(item) if blocks else RESERVED)
        if blocks and _size(block) > room:
            break
        blocks.append(block)
        room -= _size(block)
    for number, (item, block) in enumerate(zip(problems, blocks, strict=False)):
        blocks[number] = _block(item, _size(block[1:]) + room)
        room -= _size(blocks[number]) - _size(block)
    omitted = [_omitted(len(problems) - len(blocks))] if problems[len(blocks) :] else []
    return "\n".join([*first, *(line for block in blocks for line in block), *omitted, *last])


def _block(item: ReportItem, room: int) -> list[str]:
    """Return the heading of an item, and its most important lines that fit in ``room`` characters."""
    heading = shortened(f"- {item.name}: {item.status}" if item.status else f"- {item.name}", record_text.SHORT_VALUE)
    if item.record is not None:
        return [heading, *record_text.short(_with_brief_data_loss(item.record), room - 1)]
    line = shortened(item.lines[0], record_text.SHORT_VALUE) if item.lines else ""
    return [heading, line] if 0 < len(line) < room else [heading]


def _with_brief_data_loss(record: ResultRecord) -> ResultRecord:
    """Return the record without a long list of periods, since a part of that list would understate the loss."""
    if _size(record_text.labelled(record.only("data_loss"))) <= MAX_PERIODS:
        return record
    return record.replacing(data_loss="rollbacks discarded changes; the report lists the periods")


def _data_loss_size(item: ReportItem) -> int:
    return _size(record_text.labelled(_with_brief_data_loss(item.record).only("data_loss"))) if item.record else 0


def _outlook(items: Sequence[ReportItem]) -> list[str]:
    """Return the last item if it is a single neutral line, such as the time of the next run."""
    last = [item for item in items[-1:] if item.tone == "plain" and not (item.place or item.lines or item.status)]
    return [shortened(item.name, record_text.SHORT_VALUE) for item in last]


def _omitted(number: int) -> str:
    return f"and {counted(number, 'more item')}"


def _size(lines: Sequence[str]) -> int:
    return sum(len(line) + 1 for line in lines)
