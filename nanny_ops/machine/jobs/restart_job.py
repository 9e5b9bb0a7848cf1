"""Restart a service at most once, with systemd or OpenRC, and check that it stays up."""

from pathlib import Path

from nanny_ops.errors import VerbRefused
from nanny_ops.machine.interface.verbs import JobResult, RestartJob
from nanny_ops.machine.run import run
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.targets.scope_exec import ScopeExec, error_text
from nanny_ops.machine.targets.target import Run
from nanny_ops.protocol.agents.restart import unit_problem
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.operation import Outcome

# Starting a service that is neither running nor enabled would be a way to run any program that has a unit. A template
# may put the name of its instance into a command line, and systemd can report the template's state for any instance;
# so an instance that does not run needs a link or a file under its own name.
_SCRIPT = """
if [ -d /run/systemd/system ]; then
  property() { systemctl show -p "$1" "$unit" | cut -d= -f2; }
  unit=$1.service
  [ "$(property LoadState)" = not-found ] && exit 10
  is_named() {
    for file in /etc/systemd/system/*/"$unit" /run/systemd/*/"$unit" /run/systemd/*/*/"$unit"; do
      [ -e "$file" ] && return
    done
  }
  state=$(property ActiveState)
  [ -n "$state" ] || exit 1
  if [ "$state" = inactive ]; then
    case $(property UnitFileState) in enabled* | generated) ;; *) exit 11 ;; esac
    case $unit in *@*) is_named || exit 11 ;; esac
  fi
  systemctl reset-failed "$unit" 2>/dev/null
  systemctl restart "$unit" || exit 1
  [ "$(property Type)" = oneshot ] && exit 0
  invocation=$(property InvocationID)
  sleep 2
  [ "$(property ActiveState):$(property InvocationID)" = "active:$invocation" ] || exit 12
elif command -v rc-service >/dev/null; then
  rc-service --exists "$1" || exit 10
  rc-service "$1" status
  [ $? != 3 ] || [ -e "/etc/runlevels/default/$1" ] || exit 11
  rc-service "$1" restart || exit 1
  sleep 2
  rc-service "$1" status || exit 12
else
  exit 13
fi
"""
_TIMED_OUT = Outcome.TIMED_OUT, "The restart of {unit} did not end in time, and may still be in progress."
_BY_EXIT_CODE: dict[int | None, tuple[Outcome, str]] = {
    0: (Outcome.OK, "{unit} was restarted."),
    10: (Outcome.REFUSED, "The {target} has no service {unit}."),
    11: (Outcome.REFUSED, "{unit} is neither running nor enabled, so it was not started."),
    12: (Outcome.SCRIPT_FAILED, "{unit} was restarted and stopped again; see its log."),
    13: (Outcome.UNSUPPORTED, "The {target} runs neither systemd nor OpenRC."),
    124: _TIMED_OUT,
    143: _TIMED_OUT,  # the timeout of BusyBox
    None: (Outcome.UNKNOWN, "The {target} did not report the result of the restart of {unit}. {error}"),
}


def restart(directory: Path, job: RestartJob, path: str, run: Run = run) -> JobResult:
    """Carry out the job of a directory; ``path`` is where programs of the node are searched first."""
    if problem := unit_problem(job.unit):
        return JobResult(outcome=Outcome.REFUSED.value, reason=problem)
    if (directory / "started").exists():
        reason = f"The restart of {job.unit} was interrupted and is not repeated; check the service."
        return JobResult(outcome=Outcome.UNKNOWN.value, reason=reason)
    scope = Scope() if job.vmid is None else Scope(type="vm" if job.guest == "qemu" else "container", vmid=job.vmid)
    target = ScopeExec(scope, path, run)
    limited = ["env", "-i", f"PATH={target.search_path}", "timeout", str(job.timeout_seconds)]
    argv = [*limited, "sh", "-c", _SCRIPT, "sh", job.unit.removesuffix(".service")]
    atomic_file.replace(directory / "started", b"")
    try:
        result = target.execute(argv, job.timeout_seconds + 2)
    except VerbRefused as error:
        return JobResult(outcome=error.details["outcome"], reason=error.message)
    failed = Outcome.SCRIPT_FAILED, "{unit} could not be restarted. {error}"
    outcome, text = _TIMED_OUT if result.timed_out else _BY_EXIT_CODE.get(result.exit_code, failed)
    reason = text.format(unit=job.unit, target=target.name, error=error_text(result)).strip()
    return JobResult(outcome=outcome.value, reason=reason)
