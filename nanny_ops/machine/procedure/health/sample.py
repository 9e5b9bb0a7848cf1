"""One sample of a target: what it serves, how its services are doing, and whether they could start again."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import NamedTuple

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Item, Profile
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import probe_checks, shell
from nanny_ops.machine.procedure.health import container, listeners, network_reading, unit
from nanny_ops.machine.procedure.health.answer import Answer, Outcome
from nanny_ops.machine.procedure.health.container import CONTAINER, Container, Engine
from nanny_ops.machine.procedure.health.listeners import Listener, Site
from nanny_ops.machine.procedure.health.logs import repeats
from nanny_ops.machine.procedure.health.logs.log_file import is_log_of
from nanny_ops.machine.procedure.health.logs.repeats import Repeat
from nanny_ops.machine.procedure.health.unit import SUPERVISED, Unit
from nanny_ops.machine.procedure.target_query import Commands, Query, QueryResult, run_queries
from nanny_ops.protocol.probe import CHECKS_FOLDER
from nanny_ops.protocol.text.redaction import masked_text

#: Maximum number of characters of the names of units that a look asks for, so that it stays one call.
MAX_NAMES = 3000
#: What each query of a look reads, for messages.
_OF_NEXT_START = ("what the services need to start", "virtual environments and native modules")
_SUBJECTS = (
    "services and ports",
    "the state of each service",
    *_OF_NEXT_START,
    "connections and logs",
    "databases and sockets",
    "the custom checks",
    "the processes behind its ports",
    "its network",
    "containers",
)
#: The exit codes of monitoring plugins; any other says that a check could not run.
OK, WARNING, CRITICAL = range(3)


class Traffic(NamedTuple):
    """Of a TCP port: the connections that wait to be accepted, and the addresses that are connected."""

    waiting: int
    clients: int


class LastErrors(NamedTuple):
    """The third last and the last error of a log: their places in a file, or their times in the journal."""

    third_last: int
    last: int


@dataclass(frozen=True, kw_only=True)
class Sample:
    """The rows that the target has printed, which is also how a sample is stored.

    It parses only the rows that several modules need. Any other is read where it is used, with :meth:`fields`.
    """

    profile_rows: list[str]
    #: Those of the other scripts in :func:`queries`.
    rows: list[str] = field(default_factory=list)
    #: The state of each page by its URL; see :mod:`nanny_ops.machine.procedure.health.web.pages`.
    pages: dict[str, str] = field(default_factory=dict)
    #: The status of each frequent path by its URL, or 0 without an answer; only a watch requests them.
    paths: dict[str, int] = field(default_factory=dict)
    #: The first words of each page.
    texts: dict[str, str] = field(default_factory=dict)
    #: ``http``, ``https`` or nothing for each port that has shown it, such as ``tcp/3000``; and the pages that ask
    #: for their application to be set up. Both are None if they are unknown.
    schemes: dict[str, str] | None = None
    setup_pages: list[str] | None = None
    #: What the servers have answered on their ports; see :mod:`nanny_ops.machine.procedure.health.asking`.
    answers: dict[str, Answer] = field(default_factory=dict)

    @cached_property
    def units(self) -> dict[str, Unit]:
        """Return the units and containers by name."""
        return {found.name: found for row in self.rows if (found := unit.parse(row.split("\t")))} | self.containers

    @cached_property
    def containers(self) -> dict[str, Container]:
        """Return Docker's containers by name."""
        exits = {name: code for name, code in self.fields("died", 2)}  # noqa: C416  the rows are lists
        return container.parse((row for (row,) in self.fields("container", 1)), exits)

    @property
    def engine(self) -> Engine | None:
        """Return Docker's engine; None if none runs."""
        found = self.fields("engine", 2)
        return next((Engine(unit.number(pid), unit.number(since) if since else None) for pid, since in found), None)

    @property
    def proof(self) -> str | None:
        """Return why a container could not be started; empty if one could, and None if that was not tried."""
        return next((problem.strip() for (problem,) in self.fields("proof", 1)), None)

    @cached_property
    def served(self) -> Profile:
        """Return the profile, with users' units, the programs of Supervisor and running containers as services."""
        states = {"active": "running", "failed": "failed", "activating": "starting"}
        programs = [
            Item("service", name, states[found.active], unit=name)
            for name, found in self.units.items()
            if name.startswith(SUPERVISED) and found.active in states
        ]
        of_users = {name: found for name, found in self.units.items() if unit.manager_of(name)}
        programs += [
            Item("service", name, state, unit=name) for name, one in of_users.items() if (state := _state(one))
        ]
        running = [one for one in self.containers.values() if one.is_up]
        programs += [Item("service", one.name, "running", unit=one.name) for one in running]
        owners = {port: one.name for one in running for port, _inner in one.published}
        owners |= {f"tcp/{port}": name for port, name in self.fields("user_port", 2) if name in of_users}
        taken = profile.parse(self.profile_rows) or Profile("", ())
        items = (replace(item, unit=owners[item.name]) if item.name in owners else item for item in taken.items)
        return replace(taken, items=(*items, *programs))

    @cached_property
    def services(self) -> list[Item]:
        """Return the services and containers that work."""
        return [item for item in self.served.items if item.kind == "service" and item.works]

    @property
    def has_systemd(self) -> bool:
        """Return whether systemd runs the target."""
        return any(name.endswith(".service") and not name.startswith(CONTAINER) for name in self.units)

    @property
    def is_node(self) -> bool:
        """Return whether the target is a node of Proxmox VE."""
        found = self.units.get("pve-cluster.service")
        return found is not None and found.load == "loaded"

    def knows_owner(self, listener: Item) -> bool:
        """Return whether the init system tells whose port or socket this is; only systemd knows all processes."""
        owner = self.units.get(listener.unit)
        return self.has_systemd or (owner is not None and owner.has_status and owner.pid != 0)

    def is_log_of(self, name: str, path: str) -> bool:
        """Return whether a log file is named after a service, or gets its output; a container's is only its own."""
        if writers := [writer for writer, file in self.fields("container_log", 2) if file == path]:
            return name in writers
        return is_log_of(name, path) or self.has("output", name, path)

    @property
    def time(self) -> int:
        """Return the target's clock in seconds since 1970; 0 if unknown."""
        return next((unit.number(seconds) for seconds, _boot in self.fields("now", 2)), 0)

    @property
    def boot(self) -> str:
        """Return a word that differs after each boot."""
        return next((boot for _seconds, boot in self.fields("now", 2)), "")

    @property
    def checks(self) -> dict[tuple[str, str], str]:
        """Return what would keep a service from starting, by service and kind of check; empty if the check passed."""
        return {(name, kind): problem.strip() for name, kind, problem in self.fields("check", 3)}

    @cached_property
    def listeners(self) -> list[Listener]:
        """Return the processes behind the TCP ports."""
        return listeners.parse(self.rows)

    @cached_property
    def network(self) -> network_reading.Network:
        """Return the addresses, routes, name servers and connections."""
        return network_reading.parse(self.rows)

    @cached_property
    def sites(self) -> list[Site]:
        """Return the names in the configuration of the web servers."""
        return listeners.parse_sites(self.rows)

    @property
    def proxied_ports(self) -> set[str]:
        """Return the local ports to which the configuration of a running proxy passes, such as ``tcp/3000``."""
        return {f"tcp/{port}" for tag in ("upstream", "backend") for (port,) in self.fields(tag, 1)}

    @cached_property
    def next_runs(self) -> dict[str, float]:
        """Return when a timer next starts each job."""
        latest_first = sorted(self.fields("next_run", 2), reverse=True)  # a job may have several timers
        return {name: unit.seconds_of(time) for name, time in latest_first}

    @cached_property
    def frequent_jobs(self) -> list[str]:
        """Return the jobs whose last run went well, and is soon followed by the next."""
        names = []
        for name, due in self.next_runs.items():
            job = self.units.get(name)
            if job is not None and job.active == "inactive" and job.ended and due - job.ended <= repeats.SLOWEST:
                names.append(name)
        return names

    @property
    def running_jobs(self) -> list[str]:
        """Return the jobs of systemd, cron and at that a reboot would cut off."""
        of_cron = sorted({f"{name} (cron or at)" for (name,) in self.fields("cron_job", 1)})
        return [*(name for name, found in self.units.items() if found.is_at_work), *of_cron]

    @property
    def logs(self) -> dict[str, int]:
        """Return the size of each log file."""
        return {path: unit.number(size) for path, size in self.fields("log", 2)}

    @property
    def errors(self) -> dict[str, int]:
        """Return how many errors each service has logged: in the hour before the first look, else in 20 seconds."""
        return {name: unit.number(count) for name, count in self.fields("errors", 2)}

    @property
    def has_journal(self) -> bool:
        """Return whether :attr:`errors` could be read."""
        return not self.has("unread", "journal") and not self.has("no_journal")

    @cached_property
    def error_times(self) -> dict[str, LastErrors]:
        """Return when each service has logged its third last and its last error; 0 if that is over 3 minutes ago."""
        rows = self.fields("error_times", 3)
        return {name: LastErrors(unit.number(third), unit.number(last)) for name, third, last in rows}

    @cached_property
    def traffic(self) -> dict[str, Traffic]:
        """Return the traffic of each TCP port that listens, also of those that the profile leaves out."""
        rows = self.fields("traffic", 3)
        return {name: Traffic(unit.number(waiting), unit.number(clients)) for name, waiting, clients in rows}

    @cached_property
    def repeats(self) -> list[Repeat]:
        """Return the kinds of lines that repeat in the logs."""
        return repeats.parse(self.rows)

    @cached_property
    def habits(self) -> list[Repeat]:
        """Return those of :attr:`repeats` that show work in progress."""
        return repeats.habits(self.repeats, self.time)

    @cached_property
    def erring(self) -> dict[str, LastErrors]:
        """Return the log files that were written within a day, and have three errors near their end."""
        rows = self.fields("erring", 3)
        return {path: LastErrors(unit.number(third), unit.number(last)) for path, third, last in rows}

    @cached_property
    def activated(self) -> dict[str, str]:
        """Return the service of each port that systemd holds."""
        return {port: name for port, name in self.fields("activated", 2)}  # noqa: C416  the rows are lists

    @cached_property
    def address(self) -> str:
        """Return the IPv4 address of the target's first interface; empty if it has none."""
        return next((text for (text,) in self.fields("address", 1) if re.fullmatch(r"\d{1,3}(\.\d{1,3}){3}", text)), "")

    @cached_property
    def databases(self) -> dict[str, Answer]:
        """Return what the databases have answered to root, by the path of their socket."""
        found: dict[str, Answer] = {}
        for protocol, path, step, problem, said in self.fields("answer", 5):
            socket = self.served.find("socket", path)
            answer = found.setdefault(path, Answer(protocol=protocol, unit=self._database_unit(protocol, socket)))
            answer.steps[step] = Outcome(problem, masked_text(said).strip(), is_firm=not answer.steps)
        return found

    @property
    def all_answers(self) -> dict[str, Answer]:
        """Return the answers on ports and sockets, each by a name for sentences."""
        return self.answers | {f"{answer.protocol} on {path}": answer for path, answer in self.databases.items()}

    @property
    def plugins(self) -> dict[str, tuple[int, str]]:
        """Return the exit code and the first line of each of the admin's own checks."""
        return {name: (unit.number(code), masked_text(said).strip()) for name, code, said in self.fields("plugin", 3)}

    def _database_unit(self, protocol: str, socket: Item | None) -> str:
        """Return the service behind a database's socket, which systemd may hold for it."""
        if socket is not None and socket.unit:
            return socket.unit
        names = ("mariadb.service", "mysql.service", "mysqld.service", "mariadb") if protocol == "MySQL" else ()
        return next((found.name for name in names if (found := self.find(name)) and found.load == "loaded"), "")

    def find(self, name: str) -> Unit | None:
        """Return the unit that has a name, also as an alias."""
        return self.units.get(name) or next((one for one in self.units.values() if name in one.aliases), None)

    def has(self, tag: str, *fields: str) -> bool:
        """Return whether it has a row; the lone tags ``signs`` and ``telling`` may be missing in a stored look."""
        return list(fields) in self.fields(tag, len(fields))

    def fields(self, tag: str, count: int) -> list[list[str]]:
        """Return the fields of the rows that begin with a tag, and have so many after it."""
        return self._by_tag.get((tag, count), [])

    @cached_property
    def _by_tag(self) -> dict[tuple[str, int], list[list[str]]]:
        found: dict[tuple[str, int], list[list[str]]] = {}
        for row in self.rows:
            tag, *values = row.split("\t")
            found.setdefault((tag, len(values)), []).append(values)
        return found


