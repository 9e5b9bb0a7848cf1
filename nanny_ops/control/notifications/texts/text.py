"""The text of a message: a title, result records or plain lines, and a page of the console."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import tzinfo

from nanny_ops.protocol import record_text
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.local_times import with_local_times


@dataclass(frozen=True)
class Part:
    """The result of one guest or host. ``heading`` is empty if the title says everything."""

    record: ResultRecord
    heading: str = ""


@dataclass(frozen=True)
class Text:
    """A message about a result has ``parts``; any other message has only ``plain`` lines."""

    title: str
    plain: Sequence[str]
    path: str
    parts: Sequence[Part] = ()
    #: The number of plain lines that a combined message keeps.
    headlines: int = 1

    @property
    def lines(self) -> list[str]:
        """Return the body."""
        return self._lines(lambda record: record)

    def gist(self) -> list[str]:
        """Return what a combined message keeps: each result without its routine facts, or the first plain lines."""
        if not self.parts:
            return list(self.plain[: self.headlines])
        return self._lines(lambda record: record.replacing(installed=None, restarted=None, safeguards=None))

    def data_loss(self) -> list[str]:
        """Return the labelled lines of all discarded data."""
        found = ((one.heading, record_text.labelled(one.record.only("data_loss"))) for one in self.parts)
        return [
            f"{heading.partition(':')[0]}: {line}" if heading else line for heading, lines in found for line in lines
        ]

    def converted(self, convert: Callable[[str], str]) -> "Text":
        """Return the text with each line and each value converted."""
        parts = [Part(record_text.converted(one.record, convert), convert(one.heading)) for one in self.parts]
        return replace(self, title=convert(self.title), plain=[convert(one) for one in self.plain if one], parts=parts)

    def in_zone(self, zone: tzinfo | None) -> "Text":
        """Return the text with its times in the reader's time zone."""
        parts = [replace(one, record=record_text.in_zone(one.record, zone)) for one in self.parts]
        title, *plain = (with_local_times(line, zone) for line in (self.title, *self.plain))
        return replace(self, title=title, plain=plain, parts=parts)

    def _lines(self, shown: Callable[[ResultRecord], ResultRecord]) -> list[str]:
        blocks = [
            [one.heading, *record_text.lines(shown(one.record), indent="  ")]
            if one.heading
            else record_text.lines(shown(one.record))
            for one in self.parts
        ]
        return [line for block in (*blocks, self.plain) if block for line in ("", *block)][1:]


def of_result(subject: str, record: ResultRecord, path: str) -> Text:
    """Return the text about the result of one guest or host."""
    return Text(f"{subject}: {record.headline}", [], path, [Part(record)])
