"""The protocols that the health check speaks. To add one, add its line to :data:`PROTOCOLS`.

No step gives a password or changes anything. The name of a step completes the sentence "It no longer ...". The first
step and those in ``firm`` are firm evidence; the others may fail for the sake of another machine, or on purpose.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from nanny_ops.machine.procedure.health.asking.client import Step

STARTS_TLS = "starts TLS"
REDIS_SERVERS = r"(redis|valkey|keydb)-server"


@dataclass(frozen=True)
class Protocol:
    """A protocol, and who speaks it: a port is asked only if both its program and its number are known for it."""

    name: str
    #: A pattern for the names of programs, and of the units that systemd starts for a socket.
    programs: str
    ports: tuple[int, ...]
    steps: tuple[Step, ...]
    goodbye: str = ""
    #: Ports on which TLS comes first.
    tls_ports: tuple[int, ...] = ()
    is_udp: bool = False
    #: Whether its programs speak nothing else, so that the number of a port does not matter.
    on_any_port: bool = False
    #: Whether its servers commonly answer only some addresses.
    limits_sources: bool = False
    firm: tuple[str, ...] = (STARTS_TLS,)
    #: A pattern for what the replies offer, such as the databases of a directory; each match must stay.
    offers: str = ""
    #: Who counts a connection without a login: a guard such as fail2ban, or the server unless it comes from loopback.
    counted_by: Literal["", "guard", "server"] = ""
    #: Whether its clients stay connected, and come back by themselves.
    keeps_clients: bool = False
    #: Turns a bad reply into words; without it, its printable text is quoted.
    explain: Callable[[str], str] | None = None


def _numbered(name: str, send: str, code: str, *, offer: str = "") -> Step:
    """Return a step of SMTP or FTP, whose reply ends with a line that has a blank after its code."""
    return Step(name, send, rf"(?m)^{code}( .*)?\r?\n", r"(?m)^\d{3}( .*)?\r?\n", offer, name == STARTS_TLS)


def _imap(name: str, command: str, *, offer: str = "") -> Step:
    return Step(name, f"a {command}\r\n", r"(?m)^a OK.*\n", r"(?m)^(a |\* BYE).*\n", offer, name == STARTS_TLS)


def dns_step(
    name: str, domain: str, record_type: int, flags: str, *, record_class: int = 1, recursive: bool = False
) -> Step:
    """Return a query; ``flags`` is a pattern for the reply's header after its ID."""
    labels = "".join(chr(len(label)) + label for label in domain.split("."))
    query = f"no{chr(recursive)}\0\0\1\0\0\0\0\0\0{labels}\0\0{chr(record_type)}\0{chr(record_class)}"
    return Step(name, query, rf"(?s)\Ano{flags}", r"(?s).")


def zone_steps(zones: Sequence[str], verb: str = "serves") -> list[Step]:
    """Return the queries for the SOA records of zones; a good reply is authoritative, and has a record."""
    return [dns_step(f"{verb} the zone {zone}", zone, 6, r"\x84[\x00\x80]\x00\x01\x00[^\x00]") for zone in zones]


def resolver_steps(program: str, *, has_localhost: bool) -> list[Step]:
    """Return the queries for a DNS server without a zone of its own; none of them makes it ask another machine."""
    # From 5.2 on, PowerDNS Recursor refuses a query that asks for no recursion. It has localhost built in.
    recursive = program.startswith(("pdns_recursor", "pdns-recursor"))
    answers = dns_step("answers", "localhost", 1, "", recursive=recursive)
    resolves = dns_step("resolves localhost", "localhost", 1, r".[\x00\x20\x80\xa0]", recursive=recursive)
    if program.startswith("dnsmasq"):
        # It passes on each name that it does not know, with or without recursion, but none of the class CHAOS.
        answers = dns_step("answers", "version.bind", 16, "", record_class=3)
        return [answers, resolves] if has_localhost else [answers]
    if not has_localhost:
        # Any status but REFUSED shows that this client may use the cache.
        return [answers, dns_step("accepts queries", "invalid", 1, r".[^\x05\x25\x85\xa5]")]
    return [answers, resolves]


