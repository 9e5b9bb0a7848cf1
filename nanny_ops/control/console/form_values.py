"""The fields of a sent form as values for the records of the API."""

from typing import Any, TypeVar

from starlette.datastructures import FormData

from nanny_ops.control.console.form import FormState
from nanny_ops.control.console.page import Visit, parse

T = TypeVar("T")


async def texts(visit: Visit) -> dict[str, str]:
    """Return the text fields of the form by name."""
    return {name: value for name, value in (await visit.request.form()).items() if isinstance(value, str)}


def sent_before(visit: Visit) -> FormData:
    """Return the form that was refused, if its page is being shown again; else an empty one."""
    refused: FormState | None = getattr(visit.request.state, "refused", None)
    return refused.sent if refused else FormData()


async def read_record(visit: Visit, record: type[T], *names: str, **values: Any) -> T:
    """Build a record of the named fields and further values; an empty field is left out. Raises ValidationFailed."""
    sent = await texts(visit)
    return parse(record, {name: sent[name] for name in names if sent.get(name)} | values)


def split(text: str) -> list[str]:
    """Return the items of a field in which commas or blanks separate them."""
    return text.replace(",", " ").split()
