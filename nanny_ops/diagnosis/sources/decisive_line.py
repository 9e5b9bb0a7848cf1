"""Pick the line of a log that says why a program failed, for a diagnosis and for the evidence of a patch."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import islice

from nanny_ops.diagnosis.sources.log_line import FAILURE, LogLine

#: The gravity of a warning, of an error, and of an error that ends a program or a request.
WARNING, ERROR, FATAL = 1, 2, 4
#: Seconds before a program's last line in which the reason for its end is sought.
LAST_SECONDS = 120
#: Lines at the end of a run among which the reason for that end stands.
_LAST_LINES = 8
#: Seconds within which an error counts as a consequence of an earlier one.
_CASCADE = 2
#: Characters that are kept of the beginning of a long line, which has its level.
_HEAD = 30
CRASH = re.compile(r"code=dumped|/(?:ILL|SEGV|BUS)\b")
_EXCEPTION = re.compile(
    r"(?:Caused by: |Exception in thread \S+ )?(?:[\w$]+\.)*\w*(?:Error|Exception)\b(?: \[\w+\])?(?::|$)"
)
_FATAL = re.compile(
    r"(?i)\b(?:fatal|emerg|crit|critical|panic|panicked|uncaught|unhandled|segfault|segmentation fault|core dumped)\b"
    r"|\[(?:F|FTL)\]"
)
#: A server logs the crash of a worker as a mere warning.
_WORKER_CRASH = re.compile(r"\bSIG(?:SEGV|ABRT|ILL|BUS)\b")
_ERROR = re.compile(
    rf"(?i)(?<![\w/.-])(?:{FAILURE}|err\b|exception|couldn't|timed out|bad |reject|deferred|bounced|forbidden|mismatch"
    r"|unauthori[sz]ed|unavailable|unreachable|undefined|illegal|incorrect|corrupt|expired|exceed|too (?:many|large)"
    r"|no (?:matching|space|permission)|not (?:permitted|allowed|supported|authori[sz]ed|available|valid|exist)"
    r"|incompatible|read-only file system|(?-i:not in [A-Z]))"
    r"(?!\d|[\w-]*(?:[/_]|\.\w|[=:] ?(?:0|null|nil|none|false)\b))|\[E\]|\bOOM\b|(?-i:\[ALERT\])"
)
#: A reason, as opposed to the mere report of a failure.
_REASON = re.compile(
    r"(?i)no such|not found|denied|not permitted|refused|in use|no space|read-only|does not exist|no module|missing"
    r"|cannot (?:find|open|load)|unknown|unrecognized|invalid|unsupported|undefined|syntax|incompatible|no longer"
    r"|not supported|too (?:large|many|long|old|small)|requires|version|expired|corrupt"
    r"|(?-i:\bE[A-Z]{4,}\b(?<!ERROR)(?<!EMERG)(?<!ENGINE))"
)
_MILD = re.compile(r"(?i)\b(?:warn|warning|\w+Warning|notice|note|info|debug)\b|\[[WI]\]|deprecat")
#: How OpenRC reports the end of a supervised process, and that it has given up.
_OPENRC_EXIT = r"\S+, pid \d+, (?:exited with return code [1-9]|terminated by signal)"
_OPENRC_FAILURE = r"respawned .* too many times|ERROR: \S+ failed to st|(?:start-stop-daemon: )?failed to start \S+$"
_EXIT = re.compile(rf"Main process exited|{_OPENRC_EXIT}")
#: Lines that only announce a reason or report the end, or that every working server logs.
_EMPTY = re.compile(
    r"(?i)Failed to start \S+(?:\.service| - )|Failed with result|Failed to start [^:]*\.$|process exited|^Traceback"
    r"|repeated too quickly|failed to boot|\baborting\W*$|test failed$|Action '.*' failed|log may have more|AH00558"
    r"|^see .* for details|during handling of|the above exception|\b0 (?:errors|fail)|favicon\.ico|robots\.txt"
    r"|^(?:Start|Stopp)(?:ed|ing) \S+\.service(?: - |\.*$)|^\*{3} FATAL CONFIG FILE ERROR"
    r"|(?:Fatal errors|Error\(s\)) found in configuration"
    rf"|^(?:{_OPENRC_FAILURE})|no matching processes found$"
)
_LEAVING = re.compile(
    r"(?i)\b(?:exit(?:ing|ed)?|terminat(?:ing|ed)|abort(?:ing|ed)|quitting|shutting down|giving up)\b"
)
#: The words with which a program says that it ends, and not why.
_NO_REASON = re.compile(
    r"(?i)\b(?:fatal|critical|errors?|fail(?:ed|ure)|due|to|because|of|previous|above|an?|the|with|now|is|will|code"
    r"|status|command|process|program|application|server|service|level|msg|time|startup|unrecoverable)\b"
)
#: What stray visitors cause too, so that it is at most a warning.
_STRAY = re.compile(
    r'(?i)(?:open|stat)\(\) "[^"]*" failed \(2: .*client: |script .* not found or unable|File does not exist: '
    r"|SSL_(?:do_handshake|read)(?!.*upstream)|invalid user .* port |kex_exchange_identification"
)
#: The lines of the init system in a log that names no sources, except those on why it could not run a program.
_OF_INIT = re.compile(
    r"(Start|Stopp|Reload)(ing|ed) |Failed to start |Reload failed |\S+\.service: (?!Failed (at|to))"
    rf"|{_OPENRC_EXIT}|{_OPENRC_FAILURE}|stopping \S+, pid |killed \d+ processes|Will stop |Sending signal \d+ to PID"
)
#: What databases and others log, often as an error, when they are merely restarted.
_OF_RESTART = re.compile(r"administrator command|system is (starting up|shutting down)|SIGTERM|signal 15")
_OF_ANOTHER = re.compile(
    r"(?i)connect(ion|ing|\(\))?\b.{0,200}(refused|fail|reset)|(not|can't|unable to|failed to) connect|ECONNREFUSED"
    r"|upstream (prematurely|timed out)|no (live upstreams|server available)|dependency failed"
)
_INABILITY = re.compile(r"(?i)cannot|can't|could not|unable to")
#: A line of prose that was wrapped for a terminal, and the rest of its sentence.
_WRAPPED = re.compile(r"(?=.{60,80}$).*(?: [a-z]+,?){3}")
_REST_OF_SENTENCE = re.compile(r"(?:[a-z]+,? )*[a-z]+\.(?= |$)")


def announces_exit(text: str) -> bool:
    """Return whether a line only says that its program ends; the first word may be the program's name."""
    before, *after = _LEAVING.split(text)
    if not after:
        return False
    words = [re.findall(r"[^\W\d_][\w.-]+", _NO_REASON.sub("", part)) for part in (before, " ".join(after))]
    return len(words[0]) < 2 and not words[1] and not (words[0] and _REASON.search(before))


