"""The causes that programs name in their errors. Probes search logs for them, and a regression check reads one line."""

import re

from nanny_ops.diagnosis.sources import decisive_line

# All expressions are matched without regard to case.
DISK_FULL = "no space left|quota exceeded|disk (is )?full|ENOSPC"
READ_ONLY = "read-only file ?system"
DISK_ERROR = "input/output error|stale (nfs )?file handle"
NO_MEMORY = r"out of memory|cannot allocate|\boom\b|MemoryError|memory size of .* exhausted"
KILLED = r"\b9/KILL|signal:? (9|KILL)\b|SIGKILL|\bstatus=137\b"
UNREACHABLE = (
    "connection refused|no route to host|host is (down|unreachable)|ECONNREFUSED|EHOSTUNREACH|connection timed? ?out"
    r"|(failed to|could ?n.t) connect to (\S+ port|server$)|no live upstreams|no server (is )?available"
)
LOOKUP_FAILED = "failure in name resolution|failure resolving|could not resolve|EAI_AGAIN"
UNKNOWN_HOST = "name or service not known|host not found|no such host|unknown ?host|bad address '|could not be resolved"
EXPIRED = "certificate (has |is )?(expired|not yet valid)"
IN_USE = r"address (already )?in use|EADDRINUSE|port.{0,20} already (in use|allocated)"
LOCKED = "is locked|(get|acquire|obtain|take) .{0,20}lock|lock.{0,30}(held|timeout|timed out)"
TOO_MANY_CLIENTS = "too many clients|connection slots are reserved|Too many connections"
SERVER_REFUSES = r"(?-i:\b(MISCONF|READONLY|NOAUTH|OOM command|LOADING Redis)\b)|read-only (transaction|option)"
SERVER_GONE = "server has gone away|(?-i:Lost connection to)|server closed the connection|Connection closed by server"
TOO_MANY_FILES = "too many open files"
NO_FORK = "can(no|')t (fork|start new thread)|fork.*(fail|unavailable)"
ABSENT = r"no such|not found|not exist|n't exist|cannot find|failed to locate|ENOENT|missing|bad interp"
DENIED = r"permission denied|EACCES|not (?:readable|writable)|access denied"
_REJECTED = r"password authentication failed|WRONGPASS|(returned error:|HTTP Error) (40[134]|429|5\d\d)"
#: Problems of the machine, which can make any program crash.
OF_MACHINE = f"{DISK_FULL}|{READ_ONLY}|{DISK_ERROR}|{NO_MEMORY}|bad_alloc|{KILLED}|{TOO_MANY_FILES}|{NO_FORK}"
_OF_SURROUNDINGS = (
    *(OF_MACHINE, UNREACHABLE, LOOKUP_FAILED, UNKNOWN_HOST, EXPIRED, IN_USE, LOCKED, TOO_MANY_CLIENTS),
    *(SERVER_REFUSES, SERVER_GONE, DENIED, _REJECTED, "no such file|timed out|unreachable|corrupt|assign requested"),
)
#: How clients that give no address name a server, by its usual port.
PRODUCTS = {
    3306: r"mysql|mariadb|\[HY000\] \[2002\]",
    5432: r"postgres|psycopg|pg_connect|pgsql|PG::",
    6379: "redis",
    11211: "memcache",
    27017: "mongo",
    5672: "amqp|rabbit",
    1883: "mqtt",
}
#: Errors of a program's code, which neither its settings nor a peer would cause. Case matters here.
_DEFECT = re.compile(
    r"\b(?:Import|ModuleNotFound|Syntax|Indentation|Name|Attribute|Type|Reference|UnboundLocal|Assertion|Recursion"
    r"|Load|NoMethod|NoSuchMethod|NoClassDefFound|UnsatisfiedLink)Error\b(?!.*JSON|: fetch failed)"
    r"|PHP Parse error|Uncaught Error\b"
    r"|[Uu]ndefined (?:symbol|function|method|subroutine|constant|(?:\w+ )?class)|Can't locate|Cannot find module"
    r"|error while loading shared libraries|version `[^']+' not found|[Aa]ssertion .*fail|^panic: runtime error"
    r"|a nil value|[Ss]egmentation fault|segfault|(?:SIG|/|signal )(?:SEGV|ABRT|ILL|BUS)\b"
)


def says(expression: str, line: str) -> bool:
    """Return whether a line matches one of this module's expressions."""
    return re.search(expression, line, re.IGNORECASE) is not None


def is_of_surroundings(line: str) -> bool:
    """Return whether an error is about the machine, the network, the data or another service."""
    return says("|".join(_OF_SURROUNDINGS), line) or decisive_line.blames_another(line)


def is_defect(line: str) -> bool:
    """Return whether a line tells of a crash or of faulty code."""
    return _DEFECT.search(line) is not None
