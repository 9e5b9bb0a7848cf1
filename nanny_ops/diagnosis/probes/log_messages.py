"""Messages of the kernel and of programs, grouped and counted."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.log_line import FAILURE, LogLine
from nanny_ops.diagnosis.sources.process_table import knows_all_processes, lasting, owns_kernel
from nanny_ops.diagnosis.sources.question_focus import is_named
from nanny_ops.diagnosis.sources.recent_logs import kernel_lines, logged, recent_lines
from nanny_ops.diagnosis.sources.service_parts import upgrade_of
from nanny_ops.diagnosis.sources.unit_table import stem, units
from nanny_ops.diagnosis.sources.unit_trails import held_logs, knows_held_logs
from nanny_ops.diagnosis.survey import Survey, Unchecked

MAX_MESSAGES = 40
#: Expressions whose group is the device. Floppy, optical and loop devices log errors in normal use.
_KERNEL_EVENTS = {
    "disk_error": r"(?:I/O|medium|target) error, dev ((?!fd|sr|loop|nbd)[\w-]+)",
    "nic_hang": r"(\S+): Detected Hardware Unit Hang",
}
_SYSTEM_LOGS = {"syslog", "messages", "daemon", "kern", "user", "debug", "boot", "dmesg", "cloud-init", "mail"}


@dataclass(kw_only=True)
class KernelMessage:
    """Kernel messages of the last day about one device; ``kind`` is disk_error, nic_hang or other."""

    kind: str
    device: str
    count: int
    age: Seconds | None
    message: str


@dataclass(kw_only=True)
class LogMessage:
    """Recent error messages of one program or file that differ only in numbers."""

    source: str
    count: int
    message: str
    #: Whether it was logged in the last five minutes, or its file has no times.
    current: bool


@dataclass(kw_only=True)
class ProgramLog:
    """A program outside systemd whose log file ends with an error."""

    program: str
    file: str
    error: str
    repeats: int
    fatal: bool
    running: bool | None
    named: bool
    upgrade: str


def _shape(text: str) -> str:
    return re.sub(r"\d+", "", text)


def kernel_messages(survey: Survey) -> Iterator[KernelMessage]:
    """Measure the log of the target's own kernel."""
    if not owns_kernel(survey):
        raise Unchecked("this machine is a container; investigate its host")
    grouped: dict[tuple[str, str, str], list[LogLine]] = {}
    for line in reversed(kernel_lines(survey, "target")):
        known = ((kind, name, "") for kind, form in _KERNEL_EVENTS.items() if (name := extract(form, line.text)))
        grouped.setdefault(next(known, ("other", "", _shape(line.text))), []).append(line)
    for (kind, device, _), lines in grouped.items():
        yield KernelMessage(kind=kind, device=device, count=len(lines), age=lines[0].age, message=lines[0].text)


def log_messages(survey: Survey) -> Iterator[LogMessage]:
    """Measure the most frequent errors."""
    grouped: dict[tuple[str, str], list[LogLine]] = {}
    for line in logged(survey, FAILURE):
        grouped.setdefault((line.source, _shape(line.text)), []).append(line)
    for lines in sorted(grouped.values(), key=len, reverse=True)[:MAX_MESSAGES]:
        last = lines[0]
        yield LogMessage(source=last.source, count=len(lines), message=last.text, current=(last.age or 0) <= 300)


def program_logs(survey: Survey) -> Iterator[ProgramLog]:
    """Measure programs by their files in /var/log, which are named after them."""
    files: dict[str, list[str]] = {}
    for line in recent_lines(survey):
        if line.source.startswith("/var/log/"):
            files.setdefault(line.source, []).append(line.text)
    for path, texts in files.items():
        program = re.sub(r"[-_]err(or)?$", "", stem(path.split("/")[3]))
        errors = [text for text in texts[-3:] if re.search(FAILURE, text, re.IGNORECASE)]
        # A service's state is systemd's to tell, so without the table of units no program is judged.
        if errors and program not in _SYSTEM_LOGS and program not in {stem(unit["Id"]) for unit in units(survey)}:
            yield ProgramLog(
                program=program,
                file=path,
                error=errors[-1],
                repeats=sum(_shape(text) == _shape(errors[-1]) for text in texts),
                fatal=bool(re.search(r"(?i)fatal|emerg|panic|abort|exit|start|conf", "\n".join(texts[-3:]))),
                running=_is_running(survey, program, path),
                named=is_named(survey, program),
                upgrade=upgrade_of(survey, program),
            )


def _is_running(survey: Survey, program: str, path: str) -> bool | None:
    """Return whether a process holds a log open, or has its name, as one that opens it for each line may."""
    writers = {pid for pid, _, held in held_logs(survey) if held == path}
    if any(process.pid in writers or program in process.program.lower() for _, process in lasting(survey)):
        return True
    return False if knows_all_processes(survey) and knows_held_logs(survey) else None


PROBES = (
    Probe(
        "kernel_message",
        "kernel log",
        KernelMessage,
        kernel_messages,
        targets=("node", "vm"),
        absent="no failing disk or network card",
    ),
    Probe("log_message", "logs", LogMessage, log_messages),
    Probe("program_log", "logs", ProgramLog, program_logs, absent="no program ended with an error"),
)
