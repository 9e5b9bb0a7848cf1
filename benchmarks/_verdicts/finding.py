"""What the admin of a guest is told after a night or a day."""

from dataclasses import dataclass, field
from typing import Any

from benchmarks._verdicts import blamed


@dataclass(frozen=True, kw_only=True)
class Finding:
    """The state after the night, or after the check of a day."""

    #: The events that were going on, separated by blanks.
    event: str = ""
    is_regressed: bool = False
    story: dict[str, Any] = field(default_factory=dict)
    #: The packages that have a hold, and the mails since the finding before.
    held: list[str] = field(default_factory=list)
    mails: list[str] = field(default_factory=list)
    #: The ``regression_check`` of the guest's latest report; None if that has none.
    check: dict[str, Any] | None = None

    @property
    def symptoms(self) -> set[tuple[str, str]]:
        """Return the key and the beginning of each symptom that has not ended."""
        regressions = self.check["regressions"] if self.check else []
        return {(one["key"], one["since"]) for one in regressions if one["state"] != "ended"}

    @property
    def is_compared(self) -> bool:
        """Return whether its check has compared the guest with the state before a patch."""
        return bool(self.check and self.check["patch_ids"])

    def charges(self, before: "Finding", guilty: set[str]) -> set[str]:
        """Return the innocent updates that it blames; without a guilty one, also its holds and ``regressed``.

        A story that only stays from the finding ``before`` counts again if the check has a new symptom.
        """
        found = self._of_story(guilty)
        if self.symptoms <= before.symptoms:
            found -= before._of_story(guilty)
        found.update(*map(blamed.updates, self.mails))
        if not guilty:
            found.update(f"hold of {name}" for name in self.held if name not in before.held)
        return found - guilty

    def _of_story(self, guilty: set[str]) -> set[str]:
        texts = [value for value in self.story.values() if isinstance(value, str)]
        found = blamed.updates(" ".join([*texts, *self.story.get("notes", ())]))
        if self.is_regressed and not guilty:
            found.add("regressed")
        return found
