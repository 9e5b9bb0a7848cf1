"""A difference from the last good state is a cause where it fits, and what was so all along weighs against others."""

from nanny_ops.diagnosis import profile_history
from nanny_ops.protocol.text import clock
from tests.diagnosis_faults.replay import CONTAINER, Replay, replay
from tests.unit.diagnosis.sources.test_question_focus import BACKEND, SITE
from tests.unit.diagnosis.test_profile import PHP, profile_of
from tests.unit.diagnosis.test_profile_history import DAY, START, history_of

REDIS = "service redis running redis-server redis; port tcp/6379 127.0.0.1 redis-server redis"
BROKER = "service broker running; port tcp/1883 {} broker broker"
PUBLIC, LOCAL = BROKER.format("0.0.0.0"), BROKER.format("127.0.0.1")


def kept(*days: str) -> dict[str, str]:
    """Return the outputs for a profile on each day; the last one is that of the investigation."""
    now = clock.stamp(START + (len(days) - 1) * DAY)
    return {
        "^profile kept": f"now {now}\n{profile_history.to_text(history_of(*days[:-1]))}",
        "^profile now": "\n".join(profile_of(days[-1]).rows()),
    }


def ask(question: str, *days: str, logged: str = "") -> Replay:
    log = {"^find /var/log": "/var/log/shop.log", "^tail -c": logged} if logged else {}
    return replay(CONTAINER, kept(*days) | log, question=question)


def leads(played: Replay) -> list[str]:
    return [lead.rule for lead in played.diagnosis.leads if "last good state" in lead.title]


def test_without_a_profile_nothing_runs_in_the_target_and_the_answer_says_so() -> None:
    played = replay(CONTAINER, {"^profile kept": ""})
    assert [c.command for step in played.steps for c in step.commands if "profile" in c.command] == ["profile kept"]
    assert "last good state: no profile of the target is kept yet" in str(played.diagnosis.unchecked)


def test_a_released_agent_and_another_guest_cost_only_this_evidence() -> None:
    refusal = {"status": "refused", "error": "'profile' is not in the catalogue of read-only commands."}
    for outputs in ({"^profile": refusal}, kept(REDIS, "") | {"^profile now": "end b"}):
        played = replay("service-stopped" if "^profile" in outputs else CONTAINER, outputs)
        assert played.causes == ["service-stopped"] * ("^profile" in outputs)
        assert "last good state" in str(played.diagnosis.unchecked)


def test_a_service_that_was_removed_is_a_lead_until_the_question_or_a_client_misses_it() -> None:
    unrelated = ask("The shop shows an error", REDIS, "", "")
    assert (unrelated.causes, leads(unrelated)) == ([], ["service-gone"])
    (entry,) = (entry for entry in unrelated.diagnosis.timeline if entry.kind == "state")
    assert (entry.at, entry.related) == (clock.stamp(START + DAY), False)
    assert ask("Redis does not answer", REDIS, "", "").causes == ["service-gone"]
    assert ask("Redis does not answer", REDIS, *[""] * 9).causes == []
    assert ask("The shop shows an error", REDIS, "", logged="RedisException: Connection refused").causes == [
        "service-gone"
    ]
    remote = "cannot connect to 198.51.100.7:6379: refused"
    assert "service-gone" not in ask("The shop shows an error", REDIS, "", logged=remote).causes


def test_a_port_that_went_to_loopback_explains_an_outage_and_not_slowness() -> None:
    assert ask("The sensors stopped reporting", PUBLIC, LOCAL, LOCAL).causes == ["listener-now-loopback"]
    assert ask("The broker is slow", PUBLIC, LOCAL, LOCAL).causes == []
    for days in ((LOCAL, LOCAL), (PUBLIC, LOCAL) * 3):
        played = ask("The sensors stopped reporting", *days)
        assert (played.causes, leads(played)) == ([], [])
    assert "last good state: nothing is lost" in str(ask("Why?", LOCAL, LOCAL).diagnosis.healthy)


def test_another_version_is_no_finding_until_a_client_asks_for_the_old_socket() -> None:
    days = PHP.format("7.4"), PHP.format("8.2")
    quiet = ask("The shop shows an error", *days)
    assert (quiet.causes, leads(quiet)) == ([], [])
    assert "php7.4-fpm.service was replaced by php8.2-fpm.service" in quiet.diagnosis.resolution_plan
    line = "connect() to unix:/run/php/php7.4-fpm.sock failed (2: No such file or directory)"
    played = ask("The shop shows an error", *days, logged=line)
    assert played.causes[0] == "listener-gone"
    assert "/run/php/php8.2-fpm.sock" in played.diagnosis.causes[0].title


def test_a_service_that_has_failed_all_along_is_a_cause_only_if_it_is_named() -> None:
    (row, *_) = replay("service-failed").rows("service")
    failed, running = (f"service {row['unit']} {state}" for state in ("failed", "running"))
    since = replay("service-failed", kept(running, failed, failed), question="Nothing works")
    assert since.causes == ["service-failed"]
    assert [entry.related for entry in since.diagnosis.timeline if entry.kind == "state"] == [True]
    assert "It last ran in the profile of 2 d ago" in since.diagnosis.causes[0].evidence
    assert replay("service-failed", kept(failed, failed), question="Nothing works").causes == []
    named = replay("service-failed", kept(failed, failed), question=f"{row['unit']} is down")
    assert "in every profile of the last 1 d" in str(named.diagnosis.causes[0].evidence)


def test_a_port_that_was_on_loopback_all_along_weighs_against_that_rule() -> None:
    port = 8080
    local = f"port tcp/{port} 127.0.0.1"
    assert replay("loopback-only", question=f"Port {port} is down").causes == ["loopback-only"]
    assert replay("loopback-only", kept(local, local), question=f"Port {port} is down").causes == []
    (cause,) = replay(
        "loopback-only", kept(local, local), question=f"Port {port} is closed from outside"
    ).diagnosis.causes
    assert cause.confidence == "Low"
    assert "in every profile" in cause.evidence[-1]


def test_a_library_may_name_the_missing_server_only_by_its_product() -> None:
    database = "service mariadb running mariadbd mariadb; socket /run/mysqld/mysqld.sock listening mariadbd mariadb"
    line = "PHP Fatal error: Uncaught mysqli_sql_exception: No such file or directory"
    cause = ask("The forum only shows an error", database, "", logged=line).diagnosis.causes[0]
    assert cause.rule == "service-gone"
    assert cause.confidence == "High"
    assert line in str(cause.evidence)


def test_the_job_that_a_lost_service_waits_for_is_the_cause_and_no_start_is_proposed() -> None:
    waiting = {"show --all": "Id=broker.service\nActiveState=inactive\nSubState=dead\nUnitFileState=enabled\nJob=7"}
    days = kept("service broker running", "")
    assert replay(CONTAINER, days | waiting, question="broker is dead").causes == ["service-waits"]


def test_a_port_that_moved_is_no_cause_if_the_proxy_has_moved_with_it() -> None:
    days = kept(*(f"service shop running; port tcp/{port} 127.0.0.1 shop shop" for port in (8010, 8000)))
    assert "listener-gone" in replay(CONTAINER, days, question="shop is broken").causes
    assert "listener-gone" not in replay(CONTAINER, SITE | BACKEND | days, question="shop is broken").causes
