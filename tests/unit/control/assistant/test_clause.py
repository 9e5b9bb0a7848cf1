from nanny_ops.control.assistant.clause import Reader
from tests.unit.control.assistant.site import Site


def test_a_list_of_names_stays_one_clause(known: Site) -> None:
    first, second = known.view(lambda view: Reader(view).clauses("Show WEB1, ct102 and 103, then check quorum."))
    assert (first.arguments["targets"], second.intent.tools) == (["web1", "web2", "db1"], ["quorum_check"])


def test_an_amount_is_not_a_vmid(known: Site) -> None:
    [clause] = known.view(lambda view: Reader(view).clauses("snapshots older than 101 days"))
    assert clause.arguments["days"] == 101
    assert "targets" not in clause.arguments


def test_a_range_has_the_guests_between_its_ends(known: Site) -> None:
    [clause] = known.view(lambda view: Reader(view).clauses("which of 101 to 103 have updates"))
    assert clause.arguments["targets"] == ["web1", "web2", "db1"]