def rank(line: LogLine) -> tuple[int, bool]:
    """Return a key by which the line that tells the most is the greatest."""
    return gravity(line.text), not announces_exit(line.text)


def gravity(text: str) -> int:
    """Return how much a line tells about a failure: 0, WARNING, ERROR or FATAL, and one more if it gives a reason."""
    if text[:1].isspace() or _EMPTY.search(text):
        return 0
    if _STRAY.search(text):
        return WARNING
    if _WORKER_CRASH.search(text):
        return FATAL
    fatal, mild = _FATAL.search(text), _MILD.search(text[:80])
    if _EXCEPTION.match(text) or (fatal and not (mild and mild.start() < fatal.start())):
        return ERROR if announces_exit(text) else FATAL + bool(_REASON.search(text))
    if not (error := _ERROR.search(text)):
        return WARNING if mild and mild[0].lower().startswith(("warn", "[w")) and "deprecat" not in text.lower() else 0
    return WARNING if mild and mild.start() <= error.start() else ERROR + bool(_REASON.search(text))


def says_what_failed(text: str) -> bool:
    """Return whether a line tells more than that there is an error."""
    level = gravity(text)
    return level > ERROR or (level == ERROR and _INABILITY.search(text) is not None)


def blames_another(text: str) -> bool:
    """Return whether a line says that another service does not answer, so that the cause lies there."""
    return _OF_ANOTHER.search(text) is not None


def first_error(lines: Sequence[LogLine]) -> LogLine | None:
    """Return the line that explains the end of a log: the exception at the root, or else the first grave error."""
    end = next((line.age for line in reversed(lines) if line.age is not None), 0)
    lines = [line for line in lines if (line.age or 0) - end <= LAST_SECONDS]
    exceptions = [line for line in lines if _EXCEPTION.match(line.text) and gravity(line.text)]
    roots = [line for line in reversed(exceptions) if line.text.startswith("Caused by")]
    roots += [line for line in exceptions if gravity(line.text) > FATAL] + exceptions[-1:]
    return _completed(roots[0] if roots else _origin(lines), lines)


def _origin(lines: Sequence[LogLine]) -> LogLine | None:
    """Return the gravest line, or the error that began its cascade, unless it explains that error in the next line."""
    gravest = max(lines, key=rank, default=None)
    if gravest is None or gravity(gravest.text) < ERROR:
        return gravest
    level = FATAL if gravity(gravest.text) >= FATAL else ERROR
    earlier = (line for line in lines[: lines.index(gravest)][:-1] if (line.age or 0) - (gravest.age or 0) <= _CASCADE)
    return next((line for line in earlier if gravity(line.text) >= level), gravest)


def latest_error(lines: Sequence[LogLine]) -> LogLine | None:
    """Return the gravest error of a program that keeps running, from the half hour before its last error."""
    errors = [line for line in lines if gravity(line.text)]
    end = min((line.age or 0 for line in errors), default=0)
    recent = [line for line in reversed(errors) if (line.age or 0) - end <= 1800]
    return _completed(max(recent, key=rank, default=None), lines)


