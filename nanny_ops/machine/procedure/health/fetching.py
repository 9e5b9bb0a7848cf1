"""Find the web ports of a target and fetch its pages, from inside its network."""

import re
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import quote, urljoin, urlsplit

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.page_flaws import USER_AGENT
from nanny_ops.diagnosis.profile import NO_ANSWER, Item
from nanny_ops.machine.procedure import probe_checks, setup_page, shell, target_network, target_query
from nanny_ops.machine.procedure.health.asking import questions
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.web import pages, web_ports
from nanny_ops.machine.procedure.health.web.pages import Page
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.network_probe import Checked, Failure, NetworkCheck, excerpt
from nanny_ops.protocol.probe import Probe

#: Redirects that are followed from a page, and processes and ports that are examined in a target.
MAX_REDIRECTS, MAX_EXAMINED = 4, 20
#: What curl's exit codes say of a request without an answer; 1 and 8 are replies that are no HTTP.
_CURL_FAILURES = {7: Failure.REFUSED, 1: Failure.CLOSED, 8: Failure.CLOSED, 52: Failure.CLOSED, 56: Failure.CLOSED}
#: Further requests for each page before a patch, which show whether it fails now and then already.
SAMPLES = 3
#: How servers for HTTPS answer a request without TLS.
_WANTS_TLS = re.compile(r"HTTPS|TLS|SSL", re.IGNORECASE)


def first(context: JobContext, seen: Sample) -> Sample:
    """Return the look before the patch with its web ports and their pages. Raises MachineError, StepFailed."""
    seen = _with_evidence(context, seen, _unknown_ports(seen))
    seen = replace(seen, schemes=_find_schemes(context, seen))
    chosen = pages.choose(seen)
    fronts = _fetch(context, chosen)
    ends = _follow(context, seen, chosen, fronts)
    # A redirect to a page that fails already is compared as it is, since that page could not become worse.
    replies = [end if pages.serves(_state(end)) else front for front, end in zip(fronts, ends, strict=True)]
    return _with_replies(seen, chosen, replies)


def unsteady_pages(context: JobContext, before: Sample) -> list[str]:
    """Return the good pages of a first look that fail one of a few more requests. Raises MachineError, StepFailed."""
    chosen = [page for page in pages.choose(before) if before.pages.get(page.url, "").startswith("2")]
    found = set()
    for _ in range(SAMPLES if chosen else 0):
        for page, reply in zip(chosen, _follow(context, before, chosen, _fetch(context, chosen)), strict=True):
            # nginx answers 503 to requests that come too fast.
            if not pages.serves(_state(reply)) and not _state(reply).startswith("503"):
                found.add(page.url)
    return sorted(found)


def again(context: JobContext, course: Course, seen: Sample, *, is_carried: bool) -> Sample:
    """Return a look with the present state of the pages that the target had before the patch.

    A port with another owner needs new evidence, since that program may take the request ill. A carried baseline may
    be forged, so the evidence, the address and the name of each page then come from this look.

    Raises MachineError, StepFailed.
    """
    before = course.before
    doubted = [port for port in _earlier_web_ports(before, seen) if is_carried or _has_new_owner(port, before, seen)]
    seen = _with_evidence(context, seen, doubted)
    lost = {port.name for port in doubted if not web_ports.is_likely(port, seen)}
    schemes = {port.name: pages.scheme_of(port, before) for port in _earlier_web_ports(before, seen)}
    seen = replace(seen, schemes={name: scheme for name, scheme in schemes.items() if name not in lost})
    chosen = [page for page in _still_served(before, seen, is_carried) if before.pages.get(page.url) != NO_ANSWER]
    kept = {page.url: before.pages[page.url] for page in chosen if _has_refused_again(page, course, seen)}
    chosen = [page for page in chosen if page.url not in kept]
    replies = _fetch(context, chosen)
    if before.schemes is not None:  # otherwise the look before followed no redirect
        ends = _follow(context, seen, chosen, replies)
        for index, page in enumerate(chosen):
            was_redirect = before.pages.get(page.url, "").startswith("3")
            if not was_redirect or ends[index].is_setup:
                replies[index] = ends[index]
    seen = _with_replies(seen, chosen, replies)
    return replace(seen, pages=seen.pages | kept)


def statuses(context: JobContext, chosen: Sequence[Page]) -> list[int]:
    """Return the HTTP status of each page, or 0; no redirect is followed. Raises MachineError, StepFailed."""
    found = (pages.parts(_state(reply))[0] for reply in _fetch(context, chosen))
    return [int(status) if status.isdecimal() else 0 for status in found]