def _dns_status(said: str) -> str:
    code = ord(said[3:4] or "\0") % 16
    return {0: "no record", 2: "SERVFAIL", 3: "NXDOMAIN", 5: "REFUSED"}.get(code, f"code {code}")


def _postgres_error(said: str) -> str:
    return next((field[1:] for field in said.split("\0") if field.startswith("M")), "")


_MAIL_SERVERS = r"master|postfix.*|exim4?|smtpd|sendmail.*"
_SMTP = (
    _numbered("greets", "", "220"),
    _numbered("accepts EHLO", "EHLO localhost\r\n", "250"),
    _numbered(STARTS_TLS, "STARTTLS\r\n", "220", offer=r"(?im)^250.STARTTLS"),
    _numbered("accepts a second EHLO", "EHLO localhost\r\n", "250"),
)
#: Without DATA there is no mail, but the server has used its tables and filters.
_ENVELOPE = (
    _numbered("accepts a sender", "MAIL FROM:<>\r\n", "250"),
    _numbered("accepts a recipient", "RCPT TO:<postmaster@localhost>\r\n", "25[01]"),
)
_PG_LOGIN = "\0\3\0\0user\0postgres\0application_name\0nanny-ops-health-check\0\0"
#: A search of the empty base for its attribute namingContexts.
_LDAP_SEARCH = (
    "\x30\x35\x02\x01\x01\x63\x30\x04\x00\x0a\x01\x00\x0a\x01\x00\x02\x01\x00\x02\x01\x00\x01\x01\x00"
    "\x87\x0bobjectClass\x30\x10\x04\x0enamingContexts"
)
#: NEGOTIATE with the dialects 2.0.2 to 3.0.2.
_SMB_NEGOTIATE = "\0\0\0\x6c\xfeSMB\x40" + "\0" * 59 + "\x24\0\4\0\1" + "\0" * 31 + "\2\2\x10\2\0\3\2\3"

DNS = Protocol(
    "DNS",
    r"named|bind9|unbound|dnsmasq|pihole-FTL|AdGuardHome|pdns_server|pdns_recursor|nsd.*|knotd|kresd|blocky",
    (53,),
    (),  # they depend on the server; see zone_steps and resolver_steps
    is_udp=True,
    limits_sources=True,
    counted_by="guard",
    explain=_dns_status,
)
#: The certificate of a web server's site; its pages are fetched apart.
TLS = Protocol("TLS", "", (), ())
#: A connection without a byte, for a port whose protocol is unknown.
KNOCK = Protocol("TCP", "", (), (), counted_by="guard")

