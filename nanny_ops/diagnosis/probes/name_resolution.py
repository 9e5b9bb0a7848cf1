"""Name servers and search domains, each queried separately."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.packet_rules import outgoing_block
from nanny_ops.diagnosis.sources.recent_logs import logged
from nanny_ops.diagnosis.sources.socket_table import interface_to, is_loopback
from nanny_ops.diagnosis.survey import Output, Survey, Unchecked

NAME = "example.com"
#: The C library uses at most this many.
MAX_SERVERS = 3
MAX_DOMAINS = 6
_ANSWERS = {"NOERROR", "NXDOMAIN"}
_STUB = "127.0.0.53"


@dataclass(kw_only=True)
class Resolver:
    """The servers of resolv.conf; ``networked`` is whether there is a route to any of them."""

    servers: int
    networked: bool
    failing: str = ""
    working: str = ""
    responding: int = 0
    #: No server resolves public names, but one refuses them or answers for the network's own.
    selective: bool = False
    #: A name of the own network for which that server answers.
    own_name: str = ""
    delaying: str = ""
    dead_domains: str = ""
    drops_aaaa: bool = False
    options: str = ""
    #: The latency of the working server's fastest answer.
    latency: Seconds | None = None
    blocking_rule: str = ""
    #: The hosts line of nsswitch.conf if it leaves out DNS.
    without_dns: str = ""
    #: Whether users other than root may read resolv.conf.
    readable: bool | None = None
    error: str = ""


def _status(output: Output) -> str:
    """Return the answer; the query reports a silent server itself, so one that was killed shows nothing."""
    status = extract(r"status: (\w+)", output.require(any_status=True).text)
    if status := status or extract("(timed out|connection refused|unreachable|no servers)", output.text):
        return status
    raise Unchecked(output.failure)


def _query_all(survey: Survey, queries: list[str]) -> list[str]:
    """Return the status of each query; one that times out is repeated, since a single lost packet proves nothing."""
    first = [survey.run(f"dns {query}") for query in queries]
    last = [survey.run(output.command, reading=2) if _status(output) == "timed out" else output for output in first]
    return [
        _status(again if again.ran or again.timed_out else output) for output, again in zip(first, last, strict=True)
    ]


def resolver(survey: Survey) -> Iterator[Resolver]:
    """Measure the servers, and with the first that works, the search domains and AAAA records."""
    upstream = survey.run("grep -s ^nameserver /run/systemd/resolve/resolv.conf")
    switch, mode = survey.run("grep -s ^hosts: /etc/nsswitch.conf"), survey.run("stat -L -c %a /etc/resolv.conf")
    survey.run("uname -n")
    configuration = survey.run("cat /etc/resolv.conf").require(any_status=True)
    search = "".join(configuration.findall(r"^(?:search|domain)[ \t]+([^#\n]*)")[-1:])
    domains = re.findall(r"[A-Za-z0-9][A-Za-z0-9.-]*", search)[:MAX_DOMAINS]
    servers = configuration.findall(r"^nameserver[ \t]+([0-9a-fA-F.:]+)(?!\S)")[:MAX_SERVERS]
    networked = any(is_loopback(server) or ":" in server or interface_to(survey, server) for server in servers)
    measure = Resolver(servers=len(servers), networked=networked, options=extract("^options (.*)", configuration.text))
    statuses = dict(zip(servers, _query_all(survey, [f"{server} {NAME} A" for server in servers]), strict=True))
    forwarders = " via " + ", ".join(upstream.findall(r"^nameserver (\S+)") or ["no upstream server"])
    failing = {server: status for server, status in statuses.items() if status not in _ANSWERS}
    measure.failing = ", ".join(f"{s}{forwarders if s == _STUB else ''} ({status})" for s, status in failing.items())
    measure.responding = sum(status.isupper() for status in statuses.values())
    measure.working = next((server for server in servers if server not in failing), "")
    if measure.working:
        tried = servers if "rotate" in measure.options else servers[: servers.index(measure.working)]
        measure.delaying = ", ".join(s for s in tried if statuses[s] in {"timed out", "unreachable", "no servers"})
        with survey.part():
            _check_working_server(survey, measure, domains)
    elif not networked:
        survey.skip("there is no route to a name server" if servers else "no name server is configured")
    else:
        measure.blocking_rule = outgoing_block(survey, "udp", servers[0], 53)
        measure.own_name = _own_name(survey, failing, domains)
        measure.selective = bool(measure.own_name) or "REFUSED" in failing.values()
    line = extract(r"^(hosts:[^#\n]*)", switch.text)
    measure.without_dns = "" if re.search(r"\b(dns|resolve)\b", line) else line
    measure.readable = bool(int(mode.text, 8) & 0o004) if mode.findall(r"\A[0-7]+$") else None
    measure.error = next(
        (str(line) for line in logged(survey, error_causes.LOOKUP_FAILED) if (line.age or 0) <= 300), ""
    )
    yield measure


def _check_working_server(survey: Survey, measure: Resolver, domains: list[str]) -> None:
    queries = [f"{NAME} AAAA", *(f"{NAME}.{domain} A" for domain in domains)]
    aaaa, *results = _query_all(survey, [f"{measure.working} {query}" for query in queries])
    measure.drops_aaaa = aaaa == "timed out" and "no-aaaa" not in measure.options
    measure.dead_domains = ", ".join(d for d, status in zip(domains, results, strict=True) if status == "timed out")
    measure.latency = _latency([survey.run(f"dns {measure.working} {NAME} {kind}") for kind in ("A", "AAAA")])


def _own_name(survey: Survey, failing: dict[str, str], domains: list[str]) -> str:
    """Return the machine's name in a search domain, or by itself, if a server answers for it."""
    host = extract(r"^([A-Za-z0-9][A-Za-z0-9-]*)", survey.run("uname -n").text)
    # Only the server of a domain knows that a name is not in it. systemd's stub knows the machine's name in any case.
    answers = {f"{host or 'www'}.{domain}": _ANSWERS for domain in domains[:2]} | ({host: {"NOERROR"}} if host else {})
    servers = [server for server, status in failing.items() if status.isupper() or status == "timed out"]
    queries = [(server, name) for server in servers for name in answers if (server, name) != (_STUB, host)]
    outputs = [(name, survey.run(f"dns {server} {name} A")) for server, name in queries]
    return next((name for name, output in outputs if extract(r"status: (\w+)", output.text) in answers[name]), "")


def _latency(outputs: list[Output]) -> float | None:
    """Return the shorter of two times, since the first lookup of an uncached name is slow."""
    times = [extract(r"Query time: (\d+) msec", output.text) for output in outputs]
    return min(map(int, times)) / 1000 if all(times) else None


PROBES = (Probe("resolver", "DNS", Resolver, resolver, normal="{responding} of {servers} name servers respond"),)
