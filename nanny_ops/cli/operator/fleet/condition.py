"""The condition and the failure details in a row of a guest or a host."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import msgspec

from nanny_ops.cli.terminal.table import is_piped, is_wide
from nanny_ops.cli.terminal.value_format import written

if TYPE_CHECKING:
    from nanny_ops.protocol.condition import Condition, Story

#: Scripts may match these released words.
_PIPED_WORDS = {"given_up": "given up"}


def cell(row: Mapping[str, Any]) -> str:
    """Format the condition for a list; on a terminal only one that needs attention, so that it stands out."""
    if row.get("condition") and (is_piped() or is_wide()):
        return str(row["condition"]["state"])
    if not row.get("story"):
        return ""
    condition, _ = _read(row)
    return condition.words if condition.needs_attention or condition.has_failure else ""


def note(row: Mapping[str, Any]) -> str:
    """Return a sentence on a target that needs attention; empty for any other."""
    if not row.get("story"):
        return ""
    condition, story = _read(row)
    if not (condition.needs_attention or condition.has_failure):
        return ""
    return f"{condition.words[:1].upper()}{condition.words[1:]}: {story.gist()}"


def fields(row: Mapping[str, Any]) -> dict[str, str]:
    """Return the condition and the whole failure details for a detail view."""
    if not row.get("condition"):
        return {}
    from nanny_ops.protocol import record_text

    condition, story = _read(row)
    record = story.as_record()
    since = f" since {written(condition.since)}" if condition.since else ""
    if not is_piped():
        return {"health status": story.heading(condition) + since, "details": "\n".join(record_text.labelled(record))}
    is_sound = not (condition.needs_attention or condition.has_failure)
    words = condition.state if is_sound else _PIPED_WORDS.get(condition.state, condition.words)
    facts = record.replacing(action=None)
    label = "failure" if facts.replacing(note=None).fields else "notes"
    return {"condition": words + since, label: "\n".join(record_text.labelled(facts)), "next step": story.next_step}


def _read(row: Mapping[str, Any]) -> tuple["Condition", "Story"]:
    from nanny_ops.protocol.condition import Condition, Story  # a list of sound guests loads no records of patches

    # The state is not validated, since a later control plane may have further ones.
    sent = row["condition"]
    condition = Condition(state=sent["state"], since=sent["since"], has_failure=sent.get("has_failure", False))
    return condition, msgspec.convert(row["story"] or {}, Story)
