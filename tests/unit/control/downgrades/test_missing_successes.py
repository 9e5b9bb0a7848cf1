"""After a downgrade, the advice names the number of requests that the node still needs for its verdict."""

from datetime import timedelta

import pytest

from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.site import Node, Record


@pytest.mark.parametrize(
    ("missing", "has_worked", "advice"),
    [
        (1, False, "the failed request or job once,"),
        (15, False, "the failed request 15 times,"),
        (7, True, "the failed request 7 more times,"),
        (1, True, "the failed request 1 more time,"),
    ],
)
def test_the_advice_counts_the_missing_successes(
    node: Node, monkeypatch: pytest.MonkeyPatch, missing: int, has_worked: bool, advice: str
) -> None:
    node.signal, node.has_clients = "request", False
    node.monday("nginx")
    node.downgrade("nginx")
    node.now += timedelta(minutes=1)
    usual = node._look

    def look(record: Record) -> Record:
        found = usual(record)
        worked_at = stamp(node.now) if has_worked else ""
        found["regression_check"]["regressions"][0] |= {"missing_successes": missing, "worked_at": worked_at}
        return found

    monkeypatch.setattr(node, "_look", look)
    node.check()
    story = node.story()
    assert advice in story.next_step
    assert ("not repeated since" in str(story)) is (missing == 1 and not has_worked)
