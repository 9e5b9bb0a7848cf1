"""Parse a command line into the catalogue."""

import difflib
import itertools
import re
from collections.abc import Iterator, Sequence

from nanny_ops.diagnosis.catalogue import arguments, lexer, paths
from nanny_ops.diagnosis.catalogue.entry import EXPLAINED, Entry, entries
from nanny_ops.diagnosis.catalogue.lexer import Call, Word
from nanny_ops.diagnosis.catalogue.pipeline import Pipeline, Stage
from nanny_ops.diagnosis.catalogue.value_types import PATH_TYPES
from nanny_ops.errors import CommandRefused
from nanny_ops.protocol.diagnosis import Scope

#: Prefixes without effect: commands run as root in the C locale, and are timed.
_IGNORED = frozenset({"sudo", "time", "LC_ALL=C", "LANG=C"})
_SYNONYMS = {"egrep": "grep -E", "fgrep": "grep -F", "less": "cat", "more": "cat", "gawk": "awk", "ping6": "ping -6"}
#: Suggested alternatives for some programs that are not permitted.
_INSTEAD = {
    **dict.fromkeys(("psql", "mysql", "mariadb"), "sql"),
    **dict.fromkeys(("htop", "atop"), "top"),
    **dict.fromkeys(("tcpdump", "iftop", "nmap"), "ss"),
    "wget": "curl",
    "telnet": "nc",
    "ncdu": "du",
    **dict.fromkeys(("diff", "cmp", "sdiff", "comm"), "compare-settings"),
    **dict.fromkeys(("ldd", "readelf", "objdump"), "inspect-program"),
}
_NO_ENVIRONMENT = "lines with Environment= or SetCredential"
_ENVIRONMENT_FILTER = ["grep", "-vE", "^[[:space:]]*(Environment *=|SetCredential)"]


def parse(line: str, scope: Scope, on: str = "target", folders: Sequence[str] = ()) -> Pipeline:
    """Parse a command line that is to run in the target of ``scope``, or with ``on="node"`` on its node.

    The prefix ``timeout SECONDS`` shortens the time limit. ``folders`` are readable too, by the node's policy.
    Raises CommandRefused with the nearest permitted form.
    """
    calls = lexer.split(line)
    limits = [limit for call in calls if (limit := _strip_prefixes(call))]
    if len(calls) > 1 and calls[1].operator == "|" and calls[0].words == [Word("echo")]:
        calls = calls[1:]  # the idiom for empty input, which every command has
        calls[0].operator = ""
    node_only = any(entry.runs == "node" for entry in entries().get(calls[0].words[0].text, []))
    on_node = scope.type != "node" and (on == "node" or node_only)
    stages = tuple(_hide_environment([_stage(call, scope, on_node, folders) for call in calls]))
    pipeline = Pipeline(
        stages=stages,
        seconds=min([max(stage.entry.seconds for stage in stages), *limits]),
        max_bytes=1024 * max(stage.entry.kib for stage in stages),
        on_node=on_node,
    )
    if on_node:
        _check_guests(pipeline, scope)
    return pipeline


def omissions(line: str) -> list[str]:
    """Say what the programs of an accepted command line leave out of their output before any filter sees it."""
    notes = []
    for call in lexer.split(line):
        _strip_prefixes(call)
        argv = [word.text for word in call.words]
        omitted = [_NO_ENVIRONMENT] if _shows_environment(argv) else [one.omits for one in entries().get(argv[0], [])]
        notes += [f"{argv[0]} omits {what}" for what in omitted if what]
    return list(dict.fromkeys(notes))


def _shows_environment(argv: Sequence[str]) -> bool:
    selects = any(re.match(r"-[alq]*[pP]|--property", text) for text in argv)
    return argv[0] == "systemctl" and ("cat" in argv or ("show" in argv and not selects))


def _hide_environment(stages: Sequence[Stage]) -> Iterator[Stage]:
    """Add a filter after each command that prints all settings of a unit, unless it has that filter."""
    for stage, following in itertools.zip_longest(stages, stages[1:]):
        yield stage
        if not _shows_environment(stage.argv) or stage.keywords.isdisjoint({"cat", "show"}):
            continue
        if "--value" in stage.keywords:
            raise CommandRefused("The option --value of systemctl needs -p.")
        if not (following and following.operator == "|" and following.argv == _ENVIRONMENT_FILTER):
            yield _stage(Call("|", [*map(Word, _ENVIRONMENT_FILTER)]), Scope(), on_node=False)


