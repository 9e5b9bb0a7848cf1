"""The condition in which patches have left a guest or a host, and the story of its failure."""

from dataclasses import dataclass, field, replace
from typing import Literal, Unpack

from nanny_ops.protocol import held_text
from nanny_ops.protocol.result_record import LABELS, Facts, FieldName, ResultRecord
from nanny_ops.protocol.search import HeldVersion
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import Breakage, cause_text

#: ``works``: no patch has left it broken, whether it runs or not. ``needs_repair``: it has lost a function.
#: ``given_up``: it works, but schedules leave it out, since each patch was rolled back. ``unknown``: no check has shown
#: how a patch has left it. ``regressed``: a later check has found a failure, and an update is known to be the cause.
ConditionState = Literal["works", "needs_repair", "given_up", "unknown", "regressed"]
WORDS: dict[ConditionState, str] = {
    "works": "no known fault",
    "needs_repair": "needs repair",
    "given_up": "suspended after repeated failures",
    "unknown": "health unknown",
    "regressed": "has a regression",
}
#: The fields of a brief story that no view folds away.
_IN_BRIEF: tuple[FieldName, ...] = ("status", "failure", "data_loss", "kept_state", "action")
#: The fields of a record that ``Story.notes`` holds.
_IN_NOTES: tuple[FieldName, ...] = (
    "repair", "installed", "downgraded", "pending", "restarted", "safeguards", "kept_state", "note",
)  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class Condition:
    """Whether a guest or a host works, as far as the checks of its patches show."""

    state: ConditionState
    #: In UTC; null if it works, and nothing is left of an earlier failure.
    since: str | None = None
    #: With the state ``works``: whether a check after a patch has found a failure whose cause is not known.
    has_failure: bool = False

    @property
    def needs_attention(self) -> bool:
        """Return whether an admin has to act."""
        return self.state != "works"

    @property
    def may_be_broken(self) -> bool:
        """Return whether only a check, or an admin who accepts the loss, can end this condition."""
        return self.state in {"needs_repair", "unknown"}

    @property
    def has_fault(self) -> bool:
        """Return whether something fails on it, or may; an admin can accept that."""
        return self.may_be_broken or self.state == "regressed"

    @property
    def words(self) -> str:
        """Return its state for people."""
        return "has a failure" if self.has_failure else WORDS.get(self.state, self.state)

    def needed_repair_at(self, at: str | None) -> bool:
        """Return whether the target needs repair, and already did at a time in UTC; None stands for now."""
        return self.state == "needs_repair" and (at is None or self.since is None or self.since <= at)


@dataclass(frozen=True, kw_only=True)
class Story:
    """A failure, and what follows from it. The texts are for people, and are empty where there is nothing to say."""

    #: The patch that has failed; retention may have deleted it.
    order_id: str = ""
    #: How the failure has left the target.
    summary: str = ""
    #: What broke, in the present tense, and whether a rollback has ended that.
    symptom: str = ""
    is_restored: bool = False
    #: The decisive line of a log, and the service or file that it is from.
    log_line: str = ""
    log_source: str = ""
    #: The suspected or guilty update, and how sure that is.
    cause: str = ""
    #: The versions that later patches of this target hold back.
    held: list[HeldVersion] = field(default_factory=list)
    #: The data that rollbacks have discarded.
    lost_data: str = ""
    #: Further facts, such as data that the snapshot lacks.
    notes: list[str] = field(default_factory=list)
    #: What nanny-ops does next by itself.
    outlook: str = ""
    #: What an admin should do. It quotes nothing that a guest has said.
    next_step: str = ""
    #: The command that takes a broken guest back, which the next step names too.
    way_back: str = ""
    #: Whether the summary and the next step are enough, as after a downgrade; a view may fold the rest away.
    is_brief: bool = False
    #: The search for the faulty update that is running, or in which the admin's own test has failed.
    search_id: str = ""
    #: The same as labelled fields. Null in events that were stored without it.
    record: ResultRecord | None = None

    def as_record(self) -> ResultRecord:
        """Return the record; the texts of an earlier release are sorted into its fields."""
        if self.record is not None:
            return self.record
        return self._evidence().adding(
            status=self.summary,
            cause=self.cause,
            held=self.held_names(),
            data_loss=self.lost_data,
            note=self.notes,
            planned=self.outlook,
            action=self.next_step,
        )

    def with_record(self, record: ResultRecord) -> "Story":
        """Return the story with a record, and with the released text fields derived from that record.

        The symptom and the log line stay as the node reported them.
        """
        reported = self._evidence().values("failure")
        failures = [one for one in record.values("failure") if one not in reported]
        return replace(
            self,
            record=record,
            summary=phrases.sentences([*record.values("status"), *failures]) or phrases.sentence(record.headline),
            cause=cause_text(record),
            lost_data=phrases.sentences(record.values("data_loss")),
            notes=[_as_note(name, value) for name in _IN_NOTES for value in record.values(name)],
            outlook=phrases.sentences(record.values("planned")),
            next_step=phrases.sentences(record.values("action")),
        )

    def adding(self, **facts: Unpack[Facts]) -> "Story":
        """Return the story with further values in its record."""
        return self.with_record(self.as_record().adding(**facts))

    def replacing(self, headline: str | None = None, **facts: Unpack[Facts]) -> "Story":
        """Return the story with another headline, or with other values in the given fields of its record."""
        return self.with_record(self.as_record().replacing(headline, **facts))

    def overview(self) -> ResultRecord:
        """Return the fields that a view always shows: all, or of a brief story only the essential ones."""
        return self.as_record().only(*_IN_BRIEF) if self.is_brief else self.as_record()

    def details(self) -> ResultRecord:
        """Return the fields that :meth:`overview` lacks; a view may fold them away."""
        shown = self.overview().fields
        return ResultRecord(fields=[one for one in self.as_record().fields if one not in shown])

    def heading(self, condition: Condition) -> str:
        """Return the words above the story: the health status, or else the last remedy or the search."""
        has_event = self.lost_data or self.search_id or self.as_record().values("repair")
        if condition.needs_attention or condition.has_failure or not has_event:
            return condition.words
        return self.as_record().headline or "rolled back"

    def gist(self) -> str:
        """Return one sentence for a list: the symptom while that lasts, and else the summary."""
        if self.symptom and not self.is_restored:
            return self.symptom
        return self.summary or self.cause

    def held_names(self) -> str:
        """Return the first few held versions, and the number of the others."""
        return held_text.describe((one.name, one.version) for one in self.held)

    def _evidence(self) -> ResultRecord:
        reported = Breakage(what=self.symptom, subject=self.log_source, line=self.log_line)
        return reported.record(is_restored=self.is_restored)


def _as_note(name: FieldName, value: str) -> str:
    return phrases.sentence(value if name == "note" else f"{LABELS[name]}: {value}")