def last_attempt(journal: Sequence[LogLine]) -> list[LogLine]:
    """Return the lines of a unit's last failed run that logged more than systemd's usual messages."""
    runs: list[list[LogLine]] = [[]]
    failed = []
    for line in journal:
        if line.source != "systemd" or gravity(line.text) or re.search("code=(?:killed|dumped)", line.text):
            runs[-1].append(line)
        elif "Failed with result" in line.text:
            failed.append(runs[-1])
            runs.append([])
        elif line.text.startswith(("Starting ", "Stopped ")):
            runs.append([])
    return next((run for run in reversed(failed or runs) if run), [])


def reason_of(journal: Sequence[LogLine]) -> LogLine | None:
    """Return why a unit failed; without an error, the signal that ended it or its last line."""
    lines = last_attempt(journal)
    error = first_error(lines)
    crash = next((line for line in lines if CRASH.search(line.text)), None)
    if error and gravity(error.text) >= (FATAL if crash else ERROR) and not announces_exit(error.text):
        return error
    said = [line for line in reversed(lines) if line.text[:1].strip()]
    if said and announces_exit(said[0].text):
        telling = (line for line in said if not announces_exit(line.text))
        said = [line for line in islice(telling, 1) if gravity(line.text) or not _MILD.search(line.text[:80])] or said
    return crash or next(iter(said), None)


def since_change(earlier: Iterable[str], texts: Sequence[str], *, has_ended: bool = False) -> str:
    """Return the line that explains a failure after a change; empty if none does.

    A message that the log had ``earlier`` is never that, nor is a warning. Without any error, it is the last line of a
    program that has ended, by systemd's word or ``has_ended``.
    """
    known = {_shape(text) for text in earlier}
    lines, exits = [], []
    for text in texts:
        is_new = _shape(text) not in known
        if _OF_INIT.match(text):
            lines.append(LogLine("systemd", text))  # old or new, it divides the log into runs
            if is_new and _EXIT.search(text):
                exits.append(text)
        elif is_new and not _OF_RESTART.search(text):
            lines.append(LogLine("", text))
    has_failed = any(line.source and "Failed with result" in line.text for line in lines)
    reason = reason_of(lines) if has_ended or exits or has_failed else None
    latest = latest_error([line for line in lines if not line.source])
    if reason and latest and announces_exit(latest.text):
        return reason.text
    for line in (reason, latest):
        if line and (gravity(line.text) >= ERROR or CRASH.search(line.text)):
            return line.text
    if reason and (has_ended or exits):
        return reason.text
    return exits[-1] if exits else ""


def last_words(earlier: Sequence[str], texts: Sequence[str]) -> list[str]:
    """Return the end of the last failed run in a log, with the init system's words on it; the latest line first.

    A line that the program has also logged ``earlier``, while it worked, is left out.
    """
    harmless = {_shape(text) for text in earlier[max(_failures(earlier), default=-1) + 1 :]}
    ends = _failures(texts)
    found = []
    for text in reversed(texts[: ends[-1] + 1] if ends else texts):
        if text.startswith(("Starting ", "Started ")) and ends:
            break
        if text[:1].strip() and not _STRAY.search(text) and _shape(text) not in harmless:
            found.append(text)
    return found[:_LAST_LINES]


def _failures(texts: Sequence[str]) -> list[int]:
    return [number for number, text in enumerate(texts) if "Failed with result" in text]


def new_since_start(earlier: Iterable[str], texts: Sequence[str]) -> list[str]:
    """Return the lines since the last stop of a service that its log had not had ``earlier``."""
    known = {_shape(text) for text in earlier}
    stop = max((number for number, text in enumerate(texts) if text.startswith("Stopped ")), default=0)
    return [text for text in texts[stop:] if _shape(text) not in known]


def _shape(text: str) -> str:
    """Return a line without what differs between two occurrences of the same message."""
    return re.sub(r"\d+", "0", text.strip()[:300])


def shortened(line: LogLine, width: int) -> LogLine:
    """Leave out what precedes the error in a long line, whose end would otherwise be cut off at ``width``."""
    error = _ERROR.search(line.text, _HEAD)
    cut = min(error.start() - 10, len(line.text.partition(", client: ")[0]) - width + _HEAD + 5) if error else 0
    return replace(line, text=f"{line.text[:_HEAD]} ... {line.text[cut:]}") if cut > _HEAD + 5 else line


def _completed(line: LogLine | None, lines: Sequence[LogLine]) -> LogLine | None:
    """Return an error, joined with the line that it announces, the detail of a refusal, or the end of its sentence."""
    if line is None or not gravity(line.text):
        return None
    following = lines[lines.index(line) + 1 :][:2]
    if _WRAPPED.fullmatch(line.text) and (rest := _REST_OF_SENTENCE.match(" ".join(one.text for one in following))):
        return replace(line, text=f"{line.text} {rest[0]}")
    # The detail of a mere error may quote rows.
    if following and "FATAL:" in line.text and (detail := re.search("DETAIL: .*", following[0].text)):
        return replace(line, text=f"{line.text} {detail[0]}")
    return (
        replace(line, text=f"{line.text} {following[0].text.strip()}") if following and line.text[-1] == ":" else line
    )
