"""A line of a log. Every patch job loads this module and ``decisive_line``, so they import nothing of a survey."""

from dataclasses import dataclass

#: Words of a line that reports a failure.
FAILURE = (
    r"error|fatal|emerg|panic|fail|invalid|unknown|unrecognized|cannot|can't|could not|unable|denied|no such|not found"
    r"|missing|in use|refused|no longer|unsupported"
)


@dataclass(frozen=True)
class LogLine:
    """A message with its program or file, and its age in seconds where the line has a time."""

    source: str
    text: str
    age: float | None = None

    def __str__(self) -> str:
        return f"{self.source}: {self.text}"
