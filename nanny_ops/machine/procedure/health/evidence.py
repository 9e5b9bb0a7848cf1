"""Save what the failing services say before a rollback destroys it."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nanny_ops.diagnosis.profile import Item
from nanny_ops.diagnosis.sources import decisive_line, error_causes
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health import container_suspects, sample, suspects, updater_suspects
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.kinds import addresses
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import LogEnds
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import MAX_EVIDENCE, SavedEvidence
from nanny_ops.protocol.text.redaction import masked_text

#: Failing services, other services, and log files that are read; seconds for each log, and characters of a text.
MAX_UNITS, MAX_NEIGHBOURS, MAX_FILES, LOG_SECONDS, MAX_TEXT = 3, 4, 5, 3, 4096
#: The first line of ``evidence.sh`` after a failed read.
UNREAD = "-- unread\n"
#: Services that no application passes its requests to, and whose logs are full of strangers' errors.
_BASE = re.compile(r"systemd-|dbus|(sshd?|crond?)(\.|$)|r?syslog|fail2ban|qemu-guest")
_MASKED = "The unit is masked, so it cannot be started."
_NO_JOURNAL = (
    "There is no journal, so what the service has printed is lost. "
    "In a container, journald may need the feature nesting."
)
#: How a client passes on that its server refuses it, or has gone.
_OF_ITS_SERVER = f"{error_causes.SERVER_REFUSES}|{error_causes.SERVER_GONE}|{error_causes.TOO_MANY_CLIENTS}"


class Said(NamedTuple):
    """Evidence, and the service that it is of; that of a page may come from any service behind its server."""

    unit: str
    evidence: SavedEvidence


def collect(context: JobContext, baseline: Baseline, now: Sample, findings: Sequence[Finding]) -> None:
    """Record the evidence and the suspects of a bad result, in two or three calls into the target."""
    findings = [one for one in findings if one.weight != "note"]
    servers = failed_servers(baseline.before, findings)
    failing = list(dict.fromkeys([*servers, *(one.unit for one in findings if one.unit)]))[:MAX_UNITS]
    neighbours = _neighbours(baseline.before, now, failing)
    said = [*_told(baseline.before, now, findings), *_logs(context, baseline.before, now, failing + neighbours)]
    if now.has("no_journal") or not now.has_systemd:  # nothing has kept what a failed start has printed
        said += _tests_of_stopped(context, now, failing)
    said = in_order(said, failing, servers)
    found = [*(one.evidence for one in said), *_statuses(now, failing)]
    context.remember(evidence=found[:MAX_EVIDENCE])
    leads = trail(said, failing, neighbours, servers)
    named = container_suspects.find(baseline, now, leads.units)
    if not (named and all(name.startswith(CONTAINER) for name in leads.units)):
        # The paths in a container's log are not those of the guest's packages.
        is_inside = leads.clue is not None and leads.clue.subject.startswith(CONTAINER)
        others = suspects.find(context.target, baseline, leads._replace(clue=None) if is_inside else leads)
        named += [one for one in others if one.name not in {other.name for other in named}]
    is_down = any(one.change.item.kind in ("service", "port") and one.unit in leads.units for one in findings)
    named = updater_suspects.ranked(baseline.applications, named, leads.units, is_service_down=is_down)
    # Without its network, any service of a target may fail.
    of_network = addresses.suspects(findings, baseline.packages)
    named = [*of_network, *(one for one in named if one.name not in {other.name for other in of_network})]
    context.remember(suspects=named)


def mark_repair(context: JobContext) -> None:
    """Record where the logs end after a repair; once the target has rebooted, no error before that is evidence."""
    try:
        now = sample.parse(target_query.run_queries(context.target, sample.queries(None, read_only=True)))
    except MachineError as error:  # the evidence then begins earlier
        context.log(error)
    else:
        context.remember(logs_at_repair=LogEnds(now.time, now.logs))


def of_services(context: JobContext, before: Sample, now: Sample, findings: Sequence[Finding]) -> list[Said]:
    """Return what the services of these findings say themselves, in one call into the target."""
    failing = [one.unit for one in findings]
    return in_order([*_told(before, now, findings), *_logs(context, before, now, failing)], failing)


def failed_servers(before: Sample, findings: Sequence[Finding]) -> list[str]:
    """Return the servers whose failure would explain the errors of other services.

    A server that answers worse in its own protocol, such as a database, comes before an application that only has a
    port. A failing page shows nothing against its web server, which may only pass it on.
    """
    listening = {item.unit for item in before.served.items if item.kind in ("port", "socket")}
    asked = {answer.unit for answer in before.all_answers.values()}
    failed = []
    for finding in findings:
        kind = finding.change.item.kind
        is_grave = (finding.weight == "firm" and kind != "page") or (kind == "answer" and finding.change.lost)
        if is_grave and finding.unit and finding.unit in listening | asked and finding.unit not in failed:
            failed.append(finding.unit)
    return [name for name in failed if name in asked] or failed


def in_order(said: Sequence[Said], failing: Sequence[str], servers: Sequence[str] = ()) -> list[Said]:
    """Return the evidence with the likeliest cause first; ``servers`` are those of :func:`failed_servers`.

    What other services say counts only if the failure may come from them: a page fails, or a service blames another.
    """
    own = [one for one in said if one.unit in (*failing, "")]
    if any(not one.unit or _blames_another(one.evidence.line) for one in own):
        own += [one for one in said if one not in own and _has_own_error(one)]
    leading = _at_fault(said, servers)

    def place(one: Said) -> tuple[bool, bool, bool, bool, bool, int]:
        line = one.evidence.line
        is_other = one.unit not in failing
        # OpenRC says that a script is missing when its interpreter is; the test of the next start tells which.
        is_vague = "failed to exec `" in line
        return not line, not _is_clue(one), one.unit not in leading, is_other, is_vague, -decisive_line.gravity(line)

    return sorted(own, key=place)


def trail(
    said: Sequence[Said], failing: Sequence[str], neighbours: Sequence[str], servers: Sequence[str] = ()
) -> suspects.Trail:
    """Return where ordered evidence leads: to the service with the decisive line, or past those that blame another.

    A server that has failed comes before its clients, even if only they have logged something.
    """
    leading = _at_fault(said, servers)
    clues = [one for one in said if _is_clue(one) and (not leading or one.unit in (*leading, ""))]
    if clues:
        units = [clues[0].unit] if clues[0].unit else leading or list(failing)
        clue = clues[0].evidence
    elif leading:
        units, clue = leading, None
    else:
        complaining = {one.unit for one in said if one.evidence.line}
        units, clue = [name for name in failing if name not in complaining] or list(failing), None
    return suspects.Trail(units, [name for name in (*failing, *neighbours) if name not in units], clue)


def _at_fault(said: Sequence[Said], servers: Sequence[str]) -> list[str]:
    """Return the failed servers that do not say that another one has failed them."""
    clients = {one.unit for one in said if _blames_another(one.evidence.line)}
    clients -= {one.unit for one in said if _is_clue(one)}
    return [name for name in servers if name not in clients]


def _blames_another(line: str) -> bool:
    return decisive_line.blames_another(line) or error_causes.says(_OF_ITS_SERVER, line)


def _is_clue(one: Said) -> bool:
    """Return whether evidence shows the cause itself; a page must say more than that there is an error."""
    line = one.evidence.line
    if not line or _blames_another(line):
        return False
    return bool(one.unit) or decisive_line.says_what_failed(line)


def _has_own_error(one: Said) -> bool:
    line = one.evidence.line
    return decisive_line.gravity(line) >= decisive_line.ERROR and not _blames_another(line)


def _neighbours(before: Sample, now: Sample, failing: Sequence[str]) -> list[str]:
    """Return the other services that may be the cause: those that log errors, were restarted, or listen."""
    listening = {item.unit for item in before.served.items if item.kind in ("port", "socket")}
    signs = {}
    for item in before.served.items:
        old, unit = before.units.get(item.name), now.find(item.name)
        if item.kind == "service" and old and unit and item.name not in failing and not _BASE.match(item.name):
            is_restarted = old.pid != unit.pid and now.boot == before.boot
            signs[item.name] = (item.name in now.errors, is_restarted, item.name in listening)
    return sorted((name for name in signs if any(signs[name])), key=signs.__getitem__, reverse=True)[:MAX_NEIGHBOURS]


def _told(before: Sample, now: Sample, findings: Sequence[Finding]) -> Iterator[Said]:
    """Yield what the looks have already seen: failed tests of a configuration, pages, and answers."""
    about = {one.unit for one in findings}
    yield from _found_by_tests(before, now, findings)
    for name in (name for name in about if name in now.containers and now.containers[name].error):
        yield Said(name, saved(name, "status", now.containers[name].error, now.containers[name].error))
    for name in (name for name in about if name and (unit := now.find(name)) and unit.load == "masked"):
        if (earlier := before.find(name)) and earlier.load != "masked":
            yield Said(name, saved(name, "status", _MASKED, _MASKED))
    if now.proof:
        yield Said("docker.service", saved("docker.service", "config_test", now.proof, now.proof))
    for change in [one.change for one in findings if one.change.item.kind == "page"][:MAX_UNITS]:
        url = change.item.name
        old, new = before.texts.get(url, ""), now.texts.get(url, "")
        text = "\n".join(filter(None, (change.text, old and f"Before: {old}", new and f"Now: {new}")))
        yield Said("", saved(url, "page", text, "" if new == old else new))
    for change in [one.change for one in findings if one.change.item.kind in ("answer", "check")][:MAX_UNITS]:
        yield Said("", saved(change.item.name, "answer", change.text, _words(before, now, change.item)))


def _found_by_tests(before: Sample, now: Sample, findings: Sequence[Finding]) -> Iterator[Said]:
    """Yield the failed tests of these findings' services, and the lines on which the findings rest."""
    about = {one.unit for one in findings}
    for (name, kind), problem in now.checks.items():
        # Some libraries have always been missing, such as those of a module for another platform.
        is_old = kind.startswith("library ") and before.checks.get((name, kind)) != ""
        if problem and name in about and not is_old:
            yield Said(name, saved(name, "config_test", problem, problem))
    for one in findings:
        if one.line and one.line not in now.checks.values():
            kind = "config_test" if one.change.how == "cannot_start" else "log"
            yield Said(one.unit, saved(one.unit, kind, one.line, one.line))


