"""What refuses or narrows a single patch when it is placed, and when it gets its lease."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store import patch_status_store, storage_store
from nanny_ops.control.fleet.store.evidence_store import APPLIANCE
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.gate import kind as gate_kind
from nanny_ops.control.gate.kind import KIND
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status.scheduled_scan import SCAN_AUTHOR
from nanny_ops.errors import Conflict, NoScriptForTarget, ValidationFailed
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.support import careful
from tests.unit.control.gate.site import Site
from tests.unit.control.snapshots.test_backup_storage import storage

pytestmark = pytest.mark.safeguard


def set_policy(site: Site, **fields: Any) -> None:
    policy = PolicyReport(file="policy.toml", **fields)
    site.database.write_now(lambda tx: policies.ingest(tx, HostAgent("pve1", TEAM, "pve1"), policy, site.now))


def by_daily_check(site: Site, mode: str = "dry-run") -> PatchSpec:
    author, request = replace(PERSON, id=SCAN_AUTHOR), PatchRequest(**site.address("app"), mode=mode)
    order, _ = site.database.write_now(lambda tx: order_service.place(tx, author, "patch", request, "", site.now))
    return order.request_as(PatchSpec)


def leave_cluster(site: Site) -> None:
    site.database.write_now(lambda tx: agent_store.change(tx, "pve1", cluster_pk=None))
    site.report("app", scope="pve1", cluster_pk=None)


@pytest.mark.parametrize("policy", [{"operations": ["release-upgrade"]}, {"scripts": ["0" * 64]}])
def test_a_release_upgrade_needs_no_permission_for_patches_or_their_scripts(site: Site, policy: dict) -> None:
    set_policy(site, **policy)
    with pytest.raises(Conflict, match="local policy"):
        site.order("app")
    site.by_release_upgrade()
    site.run(1)
    assert site.begun() == ["app"]


def test_only_the_rehearsal_of_a_container_needs_the_permission_for_clones(site: Site) -> None:
    set_policy(site, rehearsals=False)
    site.order("app")
    site.order("pve1", rehearse=True)
    with pytest.raises(Conflict, match="rehearsals"):
        site.order("app", rehearse=True)


def test_an_appliance_gets_only_the_patch_of_a_named_script_or_of_its_dry_run(site: Site) -> None:
    check = site.order("app", mode="dry-run")
    site.run(30)
    site.report("app", body={"has_entrypoint": True})
    site.order("app", as_shown=check.id)
    site.order("app", script_id=check.script_id)
    with pytest.raises(NoScriptForTarget):
        site.order("app")


def test_only_the_daily_check_looks_again_at_a_guest_that_a_job_has_called_an_appliance(site: Site) -> None:
    status = PatchStatus("c", "lxc:100", TEAM, body={APPLIANCE: "truenas"})
    site.database.write_now(lambda tx: patch_status_store.put(tx, status))
    by_daily_check(site)
    with pytest.raises(NoScriptForTarget):
        site.order("app")


def test_only_the_daily_check_tries_the_health_check_of_a_readable_guest(site: Site) -> None:
    assert by_daily_check(site).tries_health_check
    assert not site.order("app", mode="dry-run").request_as(PatchSpec).tries_health_check


@pytest.mark.parametrize("ends", [True, False])
def test_a_hold_by_tag_refuses_its_package_on_those_guests_and_names_its_end(site: Site, ends: bool) -> None:
    end = stamp(site.now + timedelta(days=1)) if ends else ""
    site.report("app", tags="prod")
    site.call(
        hold_admin.add,
        ExceptionRequest(package="openssl", scope="group", tag="prod", reason="Not yet.", expires_at=end),
    )
    site.order("other", only=["openssl"])
    with pytest.raises(
        Conflict, match=f"is held until {site.now + timedelta(days=1):%Y-%m-%d %H:%M} UTC:" if ends else "is held:"
    ):
        site.order("app", only=["openssl"])


def test_a_backup_storage_is_chosen_only_on_request(site: Site) -> None:
    row = storage("nas", 10, site.now, scope="c", cluster_pk="c", node="pve1")
    site.database.write_now(lambda tx: storage_store.put(tx, [row], []))
    orders = [site.order("app", protect="require-backup", backup_storage=name) for name in ("@auto", "usb", "")]
    assert [order.request_as(PatchSpec).backup_storage for order in orders] == ["nas", "usb", ""]


@pytest.mark.parametrize(("arguments", "is_refused"), [("-a", False), ("-a -b", True)])
def test_an_agent_that_would_drop_an_argument_gets_no_patch(site: Site, arguments: str, is_refused: bool) -> None:
    site.database.write_now(lambda tx: agent_store.change(tx, "pve1", dialect=NANNYAGENT))
    with pytest.raises(ValidationFailed, match="script_args") if is_refused else nullcontext():
        site.order("pve1", script_args=arguments)


@pytest.mark.parametrize("is_standalone", [False, True])
def test_a_guest_is_refused_its_own_suspect_with_and_without_a_cluster(site: Site, is_standalone: bool) -> None:
    if is_standalone:
        leave_cluster(site)
    site.publish("openssl", breaks=("app",))
    site.order("app", **careful.policy({}))
    site.run(60)
    site.order("app", mode="dry-run")
    site.run(30)
    with pytest.raises(Conflict, match="is held"):
        site.order("app", only=["openssl"])


def test_a_waiting_patch_on_a_standalone_host_obeys_a_new_exclusion(site: Site) -> None:
    leave_cluster(site)
    order = site.order("app")
    site.report("app", tags="no-patch")
    site.run(1)
    assert site.stored(order.id).outcome == "cancelled"


def test_a_lease_adds_new_suspects_only_to_a_single_patch_whose_agent_takes_them(site: Site) -> None:
    def excluded(order: StoredOrder, *, amends: bool = True) -> list[str]:
        leased, refusal = site.database.write_now(lambda tx: KIND.on_lease(tx, order, site.now, amends=amends))
        assert not refusal
        return leased.request_as(PatchSpec).excluded

    site.silent.add("pve2")
    waiting = site.order("other")
    site.publish("openssl", breaks=("app",))
    site.order("app", **careful.policy({}))
    site.run(60)
    assert excluded(waiting) == ["openssl"]
    assert excluded(waiting, amends=False) == []
    assert excluded(replace(waiting, parent_id="rollout-1")) == []
    assert excluded(replace(waiting, request=waiting.request | {"release_upgrade": {"to": "13"}})) == []


def changed(order: StoredOrder, parent_id: str | None = None, **terms: Any) -> StoredOrder:
    return replace(order, parent_id=parent_id, request=order.request | terms)


DOWNGRADE = {"downgrade": {"packages": ["openssl"]}}


@pytest.mark.parametrize(
    ("terms", "policy"),
    [
        (DOWNGRADE, {"downgrades": False}),
        ({"release_upgrade": {"to": "13"}}, {"operations": ["patch"]}),
        ({"rehearse": True}, {"rehearsals": False}),
    ],
)
def test_each_special_patch_that_follows_its_guest_needs_its_permission_on_the_new_node(
    site: Site, terms: dict, policy: dict
) -> None:
    def follow(order: StoredOrder) -> None:
        site.database.write_now(lambda tx: KIND.for_agent(tx, order, agent_store.find(tx, "pve1"), site.now))

    order = site.order("app")
    follow(changed(order, **terms))
    set_policy(site, **policy)
    follow(order)
    with pytest.raises(Conflict, match="local policy"):
        follow(changed(order, **terms))


def test_a_new_hold_and_a_new_exclusion_bind_the_waiting_patch_of_a_rollout(site: Site) -> None:
    order = changed(site.order("app"), "rollout-1")
    site.call(hold_admin.add, ExceptionRequest(package="openssl", scope="fleet", reason="Not yet."))
    leased, _ = site.database.write_now(lambda tx: KIND.on_lease(tx, order, site.now, amends=True))
    assert leased.request_as(PatchSpec).excluded == ["openssl"]
    with pytest.raises(Conflict, match="is held"):
        site.order("app", include_held=["openssl"])
    assert site.database.write_now(lambda tx: gate_kind.KIND.divert(tx, order, site.now)) is None
    site.report("app", tags="no-patch")
    assert site.database.write_now(lambda tx: gate_kind.KIND.divert(tx, order, site.now)).outcome == "cancelled"


@pytest.mark.parametrize(("parent_id", "waits"), [("downgrade-1", True), ("rollout-1", False)])
def test_the_step_of_a_downgrade_asks_the_gate_itself(site: Site, parent_id: str, waits: bool) -> None:
    order = changed(site.order("app"), parent_id, **DOWNGRADE)
    site.maintain("running", 600)
    _, reason = site.database.write_now(lambda tx: gate_kind.KIND.on_start_request(tx, order, site.now))
    assert bool(reason) is waits
