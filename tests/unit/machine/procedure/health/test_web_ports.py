"""Which ports and sites the evidence of a look allows to be asked, and what a success then rests on."""

from dataclasses import replace

import pytest

from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.asking import coverage, questions
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.web import pages, web_ports
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.patch_report import PatchReport, Watch
from tests.unit.machine.procedure.health.test_serving import OLD, server, watch

CODE, DEVICE = "has\t7\thttp", "has\t7\tdevice"


def guest(*ports: int, program: str = "node", rows: tuple[str, ...] = (), services: tuple[str, ...] = ()) -> Sample:
    """Return a look at a guest whose process 7 of ``app.service`` has some ports."""
    served = [f"service {name}.service running - -" for name in ("app", "cron", "ssh", *services)]
    served += [f"port tcp/{port} 0.0.0.0 {program} app.service" for port in ports if port not in web_ports.KERNEL_PORTS]
    listeners = [f"listener\t{port}\t{port}\t00000000\t7\t{program}\tapp.service" for port in ports]
    return Sample(profile_rows=[*served, "end a"], rows=[*listeners, *rows])


@pytest.mark.parametrize(
    ("ports", "rows", "allowed"),
    [
        ((7654,), (), []),
        ((7654,), (CODE,), [7654]),
        ((51_821,), (CODE,), [51_821]),
        ((7654,), ("upstream\t7654",), [7654]),
        ((9100,), (CODE,), []),
        ((5000,), (CODE, DEVICE), []),
        ((5000, 5001), (CODE, DEVICE, "says\t7\t5000\thttp"), [5000]),
        ((7654, 2003), (CODE,), [7654]),
        ((3000, 7654), (CODE,), [3000]),
        ((7653, 7654), (CODE, "says\t7\t7653\thint"), [7653]),
        ((3000, 3001), (CODE, "says\t7\t3001\tother"), [3000]),
    ],
)
def test_a_port_gets_a_request_only_with_evidence(ports, rows, allowed: list[int]) -> None:
    look = guest(*ports, rows=rows)
    assert [int(port.name[4:]) for port in web_ports.tcp_ports(look) if web_ports.is_likely(port, look)] == allowed


@pytest.mark.parametrize(("program", "rows"), [("python3", (DEVICE,)), ("ser2net", ()), ("redis-server", ())])
def test_a_bridge_or_redis_on_a_port_of_http_is_not_asked(program: str, rows) -> None:
    assert pages.choose(guest(8080, program=program, rows=rows)) == []


def test_a_site_is_asked_on_its_own_ports_and_an_alias_last() -> None:
    sites = ("site\ta.test\t7\t 80 443\t", "site\twww.a.test\t7\t 443\talias", "site\tb.test\t7\t 80\t")
    look = guest(80, 443, program="nginx", rows=(*sites, "site\tother.test\t8\t\t"))
    urls = [page.url for page in pages.choose(look) if page.site]
    assert urls == ["https://a.test/", "http://b.test/", "http://a.test/", "https://www.a.test/"]


def test_a_proxy_counts_as_asked_only_if_one_of_its_sites_has_answered() -> None:
    look = guest(80, 443, program="caddy", rows=("site\ta.test\t7\t\t",))
    states = {"http://127.0.0.1/": "308,", "http://a.test/": "308,", "https://a.test/": "none"}
    assert coverage.of(replace(look, pages=states)).asked == []
    assert coverage.of(replace(look, pages=states)).unasked_applications == ["app.service"]
    assert coverage.of(replace(look, pages=states | {"https://a.test/": "200,"})).asked == ["app.service (HTTP)"]


def test_only_the_application_of_a_guest_is_named_as_unasked() -> None:
    look = guest(3000, rows=("own\tapp.service", "own\tworker.service"), services=("worker", "rsyslog", "mdmonitor"))
    assert coverage.of(look).unasked_applications == ["app.service", "worker.service"]
    asked = replace(look, schemes={"tcp/3000": "http"}, pages={"http://127.0.0.1:3000/": "200,"})
    assert coverage.of(asked).unasked_applications == []


def test_the_report_names_an_unasked_application_and_no_system_daemon() -> None:
    covered = coverage.of(guest(3000))
    report = PatchReport(watch=Watch(result="healthy", **covered._asdict()))
    assert patch_facts.of(report, changed=True, rebooted=False)["only_running"] == ["app.service"]


