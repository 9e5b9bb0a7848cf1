"""Start a job's supervisor so that it outlives its caller: in a transient unit, or in a process group of its own.

A transient unit is started by PID 1 and inherits neither the caller's sandbox, cgroup nor environment. So apt
can write below /usr, and restarting the agent or helper does not affect it. Its name is predictable, so its journal can
be found.
"""

import json
import math
import os
import re
import secrets
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import nanny_ops
from nanny_ops.errors import ProgramMissing
from nanny_ops.machine.run import GRACE, ProcessResult, run
from nanny_ops.protocol import kept_state, rehearsal, repair_wait

#: Seconds a supervisor may take until it has its lock.
LAUNCH = 30.0
#: Maximum bytes read from each output stream of the launching program.
CAP = 65536
#: Seconds past a job's time limit after which systemd kills what is left of it: the supervisor has failed by then.
MARGIN = 3600
#: Extra seconds for a job that protects its target: backup and restore of a large guest take hours.
PROTECTION = 12 * 3600
#: Runs of the script after a failure: two rounds of downgrades, and one that installs the updates again.
DOWNGRADES = 3
#: Seconds between asking a unit to end and killing it.
STOP = 30
#: Limits of a job: share of the machine's memory, and number of tasks. Building kernel modules on many cores takes
#: gigabytes; above the limit the kernel kills a process of the job rather than a guest.
MEMORY, TASKS = "50%", 4096
#: The first systemd that waits for all processes of a unit (ExitType=), by which a script outlives its supervisor.
MIN_VERSION = 250
#: Paths that exist if PID 1 is systemd (sd_booted(3)) and accepts requests from root.
BOOTED, PRIVATE = Path("run/systemd/system"), Path("run/systemd/private")
#: systemd's error message for a unit name that is in use.
_UNIT_EXISTS = b"already loaded"
#: apt must be able to write, whatever systemd's defaults for services are.
_WRITABLE = {"ProtectSystem": "no", "ProtectHome": "no"}
#: Properties of every unit that runs supervisors.
_SUPERVISOR_PROPERTIES: dict[str, object] = {
    "Type": "notify",
    "ExitType": "cgroup",
    "KillMode": "control-group",
    "TimeoutStartSec": int(LAUNCH) - 5,
    "TimeoutStopSec": STOP,
    "MemoryMax": MEMORY,
    "TasksMax": TASKS,
    "OOMPolicy": "continue",
    "SyslogIdentifier": "nanny-job",
    "UMask": "0022",
}
#: Environment variables of systemd that apply to one unit only.
_UNIT_VARIABLES = re.compile(
    r"NANNY.*|NOTIFY_SOCKET|WATCHDOG_.*|LISTEN_.*|INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_.*"
    r"|(CREDENTIALS|RUNTIME|STATE|CACHE|LOGS|CONFIGURATION)_DIRECTORY"
)

#: Starts a supervisor for a job's directory, with the seal of its order, and returns when it has the job's lock.
Launcher = Callable[[Path, str], ProcessResult]


def unit(job_id: str) -> str:
    """Return the name of the unit that runs a job."""
    return f"nanny-job-{job_id}.service"


def detached(directory: Path, seal: str) -> ProcessResult:
    """Start a supervisor in a new session but the caller's sandbox. Raises ProgramMissing.

    It gets none of the agent's own settings: some of them are secrets.
    """
    return run([*_supervisor(directory, seal)], timeout=LAUNCH, env=own_environment(), cwd="/", cap=CAP)


def own_environment() -> dict[str, str]:
    """Return the environment for a detached process, without this one's unit variables and settings."""
    own = {name: value for name, value in os.environ.items() if not _UNIT_VARIABLES.fullmatch(name)}
    return {**own, "PYTHONPATH": _library()}


