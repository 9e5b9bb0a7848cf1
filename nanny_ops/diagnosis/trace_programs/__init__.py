"""The built-in eBPF programs: ``NAME.bt`` for bpftrace and ``NAME.c`` for BCC, which fill the same maps."""

from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).parent


@dataclass(frozen=True)
class BuiltIn:
    """A program that counts events by ``keys``."""

    name: str
    #: What it counts, in the plural.
    events: str
    keys: tuple[str, ...]
    #: A pattern for the tracepoints, kernel functions and BCC tools that it replaces.
    replaces: str
    timed: bool = True
    #: The column for events that began and did not succeed.
    failures: str = ""
    #: Its events cannot be attributed to a container.
    node_wide: bool = False


BUILT_INS = {
    program.name: program
    for program in (
        BuiltIn("failed_syscalls", "failed system calls", ("syscall", "error", "program"), "sys_exit", timed=False),
        BuiltIn("tcp_retransmits", "TCP retransmits", ("peer", "port"), "_*tcp_retransmit_skb|tcpretrans", timed=False),
        BuiltIn(
            "dns_latency",
            "DNS queries",
            ("server",),
            "getaddrinfo|gethostbyname2?|gethostlatency",
            failures="unanswered",
        ),
        BuiltIn(
            "connect_latency",
            "TCP connection attempts",
            ("peer", "port"),
            "tcp_(v[46]_)?connect|inet_sock_set_state|tcpconn(ect|lat)",
            failures="failed",
        ),
        BuiltIn(
            "short_processes",
            "short-lived processes",
            ("parent", "program"),
            "sched_process_(exec|exit|fork)|(exec|exit)snoop",
        ),
        BuiltIn(
            "block_latency",
            "block requests",
            ("device", "below_ms"),
            r"block_rq_(issue|insert|complete)|blk_account_io_\w+|blk_mq_start_request|bio(latency|snoop)",
            node_wide=True,
        ),
        BuiltIn(
            "runqueue_latency",
            "waits for a CPU",
            ("guest",),
            "sched_(switch|wakeup|wakeup_new|stat_wait)|finish_task_switch|runqlat",
        ),
    )
}
