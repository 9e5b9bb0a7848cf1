"""Give each finding the change behind it, and summarise all changes as a timeline."""

import itertools
import math
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis.measure import Values, format_value, printable
from nanny_ops.diagnosis.sources.changed_files import by_package, describe, is_default, is_leftover, is_module
from nanny_ops.diagnosis.sources.counters import extract, now
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.package_history import Change, instant, release_of, runs
from nanny_ops.diagnosis.sources.service_parts import Parts, by_name
from nanny_ops.diagnosis.survey import Survey
from nanny_ops.diagnosis.suspected_changes import Suspect, changes, patched_since, suspected
from nanny_ops.diagnosis.ties import Strength, Tie, new_series
from nanny_ops.protocol.diagnosis import Cause, PlanStep, TimelineEntry
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import first_of

#: Changes that are named for a finding or in a summary, and related ones in the timeline.
MAX_NAMED, MAX_RELATED = 3, 4
#: Seconds from which the changes of one entry cannot share its time, which is shown to the minute.
MIN_SPAN = 60
#: The fields that say which service or program a measure is about.
_NAMES = ("unit", "service", "program", "process", "source")


@dataclass(frozen=True, kw_only=True)
class History:
    """The changes of a machine, latest first; ``release`` is the name of its present release."""

    changes: list[Change]
    suspects: list[Suspect]
    now: int
    release: str = ""
    patched_since: float = math.inf

    def explain(self, cause: Cause, values: Values) -> Cause:
        """Return a finding with the changes behind it in its title, evidence and plan."""
        suspect, found = self._behind(cause, values)
        if not found or ("change" in values and "how" not in values):  # it has a package or file already
            return cause
        said = suspect.errors[0]
        best, title, plan = found[0], cause.title, cause.plan
        began = best.strength >= Strength.OWN and suspect.began_with(best.change)
        close = best.strength >= Strength.NAMED or (best.strength is Strength.OWN and not best.change.is_file)
        if (began or close) and not (best.change.new and best.change.new in title):
            title = f"{title.rstrip('.')}. {'It began after' if began else 'What changed:'} {self._told(best.change)}"
        if began or (best.line is said and not best.change.is_file):
            plan = [PlanStep(text=printable(best.advice)), *plan]
        evidence = [self._evidence(tie, said) for tie in found]
        return replace(cause, title=title, evidence=cause.evidence + evidence, plan=plan)

    def timeline(self, causes: Iterable[tuple[Cause, Values]]) -> Iterator[TimelineEntry]:
        """Yield the changes behind causes and those of the services in the question, and a summary of each run."""
        behind = [tie.change for cause, values in causes for tie in self._behind(cause, values)[1]]
        asked = [tie.change for suspect in self.suspects if suspect.named for tie in suspect.ties[:2]]
        related = list(dict.fromkeys([*behind, *asked]))[:MAX_RELATED]
        for change in related:
            kind = "configuration" if change.is_file and not is_module(change) else "packages"
            yield _entry([change], kind, describe(change), related=True)
        packages = [change for change in self.changes if not change.is_file]
        for run in runs(packages):
            if step := next(filter(None, map(release_of, sorted(run, key=lambda one: one.name != "base-files"))), ""):
                # The name is preferred, since the numbers of Ubuntu's base-files are not those of the release.
                name = f"to {self.release}" if self.release else step
                counts = ", ".join(f"{len(group)} {action}" for action, group in _by_action(run).items())
                text = f"Release upgrade {name}; packages: {counts}"
                yield _entry(run, "release", text, related=any(change in run for change in related))
            elif others := [change for change in run if change not in related]:
                yield _entry(others, "packages", _summary(others))
        yield from self._files([change for change in self.changes if change.is_file and change not in related])

    def _files(self, files: list[Change]) -> Iterator[TimelineEntry]:
        """Summarise changed files; those of a newly installed package are no news."""
        for run in runs(list(filter(is_module, files))):
            yield _entry(run, "packages", describe(run[0]) + (f", and {len(run) - 1} more" if len(run) > 1 else ""))
        groups: dict[str, list[Change]] = {"Changed": [], "Written along with packages": []}
        for change in itertools.filterfalse(is_module, files):
            if is_leftover(change) or change.name.endswith("/"):
                yield _entry([change], "configuration", describe(change))
            elif not by_package(change, self.changes):
                groups["Changed"].append(change)
            elif not is_default(change, self.changes):
                groups["Written along with packages"].append(change)
        for label, group in groups.items():
            for run in runs(group):
                yield _entry(run, "configuration", f"{label}: {_names(run)}")

    def _behind(self, cause: Cause, values: Values) -> tuple[Suspect, list[Tie]]:
        """Return what a finding is about, with the finding as its first error, and its closest changes."""
        suspect = self._suspect(values)
        suspect = replace(suspect, errors=[LogLine("", " ".join([cause.title, *cause.evidence])), *suspect.errors])
        close = [tie for tie in suspect.ties if tie.strength >= Strength.OWN]
        return suspect, (close or suspect.ties)[:MAX_NAMED]

    def _suspect(self, values: Values) -> Suspect:
        names = [str(values[key]).split()[0] for key in _NAMES if str(values.get(key) or "").strip()]
        if known := next((suspect for name in names for suspect in self.suspects if suspect.name == name), None):
            return known
        parts = by_name(names[0]) if names else Parts(products=frozenset())
        return Suspect(name="", parts=parts, changes=self.changes, now=self.now, patched_since=self.patched_since)

    def _told(self, change: Change) -> str:
        upgrades = (run for run in runs(self.changes) if change in run and any(map(release_of, run)))
        occasion = " in a release upgrade" if not change.is_file and next(upgrades, None) else ""
        return printable(f"{describe(change)}{occasion}, {format_value(max(0, self.now - change.time), 'seconds')} ago")

    def _evidence(self, tie: Tie, said: LogLine) -> str:
        line = f": {printable(tie.line.text)}" if tie.line and tie.line is not said else ""
        return f"What changed: {self._told(tie.change)}; {printable(tie.reason)}{line}"


