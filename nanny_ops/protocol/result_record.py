"""The result of a task, or the state of a guest or host, as labelled fields.

E-mails, the command line, the console and Ansible show the same record. This module decides which fields exist and
in which order they appear; ``record_text`` renders a record as text, and ``ui.record`` in the console as HTML.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal, TypedDict, Unpack, cast

from nanny_ops.protocol.action import Advice, OfferedAction

FieldName = Literal[
    "status",
    "failure",
    "log",
    "cause",
    "repair",
    "installed",
    "downgraded",
    "held",
    "pending",
    "restarted",
    "safeguards",
    "data_loss",
    "kept_state",
    "note",
    "planned",
    "action",
    "recovery",
]
#: The label of each field, in the order of display.
LABELS: dict[FieldName, str] = {
    "status": "Status",
    "failure": "Failure",
    "log": "Log",
    "cause": "Cause",
    "repair": "Repair",
    "installed": "Installed",
    "downgraded": "Downgraded",
    "held": "Held",
    "pending": "Pending",
    "restarted": "Restarted",
    "safeguards": "Safeguards",
    "data_loss": "Data loss",
    "kept_state": "Kept state",
    "note": "Note",
    "planned": "Planned",
    "action": "Action",
    "recovery": "Recovery",
}
#: One fact, or several. Empty values are omitted.
Values = str | Advice | None | Iterable[str | Advice | None]


class Facts(TypedDict, total=False):
    """The values for the fields of a record. Each value states one fact."""

    #: The health of the guest or host, or the progress of a task.
    status: Values
    #: What failed, and since when.
    failure: Values
    #: The log line that explains most, with its source.
    log: Values
    #: The faulty or suspected update, and whether it is confirmed.
    cause: Values
    #: Which remedy fixed the failure, or why one was not used; and which data was compared.
    repair: Values
    installed: Values
    downgraded: Values
    #: The versions that later patches skip, and until when.
    held: Values
    #: The updates that were not installed, and why.
    pending: Values
    #: A reboot, and the restarted services.
    restarted: Values
    #: The snapshot or backup, the rehearsal and the health check.
    safeguards: Values
    #: The periods whose changes a rollback discarded.
    data_loss: Values
    #: Where the state from before a rollback or a downgrade is kept, and until when.
    kept_state: Values
    note: Values
    #: What nanny-ops does next without the admin.
    planned: Values
    #: What the admin should do.
    action: Values
    #: The commands that open and close a kept state, each after a comment. They are never wrapped, cut or converted.
    recovery: Values


@dataclass(frozen=True, kw_only=True)
class RecordField:
    """A label with its values. The texts are for people; a later release may add names."""

    name: str
    label: str
    values: list[str]
    #: The commands that the values name.
    actions: list[OfferedAction] = field(default_factory=list)

    def advice(self) -> list[Advice]:
        """Return its values with their actions."""
        return [Advice.restored(value, self.actions) for value in self.values]


@dataclass(frozen=True, kw_only=True)
class ResultRecord:
    """A result for people. The fields are in the order of display, and none is empty."""

    #: The worst thing that happened, in a few words that can follow a name: ``rolled back after a failed update``.
    headline: str = ""
    fields: list[RecordField] = field(default_factory=list)

    def __bool__(self) -> bool:
        """Return whether there is anything to show."""
        return bool(self.headline or self.fields)

    def values(self, name: FieldName) -> list[str]:
        """Return the values of a field."""
        return next((one.values for one in self.fields if one.name == name), [])

    def advice(self) -> list[Advice]:
        """Return the values of Action with their actions, for another record."""
        return next((one.advice() for one in self.fields if one.name == "action"), [])

    def offering(self, actions: list[OfferedAction]) -> "ResultRecord":
        """Return the record with the actions of a stored sentence in each field that quotes them."""

        def with_actions(one: RecordField) -> RecordField:
            named = Advice.restored("\n".join(one.values), actions).actions
            return replace(one, actions=[*one.actions, *named])

        return _ordered(self.headline, map(with_actions, self.fields)) if actions else self

    def adding(self, **facts: Unpack[Facts]) -> "ResultRecord":
        """Return the record with further values after those that it has."""
        return merged(self, of(**facts))

    def replacing(self, headline: str | None = None, **facts: Unpack[Facts]) -> "ResultRecord":
        """Return the record with another headline, or with other values in the given fields."""
        kept = [one for one in self.fields if one.name not in facts]
        return _ordered(self.headline if headline is None else headline, [*kept, *_fields(facts)])

    def only(self, *names: FieldName) -> "ResultRecord":
        """Return the record with only these fields."""
        return ResultRecord(headline=self.headline, fields=[one for one in self.fields if one.name in names])


def of(headline: str = "", **facts: Unpack[Facts]) -> ResultRecord:
    """Return the record with these facts."""
    return _ordered(headline, _fields(facts))


def merged(*records: ResultRecord | None) -> ResultRecord:
    """Return one record with the facts of several, and the first headline."""
    given = [record for record in records if record]
    headline = next((record.headline for record in given if record.headline), "")
    return _ordered(headline, [one for record in given for one in record.fields])


def _fields(facts: Facts) -> Iterator[RecordField]:
    for name, given in cast("Mapping[FieldName, Values]", facts).items():
        values = list(filter(None, [given] if given is None or isinstance(given, str | Advice) else given))
        actions = [action for value in values if isinstance(value, Advice) for action in value.actions]
        yield RecordField(name=name, label=LABELS[name], values=list(map(str, values)), actions=actions)


def _ordered(headline: str, fields: Iterable[RecordField]) -> ResultRecord:
    """Return the fields in the order of display, with each fact once."""
    labels: dict[str, str] = dict(LABELS.items())
    given: dict[str, list[str]] = {}
    actions: dict[str, dict[str, OfferedAction]] = {}
    for one in fields:
        actions.setdefault(one.name, {}).update((action.command, action) for action in one.actions)
        labels.setdefault(one.name, one.label)  # a field of a later release comes last
        given.setdefault(one.name, []).extend(one.values)
    # A note has no meaning of its own, so a fact that another field has too stays in that field.
    specific = {_fact(value) for name, values in given.items() if name != "note" for value in values}
    found = []
    for name, label in labels.items():
        unique: dict[str, str] = {}
        for value in given.get(name, ()):
            if (fact := _fact(value)) and not (name == "note" and fact in specific):
                unique.setdefault(fact, value.strip())
        if unique:
            values, offered = list(unique.values()), list(actions[name].values())
            found.append(RecordField(name=name, label=label, values=values, actions=offered))
    return ResultRecord(headline=headline, fields=found)


def _fact(value: str) -> str:
    return value.strip().removesuffix(".").casefold()