def fork_server(folder: Path, *, in_unit: bool) -> ProcessResult:
    """Start the fork server, in a unit if jobs run in units, and wait until it listens. Raises ProgramMissing.

    The unit remains while any of its supervisors runs, so each unit gets a unique name.
    """
    if not in_unit:
        return run(_fork_server(folder), timeout=LAUNCH, env=own_environment(), cwd="/", cap=CAP)
    argv = guests_argv(folder, os.environ.get("PATH", os.defpath), secrets.token_hex(3))
    return run(argv, timeout=LAUNCH, cwd="/", cap=CAP)


def unit_environment() -> dict[str, str]:
    """Return the environment of a supervisor in a unit; only the search paths are inherited."""
    return {"PATH": os.environ.get("PATH", os.defpath), "PYTHONPATH": _library()}


def guests_argv(folder: Path, path: str, more: str) -> list[str]:
    """Return the command that creates the unit for supervisors of jobs in guests."""
    named = [f"--unit=nanny-job-guests-{more}.service", "--description=Jobs of nanny-ops in guests"]
    call = _call(named, _SUPERVISOR_PROPERTIES, {"PATH": path, "PYTHONPATH": _library()})
    return [*call, "--", *_fork_server(folder), "--in-unit"]


def max_runtime(directory: Path) -> int:
    """Return the seconds after which a job's remaining processes are killed: its supervisor has failed by then."""
    return _seconds(directory) + MARGIN


def transient(directory: Path, seal: str, token: Callable[[int], str] = secrets.token_hex) -> ProcessResult:
    """Start a supervisor as a unit of its own. Raises ProgramMissing.

    While a script outlives its supervisor the unit's name is taken, and the next supervisor's gets a suffix.
    """
    path = os.environ.get("PATH", os.defpath)
    result = run(unit_argv(directory, seal, path), timeout=LAUNCH, cwd="/", cap=CAP)
    if result.exit_code == 0 or _UNIT_EXISTS not in result.stderr:
        return result
    return run(unit_argv(directory, seal, path, f"-{token(3)}"), timeout=LAUNCH, cwd="/", cap=CAP)


def unit_argv(directory: Path, seal: str, path: str, more: str = "") -> list[str]:
    """Return the command that creates a job's unit; it holds no secret, since any user can read a unit."""
    job_id = directory.name
    properties = {**_SUPERVISOR_PROPERTIES, "RuntimeMaxSec": max_runtime(directory)}
    named = [f"--unit={unit(job_id + more)}", f"--description=Job {job_id} of nanny-ops"]
    call = _call(named, properties, {"PATH": path, "PYTHONPATH": _library()})
    return [*call, "--", *_escape_dollars([*_supervisor(directory, seal), "--in-unit"])]


def start_detached(module: str, directory: Path, name: str, seconds: int) -> ProcessResult:
    """Start a module that outlives its caller, with a directory as its argument and a limit of ``seconds``.

    Returns once the module has started. Raises ProgramMissing.
    """
    call = [sys.executable, "-P", "-m", module, str(directory)]
    if choose() is detached:
        return run(call, timeout=LAUNCH, env=own_environment(), cwd="/", cap=CAP)
    properties = {"Type": "exec", "RuntimeMaxSec": seconds + MARGIN, "TimeoutStopSec": STOP, "TasksMax": TASKS}
    environ = {"PATH": os.environ.get("PATH", os.defpath), "PYTHONPATH": _library()}
    argv = [*_call([f"--unit={name}.service"], properties, environ), "--", *_escape_dollars([*call, "--in-unit"])]
    return run(argv, timeout=LAUNCH, cwd="/", cap=CAP)


def unsandboxed_runner() -> Callable[..., ProcessResult]:
    """Return a function that runs a short program as root, outside this process's sandbox.

    It has the signature of :func:`nanny_ops.machine.run.run`.
    """
    return _outside if choose() is transient else run


def _outside(
    argv: Sequence[str],
    *,
    timeout: float,
    env: Mapping[str, str],
    cwd: str = "/",
    cap: int = CAP,
    grace: float = GRACE,
    stdin: bytes | None = None,
) -> ProcessResult:
    if shutil.which(argv[0], path=env["PATH"]) is None:
        raise ProgramMissing(f"{argv[0]} cannot be started here: it is not in {env['PATH']}.", program=argv[0])
    result = run(
        unsandboxed_argv(argv, timeout + grace, env), timeout=timeout, cwd=cwd, cap=cap, grace=grace, stdin=stdin
    )
    return replace(result, argv=tuple(argv))


