"""A rollback to the time before a downgrade."""

from datetime import timedelta

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders import order_service
from nanny_ops.protocol.order import OrderResult
from nanny_ops.protocol.rollback import RollbackRequest
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.downgrades.site import WEB1, Node

NGINX = ("nginx", "2")


@pytest.mark.parametrize(("snapshot", "is_back"), [(-2, True), (-1, False)], ids=["of the downgrade", "of the patch"])
@pytest.mark.parametrize("fields", [{"packages": ["nginx"]}, {"search": True}], ids=["downgrade", "search"])
def test_the_failure_is_back_only_with_the_faulty_version(
    node: Node, fields: dict[str, object], snapshot: int, *, is_back: bool
) -> None:
    node.http.app.state.control.clock = lambda: node.now
    node.monday("nginx")
    node.now += timedelta(minutes=10)
    node.downgrade(**fields)
    name = node.http.get("/api/snapshots").json()["items"][snapshot]["name"]
    request = RollbackRequest(**WEB1, snapshot=name)
    node.write(lambda tx: order_service.place(tx, PERSON, "rollback", request, "", node.now))
    (record,) = node.advance()
    node.begin(record)
    done = OrderResult(outcome="ok", claim="c")
    node.write(lambda tx: order_service.end(tx, HostAgent("a1", TEAM, "pve1"), record["id"], done, node.now))
    own = node.write(lambda tx: failure_history.at(tx, TargetId("c1", "lxc:100")))
    assert (own.regression is not None, NGINX in own.held) == (is_back, True)
    assert any(NGINX in one.held for one in own.regressions), "other guests must still skip it"