def test_a_setup_page_is_not_compared_with_the_look_of_an_earlier_release() -> None:
    before = replace(guest(80), pages={"http://127.0.0.1/": "200,"})
    now = replace(before, setup_pages=["http://127.0.0.1/"])
    assert difference.find(Course(before), now, ()) == []
    assert [one.weight for one in difference.find(Course(replace(before, setup_pages=[])), now, ())] == ["firm"]


@pytest.mark.parametrize(("ports", "weights"), [((45_001,), []), ((), ["lost"])])
def test_a_high_port_may_be_drawn_anew_but_not_be_closed(ports, weights: list[str]) -> None:
    before = replace(guest(45_000), schemes={"tcp/45000": "http"}, pages={"http://127.0.0.1:45000/": "200,"})
    now = guest(*ports, rows=("listener\t22\t22\t00000000\t3\tsshd\tssh.service",))
    assert [one.weight for one in difference.find(Course(before), now, ())] == weights


@pytest.mark.parametrize(
    ("address", "after", "result"),
    [("00000000", {}, "degraded"), ("00000000", OLD, "healthy"), ("0100007F", {}, "healthy")],
)
def test_a_high_port_may_close_without_a_restart_or_on_loopback(address: str, after, result: str) -> None:
    before = server(rows=[f"listener\t45000\t45000\t{address}\t1\tapp\tapp.service"], **OLD)
    before = replace(before, schemes={"tcp/45000": "http"}, pages={"http://127.0.0.1:45000/": "200,"})
    rows = ["listener\t7000\t7000\t00000000\t1\tapp\tapp.service"]
    assert watch(before, lambda at: server(at, rows=rows, **after))[0] == result


@pytest.mark.parametrize(("seconds", "result"), [(200, "healthy"), (900, "broken")])
def test_a_restarted_application_may_be_silent_on_its_open_port_for_minutes(seconds: int, result: str) -> None:
    def answering(look: Sample, state: str) -> Sample:
        return replace(look, schemes={"tcp/7000": "http"}, pages={"http://127.0.0.1:7000/": state})

    before = answering(server(**OLD), "200,")
    assert watch(before, lambda at: answering(server(at), "200," if at > seconds else "none"))[0] == result


def test_a_site_that_an_earlier_release_asked_on_the_wrong_port_is_not_missed() -> None:
    front = {"http://127.0.0.1/": "200,"}
    before = replace(guest(80, program="nginx"), rows=["site\ta.test"], pages=front | {"http://a.test/": "200,"})
    now = replace(guest(80, program="nginx", rows=("site\ta.test\t7\t 443\t",)), schemes={}, pages=front)
    assert difference.find(Course(before), now, ()) == []


def dns_queries(program: str, *rows: str) -> dict[str, str]:
    look = Sample(profile_rows=[f"port udp/53 127.0.0.1 {program} dns.service", "end a"], rows=list(rows))
    (question,) = questions.choose(look)
    return {step.name: step.send for step in question.exchange(look).steps}


def test_powerdns_recursor_is_asked_with_recursion_and_unbound_without() -> None:
    assert dns_queries("pdns_recursor")["resolves localhost"][2] == "\1"
    assert dns_queries("unbound")["resolves localhost"][2] == "\0"


def test_bind_is_not_expected_to_resolve_localhost() -> None:
    assert list(dns_queries("named", "no_localhost\tnamed")) == ["answers", "accepts queries"]
    assert list(dns_queries("named", "secondary\tnamed\ta.test")) == ["answers", "has a copy of the zone a.test"]


def test_dnsmasq_without_its_hosts_is_asked_nothing_that_it_would_pass_on() -> None:
    (query,) = dns_queries("dnsmasq", "no_localhost\tdnsmasq").values()
    assert query.endswith("\7version\4bind\0\0\x10\0\3")


@pytest.mark.parametrize(("was", "weights"), [("accepted", ["lost"]), ("blocked", [])])
def test_a_broker_that_has_come_to_block_its_publishers_is_degraded(was: str, weights: list[str]) -> None:
    before = guest(rows=(f"publishers\tapp.service\t{was}",))
    now = guest(rows=("publishers\tapp.service\tblocked",))
    assert [one.weight for one in difference.find(Course(before), now, ())] == weights
