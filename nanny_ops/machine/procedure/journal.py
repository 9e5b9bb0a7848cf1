"""A job's journal: one JSON line before each step and one after it, synced to disk.

If a supervisor is killed, the next one reads here what was changed and what must not be run twice.
"""

import json
import os
from collections.abc import Callable, Collection
from dataclasses import asdict, replace
from datetime import datetime
from pathlib import Path
from typing import Any, Concatenate, ParamSpec

import msgspec

from nanny_ops.machine.procedure.job_facts import ONLY_REPORTED, JobFacts
from nanny_ops.protocol.patch_report import Step
from nanny_ops.protocol.text import clock

NAME = "journal.ndjson"
#: Maximum number of bytes to read.
CAP = 4 * 1024 * 1024
_FIELDS = {field.name: field for field in msgspec.structs.fields(JobFacts)}
_BY_STORED_NAME = {field.encode_name: field for field in _FIELDS.values()}

P = ParamSpec("P")


def with_fields_of(record: Callable[P, object]) -> Callable[[Callable[..., None]], Callable[Concatenate[Any, P], None]]:
    """Let the type checker compare the keyword arguments of a method with the fields of a record."""
    del record
    return lambda method: method


class Journal:
    """The journal in a job's folder."""

    def __init__(
        self, directory: Path, now: Callable[[], datetime] = clock.now, *, sync: Callable[[int], None] = os.fsync
    ) -> None:
        """Read existing entries; the file is created with the first line."""
        self._path, self._now, self._sync = directory / NAME, now, sync
        self._torn = False
        self._begun: dict[str, str] = {}
        self._ended: dict[str, Step] = {}
        self._has_facts = False
        self._is_too_long = False
        #: What the steps have recorded.
        self.facts = JobFacts()
        #: The fields whose last stored value has another type; in :attr:`facts` they have their default.
        self.unreadable: set[str] = set()
        self._read()

    @property
    def has_entries(self) -> bool:
        """Return whether the journal has any entries."""
        return bool(self._begun) or self._has_facts

    @property
    def problem(self) -> str:
        """Return why no job may go on from this journal; empty if all that decides a step could be read."""
        if self._is_too_long:
            return f"The job's journal is longer than {CAP} bytes, so its end is not known."
        if names := sorted(_FIELDS[name].encode_name for name in self.unreadable - ONLY_REPORTED):
            return f"The job's journal has values that cannot be read: {', '.join(names)}."
        return ""

    @property
    def steps(self) -> list[Step]:
        """Return all steps in the order in which they began; an interrupted one has the outcome ``unknown``."""
        return [
            self._ended.get(name) or Step(name=name, outcome="unknown", reason="Interrupted.", started_at=at)
            for name, at in self._begun.items()
        ]

    @property
    def current_steps(self) -> list[Step]:
        """Return all steps in the order in which they began; one that has not ended is ``running``."""
        return [
            self._ended.get(name) or Step(name=name, outcome="running", started_at=at)
            for name, at in self._begun.items()
        ]

    def begin(self, step: str) -> None:
        """Record the start of a step; a repeated step keeps its first start time. Raises OSError."""
        at = clock.stamp(self._now())
        self._write({"event": "begin", "step": step, "at": at})
        self._begun.setdefault(step, at)

    def end(self, step: Step) -> None:
        """Record the result of a step. Raises OSError."""
        self._write({"event": "end", **asdict(step)})
        self._ended[step.name] = step

    def set_aside(self, steps: Collection[str], suffix: str) -> None:
        """Add a suffix to the names of earlier steps, which may then run again. Raises OSError."""
        self._write({"event": "aside", "steps": list(steps), "suffix": suffix})
        self._rename(steps, suffix)

    @with_fields_of(JobFacts)
    def note(self, **facts: Any) -> None:
        """Record facts; a later one of the same name replaces the earlier. Raises OSError."""
        stored = {_FIELDS[name].encode_name: value for name, value in facts.items()}
        self._write({"event": "fact", "facts": msgspec.to_builtins(stored)})
        self.note_in_memory(**facts)

    @with_fields_of(JobFacts)
    def note_in_memory(self, **facts: Any) -> None:
        """Keep facts for this supervisor only."""
        self.facts = msgspec.structs.replace(self.facts, **facts)
        self.unreadable -= facts.keys()
        self._has_facts = True

    def begun(self, step: str) -> bool:
        """Return whether a step was ever started."""
        return step in self._begun

    def ended(self, step: str) -> Step | None:
        """Return the result of a step, None if it has not ended."""
        return self._ended.get(step)

    def _read(self) -> None:
        try:
            with self._path.open("rb") as file:
                text = file.read(CAP + 1)
        except FileNotFoundError:
            return
        self._is_too_long = len(text) > CAP
        self._torn = bool(text) and not text.endswith(b"\n")
        for line in text.splitlines():
            try:
                self._apply(json.loads(line))
            except (ValueError, KeyError, TypeError, msgspec.ValidationError):
                continue  # a crash has left the line incomplete, so what it announces was not done

    def _apply(self, line: dict[str, Any]) -> None:
        match line["event"]:
            case "begin":
                self._begun.setdefault(line["step"], line["at"])
            case "end":
                self._ended[line["name"]] = msgspec.convert(line, Step)
            case "fact":
                self._apply_facts(dict(line["facts"]))
            case "aside":
                self._rename(line["steps"], line["suffix"])

    def _rename(self, steps: Collection[str], suffix: str) -> None:
        """Keep each step in its place, by which the control plane knows it."""
        self._begun = {name + suffix if name in steps else name: at for name, at in self._begun.items()}
        for name in steps:
            if step := self._ended.pop(name, None):
                self._ended[name + suffix] = replace(step, name=name + suffix)

    def _apply_facts(self, stored: dict[str, Any]) -> None:
        """Take each value by itself, so that one of a wrong type costs no other. Skip the names of other releases."""
        self._has_facts = True
        for stored_name, value in stored.items():
            field = _BY_STORED_NAME.get(stored_name)
            if field is None:
                continue
            try:
                self.note_in_memory(**{field.name: msgspec.convert(value, field.type)})
            except msgspec.ValidationError:
                self.note_in_memory(**{field.name: getattr(JobFacts(), field.name)})
                self.unreadable.add(field.name)

    def _write(self, line: dict[str, Any]) -> None:
        fresh = not self._path.exists()
        descriptor = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            text = ("\n" if self._torn else "") + json.dumps(line) + "\n"
            self._torn = True  # until the line is complete
            rest = text.encode()
            while rest:  # a disk that fills up takes a part, and refuses only the next call
                rest = rest[os.write(descriptor, rest) :]
            self._sync(descriptor)
            self._torn = False
        finally:
            os.close(descriptor)
        if fresh:
            self._sync_folder()

    def _sync_folder(self) -> None:
        descriptor = os.open(self._path.parent, os.O_RDONLY)
        try:
            self._sync(descriptor)
        finally:
            os.close(descriptor)
