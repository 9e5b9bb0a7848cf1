"""Name servers."""

from tests.diagnosis_faults.replay import replay


def test_one_lost_query_is_no_dead_server() -> None:
    assert replay("dns-first-server-dead", {"^dns 127.0.0.2": ["timed out", "status: NOERROR"]}).causes == []


def test_without_a_tool_dns_is_unchecked() -> None:
    played = replay("dns-down", {"^dns": {"exit_code": 127}})
    assert played.causes == []
    assert "DNS: dns is not installed" in played.diagnosis.unchecked


def test_the_firewall_rule_that_drops_the_queries_is_named() -> None:
    rule = "-A OUTPUT -p udp -m udp --dport 53 -j DROP"
    assert rule in str(replay("dns-down", {"^iptables": rule}).diagnosis.causes[0].evidence)


def test_one_slow_answer_is_no_slow_server() -> None:
    assert replay("dns-server-slow", {"AAAA": "status: NOERROR\nQuery time: 3 msec"}).causes == []


def test_a_logged_failure_makes_a_missing_name_server_a_cause_for_any_question() -> None:
    outputs = {"^find /var/log": "/var/log/syslog", "^tail -c": "feeds: Temporary failure in name resolution"}
    assert [replay("dns-unusable", given, question="Help").causes for given in ({}, outputs)] == [[], ["dns-unusable"]]


def test_a_server_for_its_own_names_only_is_not_called_unusable() -> None:
    for status in ("status: REFUSED", "status: SERVFAIL", "timed out"):
        outputs = {
            "^cat /etc/resolv.conf": "search corp.example\nnameserver 127.0.0.2\n",
            "^dns .*corp.example": "status: NOERROR",
            "^dns": status,
        }
        played = replay("dns-down", outputs, question="It is slow")
        assert (played.causes, [lead.rule for lead in played.diagnosis.leads]) == ([], ["dns-own-names-only"]), status
    assert replay("dns-down", outputs | {"^dns .*corp.example": "timed out"}).causes == ["dns-down"]