def unsandboxed_argv(argv: Sequence[str], max_seconds: float, env: Mapping[str, str]) -> list[str]:
    """Return the command that runs a program in an unnamed unit, connected to this process's input and output."""
    properties = {"RuntimeMaxSec": math.ceil(max_seconds), "TimeoutStopSec": STOP, "TasksMax": TASKS}
    return [*_call(["--wait", "--pipe"], properties, env), "--", *_escape_dollars(argv)]


def _escape_dollars(argv: Sequence[str]) -> list[str]:
    """Escape dollar signs: systemd expands ``$NAME`` and ``${NAME}`` in a unit's command.

    The alternative, --expand-environment=no, needs systemd 254.
    """
    return [argument.replace("$", "$$") for argument in argv]


def _call(options: Sequence[str], properties: Mapping[str, object], env: Mapping[str, str]) -> list[str]:
    return [
        *("systemd-run", "--quiet", "--collect", "--no-ask-password", *options),
        *(f"--property={name}={value}" for name, value in {**properties, **_WRITABLE}.items()),
        *(f"--setenv={name}={value}" for name, value in env.items()),
    ]


def choose(
    root: Path = Path("/"),
    uid: Callable[[], int] = os.geteuid,
    find: Callable[[str], str | None] = shutil.which,
    version: Callable[[], int] | None = None,
) -> Launcher:
    """Return the launcher for this machine: a transient unit if systemd can create one, else a process group."""
    booted = (root / BOOTED).is_dir() and (root / PRIVATE).exists()
    if not booted or uid() != 0 or find("systemd-run") is None:
        return detached
    return transient if (version or _version)() >= MIN_VERSION else detached


def read_version(output: bytes) -> int:
    """Return the number that ``systemd-run --version`` begins with, 0 where there is none."""
    match = re.match(rb"systemd (\d+)", output)
    return int(match[1]) if match else 0


def _version() -> int:
    return read_version(run(["systemd-run", "--version"], timeout=LAUNCH, cap=CAP).stdout)


def _supervisor(directory: Path, seal: str) -> list[str]:
    return [sys.executable, "-P", "-m", "nanny_ops.machine.supervisor", str(directory), seal]


def _fork_server(folder: Path) -> list[str]:
    return [sys.executable, "-P", "-m", "nanny_ops.machine.fork_server", str(folder)]


def _library() -> str:
    return str(Path(nanny_ops.__file__).parents[1])


def _seconds(directory: Path) -> int:
    """Return a job's time limit from its order; the value for a corrupt order is irrelevant, as it is not run."""
    try:
        order: dict[str, Any] = json.loads((directory / "order.json").read_bytes())
        plan = order.get("plan") or {}
        hooks = sum(int(hook["timeout_seconds"]) for hook in plan.get("hooks", []))
        protection = PROTECTION if plan.get("protect", "none") != "none" or plan.get("undo") else 0
        runs = 2 if plan.get("release_upgrade") else 1  # the download has the same limit
        has_images = (order.get("images") or {}).get("update") or (plan.get("downgrade") or {}).get("images")
        runs += 2 if has_images else 0  # so have the pulls and the recreation
        runs += 1 if (order.get("updaters") or {}).get("run") else 0
        trial = rehearsal.seconds(int(order["timeout_seconds"])) if plan.get("rehearse") else 0
        wait = int((plan.get("release_upgrade") or {}).get("wait_for_repair_seconds", 0))
        protection += kept_state.SECONDS if "snapshot" in order else 0  # a rollback
        more = hooks + protection + trial + repair_wait.longest(wait, int(order["timeout_seconds"]))
        more += DOWNGRADES * (int(order["timeout_seconds"]) + MARGIN) if plan.get("save_packages") else 0
        return runs * int(order["timeout_seconds"]) + int(plan.get("bake_seconds", 0)) + more
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return 0