def _state(service: Unit) -> str:
    """Return the state that the profile would give a service of the system; empty if it would not list it."""
    if service.active == "failed" or (service.sub.startswith("auto-restart") and service.result != "success"):
        return "failed"
    if service.active == "activating":
        return "starting"
    return "running" if service.is_up and service.sub != "exited" else ""


def queries(
    before: Sample | None,
    *,
    prove: bool = False,
    read_only: bool = False,
    test_stopped: bool = False,
    states_only: bool = False,
) -> list[Query]:
    """Return the queries of a look; the first one lists all units, later ones those that run or ran.

    With ``prove`` a container is started, if the target had Docker. With ``read_only`` no configuration is tested, no
    database is asked, and none of the admin's checks runs. With ``test_stopped`` the services that ran
    ``before`` are tested also if they run no longer. ``states_only`` leaves out the next start and the log files.
    """
    names, room = [], MAX_NAMES
    jobs = before.frequent_jobs if before else []  # systemd lists an idle unit only by its name
    for name, found in before.units.items() if before and before.has_systemd else ():
        is_asked = found.is_up and found.file_state != "static" and not unit.manager_of(name)
        is_asked = is_asked and not name.startswith((SUPERVISED, CONTAINER, "systemd-"))
        if is_asked and (room := room - len(name) - 1) > 0:
            names.append(name)
    of_users = list(filter(unit.manager_of, before.units)) if before else []
    containers = shell.query("containers", *(["--prove"] if prove else []), seconds=140, max_output=50_000)
    sockets = [path for path, answer in before.databases.items() if answer.serves] if before else ["--all"]
    stopped = ["--also", *(name for name in names if name.endswith(".service"))] if test_stopped else []
    since = [str(before.time), *(str(habit.checksum) for habit in before.habits)] if before and before.time else []
    has_systemd = before is not None and before.has_systemd
    query = partial(shell.query, has_systemd=has_systemd)
    tests = ["--no-tests"] if read_only else stopped
    of_next_start = [
        next_start_query(*tests, has_systemd=has_systemd),
        query("runtimes", *tests, seconds=90, max_output=14_100),
    ]
    return [
        probe_checks.profile_query(),
        query("units", *([*names, *jobs, *of_users] if before else ["--all"]), seconds=60, max_output=160_000),
        *([] if states_only else of_next_start),
        query("signs", *(["--no-logs"] if states_only else since), seconds=100, max_output=36_000),
        shell.query("servers", *([] if read_only else sockets), seconds=120, max_output=20_000),
        shell.query("plugins", CHECKS_FOLDER, *(["--no-run"] if read_only else []), seconds=160, max_output=12_000),
        query("listeners", seconds=90, max_output=14_000),
        network_query(has_systemd=has_systemd),
        *([containers] if before is None or before.engine else []),
    ]


