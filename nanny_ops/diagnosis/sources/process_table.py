"""Read processes from /proc; ps is often missing, and reports wrong times in containers."""

import re
from contextlib import suppress
from dataclasses import dataclass
from posixpath import basename

from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.survey import Output, Pending, Survey, Unchecked, optional, shared

#: Clock ticks per second, as /proc reports them.
TICKS = 100
ALL = "/proc/[0-9]*"
KERNEL_THREAD = 0x200000
_STAT = f"grep -a -s -h . /proc/uptime {ALL}/stat | cut -d ' ' -f 1-30"
_COMMANDS = f"grep -a -s -H -m 1 . {ALL}/cmdline | tr '\\000' ' ' | cut -c 1-160"
_UNITS = f"grep -s -H -E '^0::/.' {ALL}/cgroup"
_INTERPRETER = re.compile(r"(?:python|perl|ruby|php|node|java|bash|dash|ash|sh)[\d.]*")


@dataclass(frozen=True, kw_only=True)
class Process:
    """A process; ``cpu`` is in seconds, ``started`` in seconds since the kernel booted."""

    pid: int
    name: str
    state: str
    parent: int
    session: int
    kernel: bool
    faults: int
    cpu: float
    child_cpu: float
    nice: int
    threads: int
    started: float
    pages: int
    #: When it was read, by the machine's /proc/uptime.
    read_at: float
    command: str = ""
    group: str = ""

    @property
    def unit(self) -> str:
        """Return its systemd service, if any."""
        return unit_of(self.group)

    @property
    def program(self) -> str:
        """Return its name, with the script if it is an interpreter; other arguments may be secret."""
        words = self.command.split() or [self.name]
        name = basename(words[0]).rstrip(":")
        if _INTERPRETER.fullmatch(name) and not {"-c", "-e"} & set(words[1:3]):
            script = next((word for word in words[1:] if not word.startswith("-")), "")
            return f"{name} {script}".strip()
        return name if name.startswith(self.name) or _INTERPRETER.fullmatch(self.name) else self.name

    @property
    def label(self) -> str:
        """Return its display name."""
        guest = guest_of(self.group)
        details = [f"PID {self.pid}", self.unit, guest and f"guest {guest}"]
        return f"{self.program} ({', '.join(filter(None, details))})"


def unit_of(group: str) -> str:
    """Return the service that a cgroup belongs to, unless that is inside a guest."""
    return "" if guest_of(group) else extract(r"/system\.slice/(?:[^/]+\.slice/)*([^/]+\.service)", group)


def guest_of(group: str) -> str:
    """Return the guest that a cgroup belongs to, if any."""
    return extract(r"/lxc/(\d+)|/qemu\.slice/(\d+)\.scope|/lxc\.payload\.([^/]+)", group)


def for_all(survey: Survey, command: str) -> list[Output]:
    """Run a command over all processes; if the output is too long, in ten parts by the last digit of the PID."""
    whole = survey.run(command)
    if not whole.result.truncated:
        return [whole]
    parts = [survey.run(command.replace(ALL, f"/proc/*{digit}")) for digit in range(10)]
    if any(part.result.truncated or not part.ran for part in parts):
        survey.skip("there are too many processes or open files to read them all")
    return parts if any(part.ran for part in parts) else [whole]


@shared
def processes(survey: Survey) -> dict[int, Process]:
    """Return the processes at the first reading, by PID. Raises Unchecked."""
    survey.twice(_STAT)
    for command in (_COMMANDS, _UNITS):
        survey.run(command)
    for command in (_STAT, _COMMANDS, _UNITS):
        with suppress(Pending):  # so that the parts of all three are read in the same step
            for_all(survey, command)
    return _table(survey, for_all(survey, _STAT))


@shared
def processes_later(survey: Survey) -> dict[int, Process]:
    """Return the processes at the second reading. Raises Unchecked."""
    return _table(survey, [survey.twice(part.command)[1] for part in for_all(survey, _STAT)])