def _statuses(now: Sample, failing: Sequence[str]) -> Iterator[SavedEvidence]:
    for name in failing:
        unit = now.find(name)
        if unit is not None and (status := unit.status()):
            yield saved(name, "status", f"{status}\n{_NO_JOURNAL}" if now.has("no_journal") else status, "")


def _tests_of_stopped(context: JobContext, now: Sample, failing: Sequence[str]) -> Iterator[Said]:
    """Yield the failed tests of the services that are down, which a look leaves out."""
    stopped = [name for name in failing if (unit := now.find(name)) and unit.is_service and not unit.is_up]
    if not stopped:
        return
    (answer,) = target_query.run_queries(context.target, [sample.next_start_query("--also", *stopped)])
    tested = Sample(profile_rows=[], rows=answer.output.splitlines() if answer.code is not None else [])
    for (name, kind), problem in tested.checks.items():
        # systemd removes the folder that sshd needs for its test when the service ends.
        is_of_stop = "Missing privilege separation directory" in problem
        if problem and name in stopped and not is_of_stop and (name, kind) not in now.checks:
            yield Said(name, saved(name, "config_test", problem, problem))


def _words(before: Sample, now: Sample, item: Item) -> str:
    """Return what a server or a check of the admin has said of its failure."""
    if item.kind == "check":
        return now.plugins.get(item.name, (0, ""))[1]
    worse = now.all_answers[item.name].worsening(before.all_answers[item.name], now.time)
    return worse.said if worse else ""


