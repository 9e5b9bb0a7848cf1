"""What each description of an act gets and gives."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypeVar, cast

from pydantic import TypeAdapter, ValidationError

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.losses.originals import Original
from nanny_ops.control.settings import Settings
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.loss import Loss, LossRequest
from nanny_ops.protocol.schedule import Schedule
from nanny_ops.protocol.text.plural import counted, first_of

T = TypeVar("T")
#: The losses of an act, and the object whose copy undoes those that are not final.
Found = Iterator[Loss | Original | None]
#: Names in a sentence.
MAX_NAMED = 10


@dataclass(frozen=True)
class Context:
    """A request that is to be described."""

    tx: Tx
    person: Person
    settings: Settings
    now: datetime
    request: LossRequest
    #: For the change of a schedule: the result of its dry run.
    draft: Schedule | None = None
    #: Whether the request stands for a form of the console.
    is_form: bool = False
    #: The parser of the request's route; None for a command with ``--local``, which has no route.
    parser: TypeAdapter[Any] | None = None

    def body(self, record: type[T]) -> T:
        """Return the body as its route reads it, with the same defaults and checks. Raises ValidationFailed."""
        try:
            return cast("T", (self.parser or TypeAdapter(record)).validate_python(self.request.body))
        except ValidationError as error:
            first = error.errors()[0]
            raise ValidationFailed(f"{'.'.join(map(str, first['loc']))}: {first['msg']}.") from None

    def in_team(self, team_id: str) -> list[str]:
        """Return the words that make a command act in a team; without them it may act in the caller's usual one."""
        names = team_store.names(self.tx)
        return ["--team", names[team_id]] if len(names) > 1 else []

    def has_flag(self, name: str) -> bool:
        """Return whether the query switches something on."""
        return losing_acts.has_flag(self.request, name)


def named(names: Sequence[str], noun: str) -> str:
    """Write ``2 guests (db1, web1)``."""
    return f"{counted(len(names), noun)} ({first_of(names, MAX_NAMED)})"


def dropped(old: Iterable[T], new: Sequence[T]) -> list[T]:
    """Return the items that a new list lacks."""
    return [item for item in old if item not in new]


def command(*words: str, **options: str | None) -> str:
    """Return a command of ``nanny-ops`` with those options that have a value."""
    given = [word for name, value in options.items() if value for word in (f"--{name.replace('_', '-')}", value)]
    return shlex.join(["nanny-ops", *words, *given])