@shared
def knows_all_processes(survey: Survey) -> bool:
    """Return whether every process was read with its command and service; only then is one known to be absent."""
    outputs = [output for command in (_STAT, _COMMANDS, _UNITS) for output in for_all(survey, command)]
    return optional(processes, survey) is not None and all(output.whole for output in outputs)


def _table(survey: Survey, outputs: list[Output]) -> dict[int, Process]:
    details: dict[str, str] = {}
    for output in for_all(survey, _COMMANDS) + for_all(survey, _UNITS):
        details |= output.files()
    table = {}
    for output in outputs:
        for pid, name, rest in output.findall(r"^(\d+) \((.*)\) ([A-Za-z](?: -?\d+){21})"):
            fields = rest.split()
            table[int(pid)] = Process(
                pid=int(pid),
                name=name,
                state=fields[0],
                parent=int(fields[1]),
                session=int(fields[3]),
                kernel=bool(int(fields[6]) & KERNEL_THREAD),
                faults=int(fields[9]),
                cpu=(int(fields[11]) + int(fields[12])) / TICKS,
                child_cpu=(int(fields[13]) + int(fields[14])) / TICKS,
                nice=int(fields[16]),
                threads=int(fields[17]),
                started=int(fields[19]) / TICKS,
                pages=int(fields[21]),
                read_at=float(output.result.output[:32].split()[0]),
                command=details.get(f"/proc/{pid}/cmdline", "").strip(),
                group=details.get(f"/proc/{pid}/cgroup", "").removeprefix("0::"),
            )
    # The beginning of the list lacks the youngest process, by which all ages are told.
    if not table or not any(output.ran for output in outputs):
        raise Unchecked(outputs[0].failure)
    return table


@shared
def lasting(survey: Survey) -> list[tuple[Process, Process]]:
    """Return both readings of the processes that are in both, which leaves out the investigation's own commands."""
    before, after = processes(survey), processes_later(survey)
    return [(old, after[pid]) for pid, old in before.items() if pid in after and after[pid].started == old.started]


@shared
def kernel_uptime(survey: Survey) -> float:
    """Return the start of the youngest process, which is the reader; lxcfs makes /proc/uptime useless for ages."""
    return max(process.started for process in processes(survey).values())


def owns_kernel(survey: Survey) -> bool:
    """Return whether kernel-wide counters describe the target; an agent's own host may be a container too."""
    if survey.scope.type == "container":
        return False
    table = optional(processes, survey)
    return not table or any(process.kernel for process in table.values())


def identify(survey: Survey, pid: int | None) -> tuple[str, str]:
    """Return the label and the service of a process."""
    process = (optional(processes, survey) or {}).get(pid or 0)
    return (process.label, process.unit) if process else (f"PID {pid}" if pid else "", "")


def list_open_files(survey: Survey, expression: str) -> list[Output]:
    """Return the listings that :func:`open_files` parses."""
    # With a second directory ls prints headings even if the glob has one match.
    return for_all(survey, f"ls -l {ALL}/fd /proc/self/fd | grep -a -E '^/proc/|{expression}'")


def open_files(survey: Survey, expression: str) -> list[tuple[int, int, str]]:
    """Return PID, descriptor and target of the open files that match an expression without single quotes."""
    files = []
    for output in list_open_files(survey, expression):
        pid = ""
        for heading, descriptor, target in output.findall(r"^/proc/(\w+)/fd:$|^l.*? (\d+) -> (.*)$"):
            pid = heading or pid
            if descriptor and pid.isdecimal():
                files.append((int(pid), int(descriptor), target))
    return files


def descriptor_counts(survey: Survey) -> dict[int, int]:
    """Return the number of open files by PID. Raises Unchecked."""
    output = survey.run(f"find {ALL}/fd -maxdepth 1 -type l | cut -d / -f 3 | uniq -c").require(any_status=True)
    return {int(pid): int(count) for count, pid in output.findall(r"^ *(\d+) (\d+)$")}