def _unknown_ports(look: Sample) -> list[Item]:
    """Return the TCP ports that are asked in no other protocol."""
    return [port for port in web_ports.tcp_ports(look) if questions.protocol_of(port, look) is None]


def _with_evidence(context: JobContext, look: Sample, ports: Sequence[Item]) -> Sample:
    """Return a look with the rows of ``http_code.sh``; a process that it does not reach in time is not asked."""
    processes: dict[int, str] = {}
    for port in ports:
        listener = web_ports.listener_of(port, look)
        if listener is not None and web_ports.needs_evidence(listener):
            numbers = ",".join(str(one.inner_port) for one in look.listeners if one.pid == listener.pid)
            processes[listener.pid] = f"{listener.pid} {numbers} {listener.unit[:100] or '-'}"
    if not processes:
        return look
    query = shell.query("http_code", *list(processes.values())[:MAX_EXAMINED], seconds=90, max_output=8000)
    (answer,) = target_query.run_queries(context.target, [query])
    rows = [row for row in answer.output.split("\n")[:-1] if row.startswith(("has\t", "says\t"))]
    return replace(look, rows=[*look.rows, *rows])


def _find_schemes(context: JobContext, look: Sample) -> dict[str, str]:
    """Return the scheme of each port that has answered a first request; one that has not gets no other."""
    ports = [port for port in _unknown_ports(look) if web_ports.is_likely(port, look)]
    ports = [port for port in ports if port.name not in ("tcp/80", "tcp/443") or not web_ports.is_known(port, look)]
    plain = [pages.page_at(port, "http") for port in ports[:MAX_EXAMINED]]
    schemes = {}
    secure = []
    for page, reply in zip(plain, _fetch(context, plain, listens_first=True), strict=True):
        if _state(reply).startswith("400") and _WANTS_TLS.search(reply.text):
            schemes[page.port.name] = "https"
        elif _state(reply) != NO_ANSWER:
            schemes[page.port.name] = "https" if _redirects_to_tls(page, reply) else "http"
        elif reply.failure == Failure.GREETED:  # even on a port that is assigned to HTTP
            schemes[page.port.name] = ""
        elif reply.failure == Failure.CLOSED:
            secure.append(pages.page_at(page.port, "https"))
    for page, reply in zip(secure, _fetch(context, secure), strict=True):
        if _state(reply) != NO_ANSWER:
            schemes[page.port.name] = "https"
    return schemes


def _redirects_to_tls(page: Page, reply: Checked) -> bool:
    """Return whether a port has both protocols, and sends a plain request on to the other."""
    return reply.location.startswith(pages.page_at(page.port, "https").url)


def _earlier_web_ports(before: Sample, now: Sample) -> list[Item]:
    """Return the open ports that answered a first request before the patch."""
    schemes = before.schemes or {}
    return [port for port in web_ports.tcp_ports(now) if schemes.get(port.name) in ("http", "https")]


def _has_new_owner(port: Item, before: Sample, now: Sample) -> bool:
    """Return whether another service or program has a port; an idle service leaves its own to systemd."""
    owners = (port.unit or port.program, now.activated.get(port.name))
    return not any(old.name == port.name and (old.unit or old.program) in owners for old in web_ports.tcp_ports(before))


def _still_served(before: Sample, now: Sample, is_carried: bool) -> list[Page]:
    """Return the pages of before the patch whose port is still a web port."""
    if is_carried:
        urls = {page.url for page in pages.choose(before)}
        return [page for page in pages.choose(now) if page.url in urls]
    ports = {port.name: port for port in web_ports.tcp_ports(now) if pages.scheme_of(port, now)}
    found = []
    for page in pages.choose(before):
        port = ports.get(page.port.name)
        if port is not None and port.state == page.port.state:
            found.append(page)
        elif port is not None:  # a new runtime may take "localhost" for ::1
            found.append(replace(page, address=pages.local_address(port), port=port))
    return found


def _has_refused_again(page: Page, course: Course, now: Sample) -> bool:
    """Return whether this process has refused a page in this watch as before; many log an error each time."""
    state = course.before.pages.get(page.url, "")
    if not state.startswith("4") or course.last is None or course.last_at is None:
        return False
    listener = web_ports.listener_of(page.port, now)
    earlier = web_ports.listener_of(page.port, course.last)
    if listener is None or earlier is None or listener.program in web_ports.FRONTS:
        return False
    return listener.pid == earlier.pid and course.last.pages.get(page.url) == state