NO_CHANGES = History(changes=[], suspects=[], now=0)


def read_history(survey: Survey) -> History:
    """Return what changed on the target. Raises Unchecked."""
    release = survey.run("grep -s ^PRETTY_NAME= /etc/os-release")
    suspects, known = suspected(survey), changes(survey)
    steps = [change for change in known if release_of(change) and change.name != "pve-manager"]
    name = extract(r'^PRETTY_NAME="?([^"\n]+)', release.text) if len(runs(steps)) == 1 else ""
    return History(changes=known, suspects=suspects, now=now(survey), release=name, patched_since=patched_since(survey))


def _entry(run: list[Change], kind: str, text: str, *, related: bool = False) -> TimelineEntry:
    """Return the entry of some changes, latest first; it has the time of the latest, and says when they began."""
    if (span := run[0].time - run[-1].time) >= MIN_SPAN:
        text += f" (the first of these {format_value(span, 'seconds')} earlier)"
    return TimelineEntry(at=stamp(instant(run[0].time)), kind=kind, text=text, related=related)


def _by_action(run: list[Change]) -> dict[str, list[Change]]:
    actions = ("upgraded", "downgraded", "removed", "installed or upgraded", "installed")
    return {action: group for action in actions if (group := [change for change in run if change.action == action])}


def _summary(run: list[Change]) -> str:
    if len(run) == 1:
        return str(run[0])
    notable = sorted(run, key=lambda one: (bool(re.match("lib", one.name)), not new_series(one), len(one.name)))
    return "Packages " + "; ".join(f"{action}: {_names(group)}" for action, group in _by_action(notable).items())


def _names(group: list[Change]) -> str:
    names = list(dict.fromkeys(change.name for change in group))
    return first_of(names, MAX_NAMED)
