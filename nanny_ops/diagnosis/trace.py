"""Resolve a request for a trace to a built-in eBPF program or to a permitted bpftrace program."""

import re
from dataclasses import dataclass

from nanny_ops.diagnosis import trace_subset
from nanny_ops.diagnosis.trace_programs import BUILT_INS, FOLDER, BuiltIn
from nanny_ops.errors import TraceRefused
from nanny_ops.protocol.diagnosis import TraceRequest

DEFAULT_SECONDS = 10
MAX_SECONDS = 60
#: The container's PID namespace and two levels inside it, such as Docker in LXC.
NAMESPACE_LEVELS = 3


@dataclass(frozen=True)
class Namespaces:
    """The inode numbers of a container's namespaces."""

    pid: int
    net: int


@dataclass(frozen=True, kw_only=True)
class TraceProgram:
    """A program that may run for ``duration`` seconds."""

    name: str
    duration: int
    #: bpftrace source with the placeholders TASK_IN_SCOPE and NET_IN_SCOPE.
    source: str
    built_in: BuiltIn | None = None

    def to_bpftrace(self, container: Namespaces | None = None) -> str:
        """Return a script that sees only the container, if one is given, and exits after the duration."""
        # Printing an event is an event too, so bpftrace must not trace itself.
        task, net = 'comm != "bpftrace"', "1"
        if container:
            chain = ("curtask->nsproxy->pid_ns_for_children" + "->parent" * level for level in range(NAMESPACE_LEVELS))
            task = " || ".join(f"{namespace}->ns.inum == {container.pid}" for namespace in chain)
            net = f"$net == {container.net}"
        script = self.source.replace("TASK_IN_SCOPE", f"({task})").replace("NET_IN_SCOPE", f"({net})")
        return f"{script}\ninterval:s:{self.duration} {{ exit(); }}\n"


def resolve(request: TraceRequest) -> TraceProgram:
    """Return the program for a request, with its duration limited to a minute. Raises TraceRefused."""
    duration = min(request.duration, MAX_SECONDS) if request.duration > 0 else DEFAULT_SECONDS
    name = re.sub(r"[^\w.-]", "_", request.name[:64], flags=re.ASCII) or "trace"
    target = request.target.strip()
    if "{" in target:
        return TraceProgram(name=name, duration=duration, source=trace_subset.parse(target))
    if built_in := BUILT_INS.get(target) or BUILT_INS.get(name) or _replacement(target or name):
        source = (FOLDER / f"{built_in.name}.bt").read_text()
        return TraceProgram(name=name, duration=duration, source=source, built_in=built_in)
    if not re.fullmatch(r"[\w:/*.-]{1,200}", target):
        raise TraceRefused(f"The trace {name} names no probe. Use a built-in program: {', '.join(BUILT_INS)}.")
    source = trace_subset.parse(f"{_probe(request.type, target)} {{ @count[comm] = count(); }}")
    return TraceProgram(name=name, duration=duration, source=source)


def summary() -> str:
    """Describe the permitted traces for a model's prompt."""
    lines = [f'eBPF programs run for at most {MAX_SECONDS} s. Prefer these, as {{"name": NAME, "duration": 5}}:']
    lines += [f"- {name}: {program.events} by {', '.join(program.keys)}" for name, program in BUILT_INS.items()]
    lines.append('With "type": "tracepoint" and "target": "CATEGORY:NAME", events are counted by program.')
    lines.append(f'With "type": "bpftrace", "target" is a script. {trace_subset.DESCRIPTION}')
    return "\n".join(lines)


def _replacement(target: str) -> BuiltIn | None:
    event = re.split("[:/]", target)[-1]
    return next((program for program in BUILT_INS.values() if re.fullmatch(program.replaces, event)), None)


def _probe(kind: str, target: str) -> str:
    """Return the bpftrace probe for a type and target; system calls become tracepoints, which every kernel has."""
    prefix, _, rest = target.partition(":")
    if prefix in ("tracepoint", "kprobe", "kretprobe", "syscall", "uprobe", "uretprobe", "profile"):
        kind, target = prefix, rest
    syscall = re.sub(r"^(__x64_|__arm64_)?sys_(enter_|exit_)?", "", target)
    if kind == "syscall" or syscall != target:
        edge = "exit" if kind == "kretprobe" or target.startswith("sys_exit_") else "enter"
        return f"tracepoint:syscalls:sys_{edge}_{syscall}"
    if kind not in ("kprobe", "kretprobe", "uprobe", "uretprobe", "profile"):
        kind = "tracepoint" if re.search("[:/]", target) else "kprobe"
    return f"{kind}:{target.replace('/', ':')}"
