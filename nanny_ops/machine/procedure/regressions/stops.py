"""Tell the services that the admin has stopped, disabled or removed from those that have died."""

import signal

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health.container import Container
from nanny_ops.machine.procedure.health.kinds import user_managers
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import Unit, manager_of
from nanny_ops.machine.procedure.target_query import Commands, Query, QueryResult

#: Prints the last two things that systemd has said of a unit; the very last may only sum up its CPU time.
_LAST_WORDS = """case $1 in
user@*/*) uid=${1%%.*}; journalctl -q -o cat -n 2 "_UID=${uid#user@}" "USER_UNIT=${1#*/}" ;;
*) journalctl -q -o cat -n 2 _PID=1 "UNIT=$1" ;;
esac"""
#: The exit codes that ``docker stop`` leaves.
_OF_DOCKER_STOP = (0, 128 + signal.SIGKILL, 128 + signal.SIGTERM)
MAX_ASKED = 20
#: Seconds within which an exit is that of a failed start, whatever its status is.
STARTUP = 60
_UNKNOWN = "A service is down, and it is unknown whether someone stopped it on purpose."


def on_purpose(target: Commands, before: Sample, now: Sample) -> set[str]:
    """Return those services and timers, and the jobs of such timers.

    It calls the target only if a service is down. Raises MachineError.
    """
    stopped: set[str] = set()
    doubtful: list[Unit] = []
    ended: list[Container] = []
    for item in before.served.items:
        present = now.served.find(item.kind, item.name)
        if item.kind not in ("service", "timer") or not item.works or (present and present.works):
            continue
        old, unit = before.find(item.name), now.find(item.name)
        if old is None or not old.has_status or old.is_at_work:
            continue
        manager = now.units.get(manager_of(item.name))
        if user_managers.is_missing(item.name, now) and manager and (manager.is_alive or manager.active == "failed"):
            continue
        if isinstance(unit, Container) and unit.exit_status and not unit.is_on_its_way:
            ended.append(unit)
        if unit is None or _is_plainly_stopped(old, unit, has_booted=now.boot != before.boot):
            stopped |= {item.name, item.name.replace(".timer", ".service")}
        elif unit.name.endswith(".service") and not unit.is_on_its_way:
            doubtful.append(unit)
    queries = [Query(argv=["sh", "-c", _LAST_WORDS, "last_words", unit.name], seconds=15) for unit in doubtful]
    for unit, answer in zip(doubtful, _ask(target, queries), strict=False):
        if _was_told_to_stop(unit, answer.output if answer.code == 0 else ""):
            stopped.add(unit.name)
    return _by_docker(target, stopped, ended)


def _ask(target: Commands, queries: list[Query]) -> list[QueryResult]:
    answers = target_query.run_queries(target, queries[:MAX_ASKED])
    if any(one.code is None or one.timed_out for one in answers):
        raise MachineError(_UNKNOWN)
    return answers


def _by_docker(target: Commands, guessed: set[str], ended: list[Container]) -> set[str]:
    """Return the stopped services, after Docker has said how some containers have ended."""
    stopped = set(guessed)
    queries = [shell.query("../regressions/how_ended", one.id, seconds=15, max_output=100) for one in ended]
    for container, answer in zip(ended, _ask(target, queries), strict=False):
        if "unread" in answer.output.splitlines():
            raise MachineError(_UNKNOWN)
        if "stopped" in answer.output.splitlines():
            stopped.add(container.name)
        elif "true" in answer.output.splitlines():
            stopped.discard(container.name)
    return stopped


def _is_plainly_stopped(old: Unit, unit: Unit, *, has_booted: bool) -> bool:
    if isinstance(unit, Container):
        return unit.exit_status in _OF_DOCKER_STOP and not unit.is_on_its_way
    if unit.load in ("not-found", "masked") or (old.is_enabled and not unit.is_enabled):
        return True
    if unit.active != "inactive":
        return False
    if _has_shut_down(unit):
        return True
    is_left_by_boot = has_booted and not old.at_boot
    return is_left_by_boot or not unit.name.endswith(".service") or unit.exit_status in (signal.SIGTERM, signal.SIGINT)


def _has_shut_down(unit: Unit) -> bool:
    """Return whether a daemon has obeyed a command such as ``nginx -s stop``; a script may exit with 0 on any error."""
    return unit.is_daemon and unit.exit_status == 0 and unit.ended - unit.started > STARTUP


def _was_told_to_stop(unit: Unit, journal: str) -> bool:
    """Ask the journal, since Java has "failed" after each stop, and a daemon that SIGHUP kills has "succeeded"."""
    lines = [line for line in journal.splitlines() if ": Consumed " not in line]
    if not lines:
        return unit.active != "failed"
    return lines[-1].startswith("Stopped ")
