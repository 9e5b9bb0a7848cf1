"""Only the privileges that an agent's last report has missed count."""

from datetime import datetime, timedelta

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import agent_problem_store, fact_store
from nanny_ops.control.fleet.store.fact_store import Fact
from tests.unit.control import cluster_site


def test_a_fact_of_an_earlier_report_is_left_out(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)

    def put(section: str, state: str, privilege: str, at: datetime) -> None:
        fact = Fact("a1", section, "", cluster_site.TEAM, "c1", state, "api", privilege, "", at, at)
        database.write_now(lambda tx: fact_store.put(tx, [fact]))

    put("guest.agent", "forbidden", "VM.Monitor", now - timedelta(hours=1))
    put("node.updates", "forbidden", "Sys.Modify", now)
    put("resources", "ok", "", now)
    assert database.read_now(lambda tx: agent_problem_store.missing_privileges(tx, ["a1", "a2"])) == {
        "a1": {"Sys.Modify"}
    }
    assert database.read_now(lambda tx: agent_problem_store.policies(tx, ["a1"])) == {}
