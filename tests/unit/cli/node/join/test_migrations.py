"""What a join takes away from the users and roles of earlier releases."""

import pytest

from nanny_ops.cli.node.join import migrations
from nanny_ops.cli.node.join.access import Present
from nanny_ops.protocol.pve.pve_access import LEGACY_USER, MONITOR, ONLY_AUDITS, READER, WORKER, token_name

pytestmark = pytest.mark.safeguard
ROLES = {"Audit": {"VM.Audit"}, "More": {"VM.Audit", MONITOR}}


@pytest.mark.parametrize(
    ("unmarked", "changes"),
    [
        ([], [("acl", "delete", "/a"), ("acl", "delete", "/b")]),
        (["pve1", "gone"], [("acl", "delete", "/a"), ("acl", "delete", "/b")]),
        (["pve3"], []),
        (["pve1", "pve3"], [("user", "token", "modify")]),
    ],
)
def test_the_reader_loses_only_its_surplus_and_only_if_no_other_node_needs_it(unmarked: list, changes: list) -> None:
    tokens = {token_name(node): {"comment": ONLY_AUDITS} for node in ("pve1", "pve2", "pve3")}
    tokens |= {token_name(node): {} for node in unmarked}
    grants = {("/", READER, "Audit"), ("/a", READER, "More"), ("/b", READER, "More"), ("/c", WORKER, "More")}
    steps = migrations.plan_revocation(Present(ROLES, {READER: {"tokens": tokens}}, grants), "pve1", ["pve2", "pve3"])
    assert [one.make.args[1:4] for one in steps] == changes


@pytest.mark.parametrize(("held", "deleted"), [([], []), ([READER], [READER]), ([READER, WORKER], [READER, WORKER])])
def test_a_former_user_is_deleted_only_if_the_node_gets_a_token_of_its_successor(held: list, deleted: list) -> None:
    present = Present({}, {user: {} for user in LEGACY_USER.values()}, set())
    steps = migrations.plan_retirement(present, "pve1", dict.fromkeys(held, ""))
    assert {one.make.args[-1] for one in steps} == {LEGACY_USER[user] for user in deleted}
