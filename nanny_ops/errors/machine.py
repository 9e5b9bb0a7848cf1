"""Errors of machines and of the agent's spool; they never become HTTP responses."""

from nanny_ops.errors.root import NannyError


class MachineError(NannyError):
    """A step on the machine failed."""

    code = "machine_error"


class ProgramMissing(MachineError):
    """A program is not installed on this machine."""

    code = "program_missing"


class ProgramTimeout(MachineError):
    """A program exceeded its time limit and was killed with its children."""

    code = "program_timeout"


class KernelNotPinned(MachineError):
    """The old kernel could not be pinned after a failed trial boot."""

    code = "kernel_not_pinned"


class HelperAway(MachineError):
    """The privileged helper cannot be reached."""

    code = "helper_away"


class VerbRefused(MachineError):
    """The privileged helper refused the request."""

    code = "verb_refused"


class SpoolError(MachineError):
    """The agent's spool cannot be read or written."""

    code = "spool_error"


class DiskFull(SpoolError):
    """No disk space is left for the agent's spool."""

    code = "disk_full"


class TraceRefused(MachineError):
    """The eBPF program is not permitted."""

    code = "trace_refused"


class TraceFailed(MachineError):
    """The eBPF program cannot run on this machine."""

    code = "trace_failed"


class CommandRefused(MachineError):
    """A command line is not in the catalogue of read-only commands."""

    code = "command_refused"