def running_jobs(target: Commands) -> list[str]:
    """Return the jobs that a reboot would cut off at this moment. Raises MachineError."""
    (answer,) = run_queries(target, [shell.query("units", seconds=60, max_output=160_000)])
    rows = answer.output.splitlines()
    if answer.code != 0 or rows[-1:] != ["end"]:
        raise MachineError(_why_unread("the jobs in progress", answer))
    return Sample(profile_rows=[], rows=rows[:-1]).running_jobs


def network_query(*, has_systemd: bool = False) -> Query:
    """Return the query that reads the network and the connections."""
    return shell.query("network/network", seconds=60, max_output=16_000, has_systemd=has_systemd)


def next_start_query(*arguments: str, has_systemd: bool = False) -> Query:
    """Return the query that finds out whether the services could start again; see ``next_start.sh``."""
    return shell.query("next_start", *arguments, seconds=90, max_output=48_000, has_systemd=has_systemd)


def parse(answers: Sequence[QueryResult], *, states_only: bool = False) -> Sample:
    """Return the look in the answers to :func:`queries`. Raises MachineError unless all of them are complete."""
    served, *others = answers
    taken = probe_checks.parse_profile(served)
    if taken is None:
        raise MachineError(_why_unread(_SUBJECTS[0], served))
    rows: list[str] = []
    subjects = [subject for subject in _SUBJECTS[1:] if not (states_only and subject in _OF_NEXT_START)]
    for subject, answer in zip(subjects, others, strict=False):
        lines = answer.output.splitlines()
        if answer.code != 0 or lines[-1:] != ["end"]:
            raise MachineError(_why_unread(subject, answer))
        rows += lines[:-1]
    return Sample(profile_rows=taken.rows(), rows=rows)


def _why_unread(subject: str, answer: QueryResult) -> str:
    if answer.code is None:
        return answer.output
    if answer.timed_out:
        return f"Reading {subject} took too long."
    if not answer.complete:
        return f"The reading of {subject} is too large."
    if answer.code:
        return f"The reading of {subject} ended with exit code {answer.code}."
    return f"The reading of {subject} is incomplete; it needs /proc, awk, timeout and an answer of systemd."
