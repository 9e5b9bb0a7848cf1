"""Which listeners a question is about."""

from tests.diagnosis_faults.replay import MACHINE, replay


def test_loopback_is_no_cause_of_slowness() -> None:
    assert replay("loopback-only", question="The api on port 8080 is slow").causes == []


def test_a_database_on_loopback_counts_only_for_other_machines() -> None:
    assert replay(MACHINE, question="The shop is unreachable").causes == []
    named = replay(MACHINE, question="PostgreSQL is unreachable").diagnosis
    assert named.causes == []
    assert "loopback-only" in [lead.rule for lead in named.leads]
    assert replay(MACHINE, question="PostgreSQL is unreachable from the other guest").causes == ["loopback-only"]
