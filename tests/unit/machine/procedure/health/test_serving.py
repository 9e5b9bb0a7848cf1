"""The watch in virtual time, of services that run: their answers, the admin's checks, other signs, and drawn ports."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from nanny_ops.machine.procedure.health import certificate
from nanny_ops.machine.procedure.health.answer import Answer, Outcome
from nanny_ops.machine.procedure.health.asking import coverage, questions
from nanny_ops.machine.procedure.health.certificate import Certificate
from nanny_ops.machine.procedure.health.drawn_ports import DrawnPorts
from nanny_ops.machine.procedure.health.judgement import STEADY, Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from tests.unit.machine.procedure.health.test_judgement import PATCH, look

OLD = {"pid": 1, "since": -86_400}
GOOD, DAY = Outcome(is_firm=True), 86_400


def server(at=0.0, *, port=7000, program="app", rows=(), steps=None, **more) -> Sample:
    """Return a look at a service with one port; ``steps`` are those of its answer."""
    seen = look(at, host="", rows=["signs", *rows], **more)
    served = [seen.profile_rows[0], f"port tcp/{port} 0.0.0.0 {program} app.service", "end a"]
    answers = {} if steps is None else {"SMTP on port 25": Answer(protocol="SMTP", unit="app.service", steps=steps)}
    return replace(seen, profile_rows=served, answers=answers)


def watch(before: Sample, guest: Callable[[float], Sample]) -> tuple[str, float]:
    judgement, at = Judgement(Course(before), 0), 0.0
    while not judgement.result:
        judgement.see(guest(at), at)
        at += 0 if judgement.result else judgement.pause
    return judgement.result, at


@pytest.mark.parametrize(
    ("before", "after", "result"),
    [
        ({"greets": GOOD}, {"greets": GOOD}, "healthy"),
        ({"greets": GOOD}, {"greets": Outcome("it gives no answer in time")}, "broken"),
        ({"greets": GOOD, "relays": Outcome()}, {"greets": GOOD, "relays": Outcome("it refuses", "451")}, "degraded"),
        ({"greets": GOOD, "offers AUTH": Outcome()}, {"greets": GOOD}, "degraded"),
        ({"greets": GOOD, "relays": Outcome("it refuses")}, {"greets": GOOD, "relays": Outcome("no")}, "healthy"),
        ({"greets": Outcome("it refuses")}, {"greets": Outcome("it gives no answer in time")}, "healthy"),
        ({"greets": GOOD}, {}, "unknown"),
    ],
)
def test_only_an_answer_that_has_become_worse_counts(before, after, result: str) -> None:
    assert watch(server(steps=before, **OLD), lambda at: server(at, steps=after))[0] == result


@pytest.mark.parametrize(
    ("path", "result"), [("/run/dovecot/replicator", "healthy"), ("/var/spool/postfix/private/auth", "degraded")]
)
def test_a_closed_socket_counts_unless_the_new_version_has_none(path: str, result: str) -> None:
    before = server(**OLD)
    rows = [*before.profile_rows[:-1], f"socket {path} - dovecot app.service", "end a"]
    assert watch(replace(before, profile_rows=rows), server)[0] == result


def test_a_server_may_refuse_for_a_minute_after_its_restart() -> None:
    def guest(at: float) -> Sample:
        return server(at, steps={"greets": GOOD if at > 60 else Outcome("it refuses", "-LOADING")})

    assert watch(server(steps={"greets": GOOD}, **OLD), guest)[0] == "healthy"


@pytest.mark.parametrize(
    ("before", "after", "result"),
    [
        (0, 0, "healthy"),
        (0, 1, "degraded"),
        (0, 2, "broken"),
        (1, 2, "broken"),
        (2, 2, "healthy"),
        (3, 0, "healthy"),
        (0, 3, "unknown"),
        (0, 127, "unknown"),
        (3, 3, "unknown"),
        (3, 2, "unknown"),
        (0, None, "unknown"),
    ],
)
def test_the_exit_codes_of_the_admins_checks_are_those_of_monitoring_plugins(before, after, result: str) -> None:
    rows = [] if after is None else [f"plugin\tshop\t{after}\tsaid"]
    first = server(rows=[f"plugin\tshop\t{before}\t"], **OLD)
    assert watch(first, lambda at: server(at, rows=rows))[0] == result


def traffic(waiting: int, clients: int, port: int = 7000) -> str:
    return f"traffic\ttcp/{port}\t{waiting}\t{clients}"


def erring(at: float) -> str:
    return f"erring\t/var/log/app/error.log\t{1000 + int(at)}\t{2000 + int(at)}"


SIGNS = {
    "its process is stopped": ([], lambda at: ["stopped\t2\tapp.service"], "broken"),
    "a worker is stopped": ([], lambda at: ["stopped\t9\tapp.service"], "degraded"),
    "a worker was stopped before": (["stopped\t9\tapp.service"], lambda at: ["stopped\t9\tapp.service"], "healthy"),
    "nobody accepts": ([traffic(0, 0)], lambda at: [traffic(1, 0)], "degraded"),
    "it accepts late": ([traffic(0, 0)], lambda at: [traffic(int(at < 60), 0)], "healthy"),
    "nobody accepted before": ([traffic(3, 0)], lambda at: [traffic(1, 0)], "healthy"),
    "its clients stay away": ([traffic(0, 3)], lambda at: [traffic(0, 0)], "degraded"),
    "a client comes back for a while": ([traffic(0, 3)], lambda at: [traffic(0, int(200 < at < 230))], "healthy"),
    "two visitors have gone": ([traffic(0, 2)], lambda at: [traffic(0, 0)], "healthy"),
    "its file keeps getting errors": ([], lambda at: [erring(at)], "degraded"),
    "its file got errors at the restart": ([], lambda at: [erring(0)], "healthy"),
    "its file had errors before": ([erring(-500)], lambda at: [erring(at)], "healthy"),
}


@pytest.mark.parametrize("case", SIGNS)
def test_signs_without_a_protocol_count_if_they_are_new_and_last(case: str) -> None:
    before, later, result = SIGNS[case]
    assert watch(server(rows=before, **OLD), lambda at: server(at, rows=later(at)))[0] == result


def test_the_state_before_a_patch_of_an_earlier_release_has_no_signs_to_compare() -> None:
    before = server(**OLD)
    before = replace(before, rows=[row for row in before.rows if row != "signs"])
    assert watch(before, lambda at: server(at, rows=[erring(at), "stopped\t9\tapp.service"]))[0] == "healthy"


@pytest.mark.parametrize(
    ("port", "program", "ended"), [(1883, "mosquitto", ("degraded", 300)), (5432, "postgres", ("healthy", STEADY))]
)
def test_only_clients_that_come_back_by_themselves_are_waited_for(port: int, program: str, ended) -> None:
    before = server(port=port, program=program, rows=[traffic(0, 1, port)], **OLD)
    result, at = watch(before, lambda at: server(at, port=port, program=program, rows=[traffic(0, 0, port)]))
    assert result == ended[0]
    assert ended[1] <= at < ended[1] + 15


@pytest.mark.parametrize(
    ("ports", "may_restart", "result"),
    [
        ((20_111, 23_456, 27_890), True, "healthy"),
        ((20_111, 41_000, 7_123), True, "healthy"),
        ((20_111, 23_456, 23_456), True, "broken"),
        ((20_111, 23_456), False, "degraded"),
        ((8080, 8081), False, "broken"),
    ],
)
def test_a_port_that_moves_again_at_the_next_start_is_drawn_and_no_loss(ports, may_restart: bool, result: str) -> None:
    def guest(at: float, start: int) -> Sample:
        seen = server(at, port=ports[start], rows=[traffic(0, 0, ports[start])], pid=1 + start)
        return replace(seen, profile_rows=[row for row in seen.profile_rows if "tcp/41000" not in row])

    judgement, at, start = Judgement(Course(guest(0, 0)), 0), 0.0, 1
    while not judgement.result:
        judgement.see(guest(at, start), at)
        if may_restart and (names := judgement.to_restart()):
            judgement.course.ports.restarted.update(names)
            start += 1
        at += judgement.pause
    assert judgement.result == result


def test_a_later_watch_remembers_that_a_service_draws_its_port() -> None:
    now = server(port=23_456)
    judgement = Judgement(Course(server(port=20_111, **OLD), now, ports=DrawnPorts({"app.service"})), 0)
    judgement.see(now, 0)
    assert [one.weight for one in judgement.findings] == ["note"]


@pytest.mark.parametrize(
    ("new", "site", "words"),
    [
        (Certificate(["shop.test"], PATCH + 90 * DAY), "shop.test", ""),
        (Certificate(["*.test"], PATCH + DAY), "shop.test", ""),
        (Certificate(["shop.test", "random.default"], PATCH + DAY), "", ""),
        (Certificate(["shop.test"], PATCH - DAY), "", "now has a certificate that expired on 2027-01-14"),
        (Certificate(["shop.test"], PATCH + DAY), "wiki.test", "had a certificate for wiki.test, and now has one for"),
        (Certificate(["host"], PATCH + DAY), "", "had a certificate for shop.test, and now has one for host"),
    ],
)
def test_a_certificate_is_worse_if_it_has_expired_or_lost_its_names(new: Certificate, site: str, words: str) -> None:
    said = certificate.worsening(Certificate(["shop.test", "wiki.test"], PATCH + DAY), new, site, PATCH)
    assert said.startswith(words)
    assert bool(said) == bool(words)


def test_a_certificate_that_ends_during_the_patch_is_not_blamed_on_it() -> None:
    same = Certificate(["shop.test"], PATCH - 1)
    assert certificate.worsening(same, same, "shop.test", PATCH) == ""


def asked(*rows: str, more: tuple[str, ...] = ()) -> list[str]:
    seen = replace(look(rows=more), profile_rows=[*rows, "end a"])
    return [question.name for question in questions.choose(seen)]


def test_a_port_is_asked_only_if_its_program_and_its_number_are_known() -> None:
    ports = [
        "tcp/25 0.0.0.0 master postfix.service",
        "tcp/10025 127.0.0.1 master postfix.service",
        "tcp/6379 127.0.0.1 python3 app.service",
        "tcp/6380 0.0.0.0 redis-server redis.service",
        "tcp/16380 0.0.0.0 redis-server redis.service",
        "tcp/2222 0.0.0.0 sshd ssh.service",
        "tcp/8022 0.0.0.0 sshd -",
        "tcp/8023 127.0.0.1 sshd ssh.service",
        "tcp/8024 0.0.0.0 ssh autossh.service",
        "tcp/22 :: systemd -",
        "tcp/143 :: systemd -",
        "tcp/3306 198.51.100.2 mariadbd mariadb.service",
    ]
    found = asked(
        *(f"port {port}" for port in ports),
        more=("activated\ttcp/143\tdovecot.service", "activated\ttcp/22\tssh.service"),
    )
    assert found == ["SMTP on port 25", "Redis on port 6380", "SSH on port 2222", "SSH on port 22", "IMAP on port 143"]


def test_what_a_guard_would_count_is_asked_only_from_an_address_that_it_trusts() -> None:
    guard, ssh = "service fail2ban.service running - -", "port tcp/22 {} sshd ssh.service"
    assert asked(guard, ssh.format("0.0.0.0")) == ["SSH on port 22"]
    assert asked(ssh.format("198.51.100.2")) == ["SSH on port 22"]
    assert asked(guard, ssh.format("198.51.100.2")) == []
    assert asked(guard, ssh.format("0.0.0.0"), more=("guard\tdistrusts_itself",)) == []


def test_a_port_with_a_client_gets_no_connection() -> None:
    idle, busy = server(rows=[traffic(0, 0)]), server(rows=[traffic(0, 1)])
    assert [question.name for question in questions.knocks(idle, idle)] == ["TCP on port 7000"]
    assert questions.knocks(busy, idle) == []
    assert questions.knocks(idle, busy) == []
    relay = server(program="haproxy", rows=[traffic(0, 0)])
    assert questions.knocks(relay, relay) == []


def test_a_service_that_refused_before_counts_as_only_seen_running() -> None:
    serving = server(steps={"greets": GOOD}, rows=["plugin\tshop\t0\t"])
    assert coverage.of(serving) == (["app.service (SMTP)", "the check shop"], [], [])
    refusing = server(steps={"greets": Outcome("it refuses")})
    assert coverage.of(refusing) == ([], ["app.service"], ["app.service"])


def test_a_server_that_may_limit_its_sources_is_asked_at_the_targets_own_address_too() -> None:
    ports = ("port udp/53 0.0.0.0 unbound unbound.service", "port tcp/6379 127.0.0.1 redis-server redis.service")
    found = asked(*ports, more=("address\t198.51.100.2",))
    assert found == ["DNS on port 53", "Redis on port 6379", "DNS on port 53 for the network"]


def test_the_errors_that_a_web_server_logs_for_each_look_are_no_complaint() -> None:
    before = look(rows=["signs"], page="403,", **OLD)
    assert watch(before, lambda at: look(at, page="403,", rows=["signs", erring(at)]))[0] == "healthy"


@pytest.mark.parametrize("how", ["is_rolled_back", "is_clone"])
def test_a_check_that_never_ran_and_absent_clients_say_nothing_against_a_rollback_or_a_clone(how: str) -> None:
    unrunnable = "plugin\tshop\t3\tit is not executable"
    judgement = Judgement(Course(server(rows=[unrunnable, traffic(0, 5)], **OLD)), 0, **{how: True})
    judgement.see(server(100, rows=[unrunnable, traffic(0, 0)]), 100)
    assert judgement.result == "healthy"
    assert not any(change.lost for change in judgement.changes)


def test_a_port_of_the_kernel_that_another_service_draws_excuses_no_moved_port() -> None:
    course = Course(server(port=8080, rows=[traffic(0, 0, 40_000)], **OLD))
    course.add(server(port=8080, rows=[traffic(0, 0, 40_001)], **OLD), 0)
    course.add(server(port=8081, rows=[traffic(0, 0, 45_000)]), 1)
    assert course.ports.drawing == set()


def test_databases_that_are_too_many_to_list_are_not_compared() -> None:
    few = Answer(protocol="MySQL", unit="", steps={"answers a query": GOOD, "has the database shop": Outcome()})
    many = replace(few, steps={"answers a query": GOOD, "has many databases": Outcome()})
    assert many.worsening(few, 0) is None
    assert few.worsening(many, 0) is None
    assert (
        replace(few, steps={"answers a query": GOOD}).worsening(few, 0).predicate == "no longer has the database shop"
    )