PROTOCOLS = (
    Protocol("SMTP", _MAIL_SERVERS, (25,), (*_SMTP, *_ENVELOPE), "QUIT\r\n", counted_by="guard"),
    Protocol(
        "SMTP",
        f"{_MAIL_SERVERS}|dovecot",
        (587,),
        _SMTP,
        "QUIT\r\n",
        (465,),
        offers=r"(?<=250.)AUTH",
        counted_by="guard",
    ),
    Protocol(
        "IMAP",
        r"dovecot|cyrmaster|master|couriertcpd",
        (143,),
        (
            Step("greets", "", r"\A\* (OK|PREAUTH).*\n", r"\n"),
            _imap("lists its capabilities", "CAPABILITY"),
            _imap(STARTS_TLS, "STARTTLS", offer="STARTTLS"),
        ),
        "z LOGOUT\r\n",
        (993,),
        offers=r"AUTH=PLAIN",
        counted_by="guard",
    ),
    Protocol(
        "POP3",
        r"dovecot|cyrmaster|master|couriertcpd",
        (110,),
        (Step("greets", "", r"\A\+OK.*\n", r"\n"),),
        "QUIT\r\n",
        (995,),
        counted_by="guard",
    ),
    Protocol(
        "SSH",
        r"sshd|ssh\.service|dropbear",
        (22,),
        (
            Step("greets", "", r"(?m)^SSH-(2\.0|1\.99)-.*\n"),
            Step("begins the key exchange", "SSH-2.0-nanny_ops_health_check\r\n", r"(?s)\A.{5}\x14"),
        ),
        on_any_port=True,
        firm=("begins the key exchange",),
        counted_by="guard",
    ),
    Protocol(
        "FTP",
        r"vsftpd|proftpd|pure-ftpd",
        (21,),
        (_numbered("greets", "", "220"), _numbered(STARTS_TLS, "AUTH TLS\r\n", "234")),
        "QUIT\r\n",
        (990,),
    ),
    DNS,
    Protocol(
        "MySQL",
        r"mariadbd?|mysqld?",
        tuple(range(3306, 3310)),
        (Step("greets", "", r"(?s)\A...\x00\x0a", r"(?s)\A...\x00\xff."),),
        counted_by="server",
    ),
    Protocol(
        "PostgreSQL",
        r"postgres|postmaster",
        (5432,),
        # Asked for a password, the client leaves, as pg_isready does.
        (Step("lets a client begin its login", f"\0\0\0{chr(4 + len(_PG_LOGIN))}{_PG_LOGIN}", r"\AR", r"\AE"),),
        on_any_port=True,
        limits_sources=True,
        explain=_postgres_error,
    ),
    Protocol(
        "PostgreSQL's TLS",
        r"postgres|postmaster",
        (5432,),
        (
            Step("answers", "\0\0\0\x08\x04\xd2\x16\x2f", r"(?=[SN])"),
            Step(STARTS_TLS, "", r"\AS", r"\AN", starts_tls=True),
        ),
        on_any_port=True,
    ),
    Protocol(
        "Redis",
        REDIS_SERVERS,
        tuple(range(6379, 6390)),
        (
            Step("answers PING", "PING\r\n", r"\A(\+PONG|-NOAUTH|-DENIED).*\n", r"\n"),
            # The server refuses to queue a write that it would refuse to run; the transaction is never executed.
            Step("begins a transaction", "MULTI\r\n", r"\A\+OK.*\n", r"\n"),
            Step("accepts writes", "SET nanny-ops-health-check 1\r\n", r"\A\+QUEUED.*\n", r"\n", offer=r"\+OK\r\n\Z"),
        ),
        "DISCARD\r\n",
        on_any_port=True,
        limits_sources=True,
    ),
    Protocol(
        "memcached",
        r"memcached",
        (11211,),
        (Step("answers", "version\r\n", r"\AVERSION .*\n", r"\n"),),
        on_any_port=True,
    ),
    Protocol(
        "MQTT",
        r"mosquitto|beam\.smp",
        (1883,),
        (
            # With an empty ID no other client is disconnected.
            Step("answers", "\x10\x0c\0\4MQTT\4\2\0\x0a\0\0", r"(?s)\A\x20\x02.(?=.)"),
            Step("accepts a client without a login", "", r"\A\x00", r"(?s)."),
        ),
        "\xe0\0",
        (8883,),
        keeps_clients=True,
    ),
    Protocol(
        "AMQP",
        r"beam\.smp",
        (5672,),
        (Step("answers", "AMQP\0\0\x09\1", r"(?s)\A\x01\x00\x00.{4}\x00\x0a\x00\x0a"),),
        tls_ports=(5671,),
        keeps_clients=True,
    ),
    Protocol(
        "LDAP",
        r"slapd|ns-slapd",
        (389,),
        (Step("answers a search", _LDAP_SEARCH, r"(?s)\x02\x01\x01\x65.{1,5}\x0a\x01."),),
        "\x30\x05\x02\x01\x02\x42\x00",
        (636,),
        offers=r"(?:dc|o)=[\w.-]+(?:, ?[a-z]+=[\w.-]+)*(?=[\x04\x30])",
    ),
    Protocol(
        "SMB", r"smbd", (445,), (Step("negotiates", _SMB_NEGOTIATE, r"(?s)\A.{4}\xfeSMB.{4}\x00{4}", r"(?s).{16}"),)
    ),
)
