"""Each program counts a known workload on the running kernel, and not the same workload in another container."""

import contextlib
import fcntl
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest

from nanny_ops.machine.ebpf import run_trace
from nanny_ops.machine.readings import tracer
from nanny_ops.protocol.diagnosis import TraceRequest, TraceResult

#: Probes in interrupts are skipped if they interrupt another probe of the same trace.
SKIPPED = 3
#: A busy machine may skip more, so a trace that falls short is repeated. None may ever count too much.
ATTEMPTS = 5
each_backend = pytest.mark.parametrize("backend", ["bpftrace", "bcc"])


class Container:
    """workload.py in its own namespaces."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        script = Path(__file__).with_name("workload.py")
        command = ["unshare", "--pid", "--net", "--fork", "--kill-child", sys.executable, "-IS", script]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
        self.process = stack.enter_context(subprocess.Popen(command, **pipes))
        stack.callback(self.process.kill)
        self.pid = int(self.process.stdout.readline())

    def run(self, workload: str) -> int:
        self.process.stdin.write(workload + "\n")
        return int(self.process.stdout.readline())


Pair = tuple[Container, Container]


@pytest.fixture
def containers() -> Iterator[Pair]:
    if os.geteuid() or tracer.obstacle() or not {"bpftrace", "bcc"} <= set(tracer.describe().tracers):
        reason = f"Needs root and the packages bpftrace and python3-bpfcc. {tracer.obstacle()}"
        pytest.skip(reason)
    with contextlib.ExitStack() as stack:
        # One trace at a time: the kernel skips a program while another runs on the same CPU.
        fcntl.flock(stack.enter_context(Path(__file__).open()), fcntl.LOCK_EX)
        yield Container(stack), Container(stack)


def trace(containers: Pair, backend: str, workload: str, target: str = "") -> tuple[TraceResult, int]:
    """Trace the first container while both run the workload; return the result and the workload's own count."""
    counts = []

    def work() -> bool:
        counts.extend(container.run(workload) for container in containers)
        return True

    request = TraceRequest(name="test", target=target or workload.split()[0], duration=60)
    result = run_trace(request, init_pid=containers[0].pid, backends=[backend], cpu_limit=100, stopping=work)
    assert (result.error, result.success, result.tracer) == ("", True, backend)
    return result, counts[0]


def row(result: TraceResult, **columns: object) -> dict[str, Any]:
    matching = [row for row in result.rows if columns.items() <= row.items()]
    assert len(matching) == 1, result.rows
    return matching[0]


@each_backend
def test_failed_syscalls(containers: Pair, backend: str) -> None:
    result, count = trace(containers, backend, "failed_syscalls")
    assert row(result, syscall="chdir", error="ENOENT", program="workload")["count"] == count


@each_backend
def test_short_processes_include_nested_namespaces(containers: Pair, backend: str) -> None:
    result, count = trace(containers, backend, "short_processes")
    sleeps = row(result, parent="workload", program="sleep", count=count)
    assert 10 <= sleeps["mean_ms"] <= sleeps["max_ms"]
    assert row(result, parent="unshare", program="true")["count"] == 1


@each_backend
def test_connect_latency(containers: Pair, backend: str) -> None:
    result, count = trace(containers, backend, "connect_latency")
    assert row(result, peer="127.0.0.1", port=7001, count=count, failed=0)["mean_ms"] > 0
    assert row(result, peer="::1", port=7002, count=count, failed=count)["mean_ms"] is None


@each_backend
def test_tcp_retransmits(containers: Pair, backend: str) -> None:
    result, count = trace(containers, backend, "tcp_retransmits")
    assert row(result, peer="127.0.0.1", port=7003)["count"] == count


@each_backend
def test_dns_latency(containers: Pair, backend: str) -> None:
    result, count = trace(containers, backend, "dns_latency")
    for server in ("127.0.0.53", "::1"):
        assert 10 <= row(result, server=server, count=count, unanswered=2)["mean_ms"] < result.duration * 1000


@pytest.fixture
def disk(containers: Pair, tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "disk").write_bytes(bytes(1 << 20))
    device = subprocess.check_output(["losetup", "--find", "--show", tmp_path / "disk"], text=True).strip()
    yield Path(device)
    subprocess.run(["losetup", "--detach", device], check=True)


@each_backend
def test_block_latency_covers_the_node(containers: Pair, backend: str, disk: Path) -> None:
    statistics = Path("/sys/block", disk.name, "stat")
    for _ in range(ATTEMPTS):
        before = int(statistics.read_text().split()[0])
        result, count = trace(containers, backend, f"block_latency {disk}", "block:block_rq_complete")
        buckets = [row for row in result.rows if row["device"] == disk.name]
        counted = sum(row["count"] for row in buckets)
        assert counted <= int(statistics.read_text().split()[0]) - before
        assert all(row["below_ms"] / 2 <= row["mean_ms"] <= row["max_ms"] <= row["below_ms"] for row in buckets)
        if counted >= 2 * count - SKIPPED:
            return
    pytest.fail(f"Only {counted} of {2 * count} reads were counted.")