def _check_guests(pipeline: Pipeline, scope: Scope) -> None:
    if others := pipeline.guests - {scope.vmid}:
        raise CommandRefused(f"Guest {min(others)} is outside the scope of this investigation of guest {scope.vmid}.")
    tasks = [word.text for stage in pipeline.stages for word in stage.words if word.type in {"UPID", "TASKLOG"}]
    if not all(map(paths.guests_in, tasks)):
        raise CommandRefused(f"This task does not belong to guest {scope.vmid}; investigate the node instead.")


def _strip_prefixes(call: Call) -> int | None:
    """Reduce a call to a program's plain name and its arguments; return the seconds of a ``timeout`` prefix."""
    words, limit = call.words, None
    while len(words) > 1:
        if words[:2] == [Word("sudo"), Word("-n")] and len(words) > 2:
            del words[1]
        elif words[0].text in _IGNORED:
            del words[0]
        elif words[0].text == "-u" and len(words) > 2:
            if not words[2].text.startswith(("psql", "pg_", "mysql", "sql")):  # the user makes no difference to these
                raise CommandRefused("Commands run as root; omit 'sudo -u'. 'namei -l PATH' shows who has access.")
            del words[:2]
        elif words[0].text == "timeout" and len(words) > 2 and re.fullmatch(r"[1-9][0-9]{0,3}s?", words[1].text):
            limit = int(words[1].text.removesuffix("s"))
            del words[:2]
        else:
            break
    if words[:2] == [Word("command"), Word("-v")]:
        words[:2] = [Word("which")]
    program = re.sub(r"^(?:/usr)?/s?bin/", "", words[0].text)
    words[:1] = map(Word, _SYNONYMS[program].split() if program in _SYNONYMS else [program])
    return limit


def _stage(call: Call, scope: Scope, on_node: bool, folders: Sequence[str] = ()) -> Stage:
    program, *given = call.words
    failures: list[tuple[CommandRefused, Entry]] = []
    for entry in _candidates(call, scope, on_node):
        try:
            typed = arguments.match(entry, given)
        except CommandRefused as error:
            failures.append((error, entry))
            continue
        guest = (scope.vmid or 0) if on_node else None
        typed = [paths.check(word, guest, folders) if word.type in PATH_TYPES else word for word in typed]
        return Stage(entry=entry, words=(program, *typed), operator=call.operator, redirect=call.redirect)
    failure, nearest = max(failures, key=lambda pair: pair[0].details["progress"])
    options = f" Options: {nearest.option_list}" if nearest.option_list else ""
    raise CommandRefused(f"{failure.message} {_permitted([entry for _, entry in failures])}{options}")


def _candidates(call: Call, scope: Scope, on_node: bool) -> list[Entry]:
    """Return the entries of a call's program that may run in this place."""
    program = call.words[0].text
    if program not in entries():
        similar = [_INSTEAD[program]] if program in _INSTEAD else difflib.get_close_matches(program, entries(), 1, 0.75)
        hint = _permitted(entries()[similar[0]]) if similar else "A change can be proposed in the plan."
        if similar and similar[0] in EXPLAINED:
            hint += f" It shows: {entries()[similar[0]][0].about}"
        raise CommandRefused(f"'{program[:60]}' is not in the catalogue of read-only commands. {hint}")
    places = {"both", "node"} if on_node else {"both", "target"}
    candidates = [entry for entry in entries()[program] if scope.type == "node" or entry.runs in places]
    if not candidates:
        place = "on the node of" if on_node else "in"
        raise CommandRefused(f"{program} does not run {place} guest {scope.vmid}; investigate the node instead.")
    if call.operator == "|":
        candidates = [entry for entry in candidates if entry.filter]
        if not candidates:
            raise CommandRefused(f"{program} cannot read from a pipe; filters such as grep, sort and head can.")
    return candidates


def _permitted(group: Sequence[Entry]) -> str:
    forms = [form for entry in group for form in entry.forms]
    return f"Permitted: {'; '.join(dict.fromkeys(forms))}."
