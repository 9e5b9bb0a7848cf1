"""How one service is doing: one of systemd or OpenRC, a program of Supervisor, or a process with a PID file."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

#: Before the name of a program that Supervisor runs.
SUPERVISED = "supervisor:"
#: The service of a lingering user, as the journal names it: ``user@1000.service/web.service``.
_OF_USER = re.compile(r"(user@[0-9]{1,10}\.service)/[A-Za-z0-9:_.@\\-]+\.service")
_SECONDS = {"ms": 0.001, "s": 1, "min": 60, "h": 3600, "d": 86_400}
#: How systemd prints a time.
TIMESTAMP = "%a %Y-%m-%d %H:%M:%S UTC"
#: Jobs that lose nothing by a reboot.
_HOUSEKEEPING = re.compile(r"systemd-|man-db|fstrim|e2scrub|[pm]locate|phpsessionclean|fwupd|motd|dnf-makecache|nanny-")
#: The states of Supervisor, as those of systemd.
_PROGRAM_STATES = {
    "RUNNING": ("active", "running"),
    "STARTING": ("activating", "start"),
    "BACKOFF": ("activating", "auto-restart"),
    "FATAL": ("failed", "failed"),
}
#: The states in ``patch_scripts/init_scripts.sh``, as those of systemd.
_SCRIPT_STATES = {
    "running": ("active", "running"),
    "done": ("active", "exited"),
    "starting": ("activating", "start"),
    "respawning": ("activating", "auto-restart"),
    "stopping": ("deactivating", "stop"),
    "crashed": ("failed", "crashed"),
    "failed": ("failed", "failed"),
}
_TICKS_PER_SECOND = 100
#: The fields of a unit's row in ``units.sh``.
_FIELDS = (
    "name names type active sub result file_state load restarts pid started ended status timeout restart cpu job "
    "wanted_by required_by triggered_by failures"
)
_SCRIPT_FIELDS = "name state pid keeper restarts boot ticks started failures"


@dataclass(frozen=True, kw_only=True)
class Unit:
    """A service, timer, socket, path or mount; times are seconds since 1970 by the target's clock, 0 if unknown."""

    name: str
    active: str = "active"
    sub: str = "running"
    aliases: tuple[str, ...] = ()
    result: str = "success"
    file_state: str = ""
    load: str = "loaded"
    #: False for a service that is known only by its PID file, whose states above are mere defaults.
    has_status: bool = True
    #: Whether an init script starts it, under OpenRC or sysvinit.
    has_script: bool = False
    #: Automatic restarts since it was last started by an order, and failures that the journal has of 20 minutes.
    restarts: int = 0
    failures: int = 0
    #: The main process, also after its end.
    pid: int = 0
    started: float = 0
    ended: float = 0
    exit_status: int = 0
    #: Seconds that it may take to start; infinite is 0.
    start_timeout: float = 0
    restarts_itself: bool = False
    #: Whether only a failure makes systemd restart it.
    restarts_on_failure: bool = False
    cpu_seconds: float | None = None
    #: Whether systemd has queued its start or stop, as while something that it comes after is starting.
    queued: bool = False
    #: Whether a boot starts it, and whether a socket does.
    at_boot: bool = True
    on_demand: bool = False
    #: Whether it is a job that a timer has started, or one that runs once, and is in progress.
    is_at_work: bool = False
    #: Whether it forks or notifies systemd when it is ready, which a plain script does not.
    is_daemon: bool = False

    @property
    def is_service(self) -> bool:
        """Return whether it is a service that the init system can start; that of a user is none."""
        return self.has_script or (self.name.endswith(".service") and not manager_of(self.name))

    @property
    def is_up(self) -> bool:
        """Return whether it runs."""
        return self.active in ("active", "reloading")

    @property
    def is_on_its_way(self) -> bool:
        """Return whether it is starting, or waits for its start."""
        return self.active in ("activating", "deactivating") or (self.queued and not self.is_up)

    @property
    def is_alive(self) -> bool:
        """Return whether it runs or is on its way."""
        return self.is_up or self.is_on_its_way

    @property
    def is_trying_to_start(self) -> bool:
        """Return whether it is in its own start, or waits for its restart after a failure."""
        return self.sub.startswith("start") or (self.sub == "auto-restart" and self.result != "success")

    @property
    def shows_failure(self) -> bool:
        """Return whether a run has failed lately; each start clears the result, and the journal may not answer."""
        return self.result != "success" or bool(self.failures) or (self.restarts_on_failure and self.restarts > 0)

    @property
    def kind(self) -> str:
        """Return its kind as the subject of a finding."""
        return "timer" if self.name.endswith(".timer") else "service"

    @property
    def is_enabled(self) -> bool:
        """Return whether its unit file is enabled."""
        return self.file_state == "enabled"

    def status(self) -> str:
        """Return its state in the words of systemd; empty if none was read."""
        if not self.has_status:
            return ""
        if self.name.startswith(SUPERVISED):  # Supervisor gives no exit status and no restarts
            return f"{self.active} ({self.sub})"
        ended = f", result {self.result}, exit status {self.exit_status}" if self.result != "success" else ""
        return f"{self.active} ({self.sub}){ended}, {self.restarts} automatic restarts"