def _logs(context: JobContext, before: Sample, now: Sample, units: Sequence[str]) -> Iterator[Said]:
    facts = context.journal.facts
    start = facts.logs_at_repair if facts.rebooted and facts.logs_at_repair else LogEnds(before.time, before.logs)
    grown = [path for path, size in now.logs.items() if size != start.sizes.get(path, 0)]
    files: dict[str, str] = {}
    for name in units:
        files |= {path: name for path in grown if path not in files and now.is_log_of(name, path)}
    journals = [name for name in units if not name.startswith((SUPERVISED, CONTAINER))]
    sources = [(name, "unit", name, before.time, start.time) for name in journals]
    sources += [(name, "container", name, before.time, before.time) for name in units if name in now.containers]
    for path, name in list(files.items())[:MAX_FILES]:
        sources.append((name, "file", path, before.logs.get(path, 0), start.sizes.get(path, 0)))
    seconds = 4 * LOG_SECONDS if now.containers else LOG_SECONDS  # docker is called twice, and starts slowly
    queries = [shell.query("evidence", *map(str, one[1:]), seconds=seconds, max_output=17_000) for one in sources]
    answers = target_query.run_queries(context.target, queries)
    running = {item.name for item in now.served.items if item.kind == "service" and item.works}
    for (name, _kind, subject, _end, _start), answer in zip(sources, answers, strict=True):
        earlier, mark, text = answer.output.partition("\n--\n")
        if mark and text.strip():
            has_ended = not now.has_systemd and name not in running
            line = decisive_line.since_change(earlier.splitlines(), text.splitlines(), has_ended=has_ended)
            # Without the earlier log, an error that the service has always logged would count as new.
            yield Said(name, saved(subject, "log", text, "" if earlier == UNREAD else line))


def saved(subject: str, kind: str, text: str, line: str) -> SavedEvidence:
    """Return evidence without secrets, and cut to its limits."""
    text = "\n".join(map(plain, masked_text(text).splitlines()))[-MAX_TEXT:]
    return SavedEvidence(
        subject=plain(subject)[:255], kind=kind, text=text, line=plain(masked_text(line)).strip()[:512]
    )