def _follow(context: JobContext, look: Sample, chosen: Sequence[Page], fronts: Sequence[Checked]) -> list[Checked]:
    """Return the reply at which the redirects of each page end, or leave its server."""
    replies = list(fronts)
    places = dict(enumerate(chosen))
    for hop in range(MAX_REDIRECTS + 1):
        targets = {}
        for index, page in places.items():
            location = replies[index].location
            if setup_page.is_address(location):
                replies[index] = replies[index]._replace(is_setup=True, text=f"It redirects to {_path_of(location)}")
            elif hop < MAX_REDIRECTS and (target := _target(page, location, look)):
                targets[index] = target
        for index, reply in zip(targets, _fetch(context, list(targets.values())), strict=True):
            replies[index] = reply
        places = targets
    return replies


def _path_of(location: str) -> str:
    """Return an address without its query, which may have a token."""
    return urlsplit(location).path[:200]


def _target(page: Page, location: str, look: Sample) -> Page | None:
    """Return the page to which a redirect leads; None unless the same server has it, under a name of this target."""
    try:
        parts = urlsplit(urljoin(page.url, location))
        number = parts.port or (443 if parts.scheme == "https" else 80)
    except ValueError:
        return None
    names = {urlsplit(page.url).hostname, "localhost", "127.0.0.1", look.address, *(site.name for site in look.sites)}
    if not location or not parts.hostname or parts.hostname not in names:
        return None
    for port in web_ports.tcp_ports(look):
        is_same_server = (port.program, port.unit) == (page.port.program, page.port.unit)
        if is_same_server and port.name == f"tcp/{number}" and pages.scheme_of(port, look) == parts.scheme:
            host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
            address = page.address if port.name == page.port.name else ""
            front = pages.page_at(port, parts.scheme, host, address)
            path = parts.path.removeprefix("/") + (f"?{parts.query}" if parts.query else "")
            return replace(front, url=front.url + quote(path, safe="/%?&=:@+,;~")[:1500])
    return None


def _with_replies(look: Sample, chosen: Sequence[Page], replies: Sequence[Checked]) -> Sample:
    # A virtual machine without curl gives no row.
    answered = {page.url: reply for page, reply in zip(chosen, replies, strict=True) if reply.page}
    return replace(
        look,
        pages={url: _state(reply) for url, reply in answered.items()},
        texts={url: reply.text for url, reply in answered.items()},
        setup_pages=[url for url, reply in answered.items() if reply.is_setup],
    )


def _state(reply: Checked) -> str:
    item = profile.parse_item(reply.page)
    return item.state if item else NO_ANSWER


def _fetch(context: JobContext, chosen: Sequence[Page], *, listens_first: bool = False) -> list[Checked]:
    """Return the reply to each page; only a refusal shows that a port on all IPv6 addresses has none of IPv4."""
    replies = _request(context, chosen, listens_first)
    refused = {}
    for index, page in enumerate(chosen):
        if replies[index].failure == Failure.REFUSED and "::" in page.port.state.split(","):
            refused[index] = replace(page, address="::1")
    for index, reply in zip(refused, _request(context, list(refused.values()), listens_first), strict=True):
        replies[index] = reply
    return replies


def _request(context: JobContext, chosen: Sequence[Page], listens_first: bool) -> list[Checked]:
    if context.job.vmid is not None and context.job.guest == "qemu":
        return _request_with_curl(context, chosen)
    checks = [
        NetworkCheck(url=page.url, address=page.address, seconds=pages.SECONDS, listens_first=listens_first)
        for page in chosen
    ]
    return target_network.check(context, checks)


def _request_with_curl(context: JobContext, chosen: Sequence[Page]) -> list[Checked]:
    """Fetch pages with the curl of a virtual machine, since nothing else enters its network."""
    probes = [Probe(kind="http", url=page.url, timeout_seconds=pages.SECONDS) for page in chosen]
    queries = []
    for page, query in zip(chosen, map(probe_checks.build_query, probes), strict=True):
        address = f"[{page.address}]" if ":" in page.address else page.address
        more = ["--connect-to", f"::{address}:", "--user-agent", USER_AGENT]
        queries.append(replace(query, argv=[query.argv[0], *more, *query.argv[1:]]))
    found = []
    for probe, answer in zip(probes, target_query.run_queries(context.target, queries), strict=True):
        row = probe_checks.page_row(probe, answer.code, answer.output, with_flaw=True)
        head, _, body = answer.output.partition("\r\n\r\n")
        location = re.match(r"(?is)HTTP/\S+ 3.*?\nlocation: *(\S+)", head)
        reply = Checked(
            problem="",
            page=row,
            text=excerpt(body),
            location=location[1] if location else "",
            is_setup=re.match(r"HTTP/\S+ 200", head) is not None and setup_page.is_content(body),
            failure=_CURL_FAILURES.get(answer.code or 0, ""),
        )
        found.append(reply)
    return found