def parse(fields: Sequence[str]) -> Unit | None:
    """Return the unit of a row of ``units.sh``; None if it is another row."""
    match fields:
        case ["unit", *values] if len(values) == len(_FIELDS.split()):
            row = dict(zip(_FIELDS.split(), values, strict=True))
            return _of_user(row) if manager_of(row["name"]) else _of_systemd(row)
        case ["script", *values] if len(values) == len(_SCRIPT_FIELDS.split()):
            return _of_script(dict(zip(_SCRIPT_FIELDS.split(), values, strict=True)))
        case ["program", name, state, pid]:
            active, sub = _PROGRAM_STATES.get(state, ("inactive", "dead"))
            result = "exit-code" if state in ("BACKOFF", "FATAL") else "success"
            return Unit(name=SUPERVISED + name[:180], active=active, sub=sub, result=result, pid=number(pid))
        case ["pidfile", path, pid, written]:  # in a look of 0.5.0 or earlier
            folder, _, name = path.removesuffix(".pid").removeprefix("supervise-").rpartition("/")
            name = name if name.startswith(folder) else f"{folder}/{name}"
            return Unit(name=name, pid=number(pid), started=number(written), has_status=False)
        case _:
            return None


def manager_of(name: str) -> str:
    """Return the system's unit that runs the service of a user, such as ``user@1000.service``; empty for any other."""
    found = _OF_USER.fullmatch(name)
    return found[1] if found else ""


def number(text: str) -> int:
    """Return a whole number that a target has printed; 0 for anything else."""
    return int(text) if re.fullmatch(r"[0-9]{1,19}", text) else 0


def _of_systemd(row: dict[str, str]) -> Unit:
    is_job = row["type"] == "oneshot" or (".timer" in row["triggered_by"] and row["file_state"] != "enabled")
    return Unit(
        name=row["name"],
        active=row["active"],
        sub=row["sub"],
        aliases=tuple(row["names"].split()),
        result=row["result"] or "success",
        file_state=row["file_state"],
        load=row["load"],
        restarts=number(row["restarts"]),
        failures=number(row["failures"].strip()),
        pid=number(row["pid"]),
        started=seconds_of(row["started"], TIMESTAMP),
        ended=seconds_of(row["ended"], TIMESTAMP),
        exit_status=number(row["status"]),
        start_timeout=sum(int(n) * _SECONDS[word] for n, word in re.findall(r"(\d+)(ms|min|s|h|d)\b", row["timeout"])),
        restarts_itself=row["restart"] not in ("", "no"),
        restarts_on_failure=row["restart"] in ("on-failure", "on-abnormal", "on-abort", "on-watchdog"),
        cpu_seconds=number(row["cpu"]) / 1e9 or None,
        queued=bool(number(row["job"])),
        at_boot=row["file_state"] in ("enabled", "generated") or bool(row["wanted_by"] or row["required_by"]),
        on_demand=".socket" in row["triggered_by"],
        is_daemon=row["type"] in ("forking", "notify", "notify-reload"),
        is_at_work=row["sub"] in ("running", "start") and is_job and not _HOUSEKEEPING.match(row["name"]),
    )


def _of_user(row: dict[str, str]) -> Unit:
    """Return a unit that can neither pass for one of the system, nor put off a reboot as a job."""
    # Each quadlet is "generated", and a unit may be enabled for multi-user.target, which a user's manager lacks.
    at_boot = bool(row["wanted_by"] or row["required_by"])
    return replace(_of_systemd(row), aliases=(), is_at_work=False, at_boot=at_boot)


def _of_script(row: dict[str, str]) -> Unit:
    active, sub = _SCRIPT_STATES.get(row["state"], ("inactive", "dead"))
    return Unit(
        name=row["name"],
        active=active,
        sub=sub,
        file_state={"-": "", "needed": "disabled"}.get(row["boot"], row["boot"]),
        has_status=row["keeper"] != "pidfile",
        has_script=row["boot"] != "-",
        restarts=number(row["restarts"]),
        failures=number(row["failures"]),
        pid=number(row["pid"]),
        started=number(row["started"]),
        restarts_itself=row["keeper"] == "supervisor",
        cpu_seconds=number(row["ticks"]) / _TICKS_PER_SECOND,
        queued=row["state"] == "queued",
        at_boot=row["boot"] != "disabled",
    )


def seconds_of(text: str, form: str = "%Y-%m-%d %H:%M:%S") -> float:
    """Return a time in UTC that a target has printed as seconds since 1970; 0 for anything else."""
    try:
        return datetime.strptime(text, form).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return 0
