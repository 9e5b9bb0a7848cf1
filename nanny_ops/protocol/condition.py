"""The condition in which patches have left a guest or a host, and the story of its failure."""

from dataclasses import dataclass, field
from typing import Literal

from nanny_ops.protocol import result_record
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.search import HeldVersion
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import spelled_out
from nanny_ops.protocol.verdict import NAMED, Breakage

#: ``works``: no patch has left it broken, whether it runs or not. ``needs_repair``: it has lost a function.
#: ``given_up``: it works, but schedules leave it out, since each patch was rolled back. ``unknown``: no check has shown
#: how a patch has left it. ``regressed``: a later check has found a failure, and an update is known to be the cause.
ConditionState = Literal["works", "needs_repair", "given_up", "unknown", "regressed"]
WORDS: dict[ConditionState, str] = {
    "works": "no known fault",
    "needs_repair": "needs repair",
    "given_up": "given up",
    "unknown": "health unknown",
    "regressed": "has a regression",
}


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
    #: The same as labelled fields. Null from a control plane before 0.9.0, and in the events that it stored.
    record: ResultRecord | None = None

    def as_record(self) -> ResultRecord:
        """Return the record; the texts of an earlier release are sorted into its fields."""
        if self.record is not None:
            return self.record
        source = f" ({self.log_source})" if self.log_source else ""
        return result_record.of(
            status=self.summary,
            failure=self.symptom.splitlines(),
            log=self.log_line and self.log_line + source,
            cause=self.cause,
            held=self.held_names(),
            data_loss=self.lost_data,
            note=self.notes,
            planned=self.outlook,
            action=self.next_step,
        )

    def gist(self) -> str:
        """Return one sentence for a list: the symptom while that lasts, and else the summary."""
        if self.symptom and not self.is_restored:
            return self.symptom
        return self.summary or self.cause

    def evidence(self) -> list[str]:
        """Return the lines of the symptom and of the log."""
        parts = Breakage(what=self.symptom, subject=self.log_source, line=self.log_line).lines()
        lines = [line for part in parts for line in part.split("\n")]
        if lines and self.is_restored:
            return [f"Before the rollback: {lines[0]}", *lines[1:]]
        return lines

    def held_names(self) -> str:
        """Return the first few held versions, and the number of the others."""
        return first_of([f"{spelled_out(one.name)} {short(one.version)}" for one in self.held], NAMED)

    def headlines(self) -> list[str]:
        """Return the lines that no short message may cut."""
        held = f"Later patches hold back {self.held_names()}." if self.held else ""
        lines = [self.summary, *self.evidence(), self.cause, self.lost_data, held, self.outlook]
        return [line for line in lines if line]

    def facts(self) -> list[str]:
        """Return all lines but the next step."""
        return [*self.headlines(), *self.notes]

    def main_facts(self) -> list[str]:
        """Return the facts for an overview: of a brief story only the summary, and the symptom that it is about."""
        if not self.is_brief:
            return self.facts()
        if not self.symptom or self.is_restored:
            return [self.summary]
        return [f"Symptom: {self.symptom.splitlines()[0]}", self.summary]

    def lines(self) -> list[str]:
        """Return the whole story, which ends with the next step."""
        return [*self.facts(), self.next_step] if self.next_step else self.facts()
