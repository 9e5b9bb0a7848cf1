"""Requests in the forms that models and older agents use."""

import pytest

from nanny_ops.diagnosis.trace import Namespaces, resolve, summary
from nanny_ops.diagnosis.trace_programs import BUILT_INS
from nanny_ops.errors import TraceRefused
from nanny_ops.protocol.diagnosis import TraceRequest


@pytest.mark.rows("G0-IV-03")
def test_known_targets_map_to_built_in_programs() -> None:
    for kind, target, name in (
        ("tracepoint", "block:block_rq_complete", "block_latency"),
        ("", "tracepoint:sched/sched_switch", "runqueue_latency"),
        ("kprobe", "tcp_v4_connect", "connect_latency"),
        ("kretprobe", "kprobe:tcp_retransmit_skb", "tcp_retransmits"),
        ("uprobe", "libc:getaddrinfo", "dns_latency"),
        ("bcc", "execsnoop", "short_processes"),
        ("", "failed_syscalls", "failed_syscalls"),
    ):
        program = resolve(TraceRequest(name="my_trace", type=kind, target=target, duration=15))
        assert (program.name, program.built_in, program.duration) == ("my_trace", BUILT_INS[name], 15)
        assert name in summary()


def test_other_targets_are_counted_by_program() -> None:
    for kind, target, probe in (
        ("syscall", "openat", "tracepoint:syscalls:sys_enter_openat"),
        ("syscall", "exit_group", "tracepoint:syscalls:sys_enter_exit_group"),
        ("kretprobe", "__x64_sys_fsync", "tracepoint:syscalls:sys_exit_fsync"),
        ("tracepoint", "syscalls:sys_enter_kill", "tracepoint:syscalls:sys_enter_kill"),
        ("", "vfs_read", "kprobe:vfs_read"),
    ):
        source = resolve(TraceRequest(name="x", type=kind, target=target)).source
        assert source == f"{probe} /TASK_IN_SCOPE/ {{ @_events = count(); @count[comm] = count(); }}"


def test_invalid_targets_are_refused() -> None:
    for target in ("", "vfs_*", "uprobe:/bin/bash:readline", "vfs_read, tty_read", "x" * 100_000, "\0"):
        with pytest.raises(TraceRefused):
            resolve(TraceRequest(name="x", target=target))


def test_duration_is_bounded() -> None:
    durations = [resolve(TraceRequest(name="dns_latency", duration=given)).duration for given in (-1, 0, 1, 10**9)]
    assert durations == [10, 10, 1, 60]


def test_programs_filter_by_container_unless_marked_node_wide() -> None:
    for name, built_in in BUILT_INS.items():
        script = resolve(TraceRequest(name=name)).to_bpftrace(Namespaces(4026532001, 4026532002))
        assert ("== 402653200" in script) != built_in.node_wide
