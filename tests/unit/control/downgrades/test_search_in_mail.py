"""The command in the e-mail about a failure without a known cause."""

import re

import pytest

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import message
from nanny_ops.diagnosis import failure_cause
from tests.unit.control.downgrades.site import Node


def test_the_only_command_in_the_mail_is_the_search(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failure_cause, "direct", lambda _: None)
    node.monday("nginx")
    events = node.write(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(DEFAULT)))
    (event,) = [one for one in events if one.kind.endswith(".found")]
    mail = node.write(lambda tx: message.of_event(tx, event, event.payload["record"], ""))
    assert mail.type == "failure.found"
    assert re.findall("'(nanny-ops .*?)'", mail.body) == ["nanny-ops patch downgrade web1 --search"]
