"""The short form of messages about results, for push services and chats. It keeps the data loss."""

from collections.abc import Sequence

from nanny_ops.control.notifications.short_report import LIMIT
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.protocol import record_text
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.shortening import shortened

#: Characters for the line that counts what was omitted.
_OMISSION = 70


def of_text(text: Text, url: str) -> str:
    """Return the most important fields; empty for a text without a result. The sender appends ``url``."""
    if not text.parts:
        return ""
    room = LIMIT - len(url) - 1
    if len(text.parts) == 1 and not text.plain:
        return "\n".join(record_text.short(text.parts[0].record, room))
    share = (room - _OMISSION) // min(len(text.parts), 3)
    blocks = []
    for part in text.parts:
        heading = shortened(part.heading, record_text.SHORT_VALUE)
        lines = record_text.short(part.record, share - len(heading) - 2)
        blocks.append(("\n".join([heading, *lines]), bool(part.record.values("data_loss"))))
    return _fitted([*blocks, *((shortened(line, record_text.SHORT_VALUE), False) for line in text.plain)], room)


def of_messages(messages: Sequence[tuple[str, Sequence[str]]], url: str) -> str:
    """Return the title and the data loss of each of several messages, those with a data loss first."""
    ordered = sorted(messages, key=lambda one: not one[1])
    blocks = [("\n".join([shortened(title, record_text.SHORT_VALUE), *loss]), bool(loss)) for title, loss in ordered]
    return _fitted(blocks, LIMIT - len(url) - 1)


def _fitted(blocks: Sequence[tuple[str, bool]], room: int) -> str:
    """Return the first blocks that fit, and the number of the others; each block says whether it has a data loss."""
    kept: list[str] = []
    for block, _ in blocks:
        if len("\n".join([*kept, block])) > room - _OMISSION:
            break
        kept.append(block)
    if omitted := blocks[len(kept) :]:
        losses = sum(has_data_loss for _, has_data_loss in omitted)
        kept.append(f"and {counted(len(omitted), 'more item')}{f', {losses:,} with data loss' if losses else ''}")
    return "\n".join(kept)