def context_switches(pid: int) -> int:
    return sum(map(int, re.findall(r"ctxt_switches:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())))


@each_backend
def test_runqueue_latency(containers: Pair, backend: str) -> None:
    for _ in range(ATTEMPTS):
        before = context_switches(containers[0].pid)
        result, count = trace(containers, backend, "runqueue_latency")
        assert result.event_count <= context_switches(containers[0].pid) - before
        if result.event_count >= count - SKIPPED:
            return
    pytest.fail(f"Only {result.event_count} of {count} waits were counted.")


def test_custom_bpftrace_script_returns_lines_and_maps(containers: Pair) -> None:
    script = """
        BEGIN { printf("Tracing\\n"); }
        tracepoint:syscalls:sys_enter_chdir /pid < 0 || 1/ { @start[tid] = nsecs; printf("%s\\n", str(args.filename)) }
        tracepoint:syscalls:sys_exit_chdir /@start[tid]/ {
            @us = hist((nsecs - @start[tid]) / 1000); delete(@start[tid]);
            if (args->ret < 0) { @errors[comm] = count(); }
        }"""
    result, count = trace(containers, "bpftrace", "failed_syscalls", script)
    assert result.event_count == 2 * count
    assert row(result, line="/no/such/folder")["count"] == row(result, map="@errors", key="workload")["value"] == count
    assert sum(row["count"] for row in result.rows if row.get("map") == "@us") == count


def starve(pid: int, stack: contextlib.ExitStack) -> None:
    """Keep a process off the CPU for half a second. SIGSTOP would not do: it interrupts the process's system call."""
    core = {max(os.sched_getaffinity(1), key=lambda cpu: cpu not in os.sched_getaffinity(0))}  # not ours, if possible
    spin = "import time\nprint(flush=True)\nend = time.monotonic() + 0.5\nwhile time.monotonic() < end: pass"
    spinner = stack.enter_context(subprocess.Popen([sys.executable, "-ISc", spin], stdout=subprocess.PIPE))
    os.sched_setaffinity(pid, core)
    os.sched_setaffinity(spinner.pid, core)
    with contextlib.suppress(PermissionError):  # a control group without real-time budget: the two share the core
        os.sched_setscheduler(spinner.pid, os.SCHED_FIFO, os.sched_param(1))
    spinner.stdout.readline()


def assert_nothing_is_lost(containers: Pair, work: Callable[[psutil.Process], int]) -> None:
    """Stop a trace right after ``work``, which gets the tracer and returns how many events it has caused."""
    counts = []

    def stopping() -> bool:
        [bpftrace] = [child for child in psutil.Process().children() if child.name() == "bpftrace"]
        counts.append(work(bpftrace))
        return True

    script = 'tracepoint:syscalls:sys_enter_chdir { printf("%s\\n", str(args.filename)); @n = count() }'
    request = TraceRequest(name="test", target=script, duration=60)
    result = run_trace(request, init_pid=containers[0].pid, cpu_limit=100, stopping=stopping)
    assert (result.error, result.partial) == ("", "Stopped on request.")
    assert result.rows == [
        {"map": "@n", "key": "", "value": counts[0]},
        {"line": "/no/such/folder", "count": counts[0]},
    ]


def test_a_tracer_that_has_not_read_its_events_loses_none(containers: Pair) -> None:
    def work(bpftrace: psutil.Process) -> int:
        starve(bpftrace.pid, stack)
        return containers[0].run("failed_syscalls")

    with contextlib.ExitStack() as stack:
        assert_nothing_is_lost(containers, work)


def test_a_tracer_that_waits_for_its_reader_loses_no_output(containers: Pair) -> None:
    def work(bpftrace: psutil.Process) -> int:
        count = sum(containers[0].run("failed_syscalls") for _ in range(40))  # more lines than a pipe holds
        while bpftrace.status() != psutil.STATUS_SLEEPING:
            time.sleep(0.01)
        return count

    assert_nothing_is_lost(containers, work)


def test_cpu_limit_stops_a_trace(containers: Pair) -> None:
    result = run_trace(TraceRequest(name="failed_syscalls", duration=60), init_pid=None, backends=["bcc"], cpu_limit=0)
    assert result.success
    assert result.partial.startswith("Stopped early: the trace used more than 0%")


def test_unknown_tracepoint_is_an_error(containers: Pair) -> None:
    result = run_trace(TraceRequest(name="test", target="block:no_such_event"), init_pid=None)
    assert not result.success
    assert "block:no_such_event" in result.error
