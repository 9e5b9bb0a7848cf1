"""Each safeguard against each way of starting a patch."""

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.dependencies import links
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.gate.rules import TABLE, Rule
from nanny_ops.control.holds import hold_admin
from nanny_ops.errors import Conflict, NoScriptForTarget, ValidationFailed
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.dependency import Connection
from nanny_ops.protocol.exclusion import ExclusionRequest
from tests.fakes.simulated_fleet import TEAM
from tests.support import careful
from tests.unit.control.gate.site import Site

pytestmark = pytest.mark.safeguard
#: Seconds for which other work lasts; a patch that does not wait begins sooner.
BUSY = 90
WAYS = {
    "unattended": [Site.by_careful_schedule],
    "named": [Site.by_rollout, Site.by_name, Site.by_assistant, Site.by_investigation, Site.by_offline_schedule],
    "single": [Site.by_order],
    "upgrade": [Site.by_release_upgrade],
}


# Each situation returns the words by which its warning is known, if it has one.
def nothing(site: Site) -> None:
    site.pair()
    site.weekly()


def excluded(site: Site) -> None:
    site.call(guest_exclusion.exclude, "guest-100", ExclusionRequest())


def tag_no_patch(site: Site) -> None:
    site.report("app", tags="no-patch")


def appliance(site: Site) -> None:
    site.report("app", body={"has_entrypoint": True})


def node_policy(site: Site) -> None:
    policy = PolicyReport(file="policy.toml", modes=["dry-run"])
    site.database.write_now(lambda tx: policies.ingest(tx, HostAgent("pve1", TEAM, "pve1"), policy, site.now))


def hold(site: Site) -> None:
    site.publish("openssl")
    site.call(hold_admin.add, hold_admin.ExceptionRequest(package="openssl", reason="Not yet."))


def suspect(site: Site) -> None:
    site.weekly(select={"names": ["app", "other"]})
    _fail(site, "other", "openssl")


def needs_repair(site: Site) -> str:
    site.guests["app"].has_snapshots = False
    _fail(site, "app", "openssl")
    site.publish("vim")
    return "needs attention since"


def partner_needs_repair(site: Site) -> str:
    site.pair()
    site.guests["other"].has_snapshots = False
    _fail(site, "other", "zsh")
    return "other, another member of service-db, needs attention"


def partner_stopped(site: Site) -> str:
    site.pair()
    site.report("other", status="stopped")
    return "other, another member of service-db, is stopped"


def stranger_busy(site: Site) -> None:
    site.machines["other"].seconds = BUSY + 40
    site.order("other")


def partner_busy(site: Site) -> None:
    site.pair()
    stranger_busy(site)


def name_server_busy(site: Site) -> None:
    site.report("other", body={"addresses": ["192.0.2.53"]})
    site.report("app", body={"nameserver": "192.0.2.53"})
    stranger_busy(site)


def its_client_busy(site: Site) -> None:
    site.report("app", body={"addresses": ["192.0.2.53"]})
    site.report("other", body={"nameserver": "192.0.2.53"})
    stranger_busy(site)


def storage_server_busy(site: Site) -> None:
    _serve_backups(site, "other")


def serves_a_storage(site: Site) -> None:
    _serve_backups(site, "app")


def _serve_backups(site: Site, name: str) -> None:
    site.report(name, body={"addresses": ["192.0.2.9"]})
    storage = {"name": "pbs", "server": "192.0.2.9", "addresses": ["192.0.2.9"], "takes_backups": True}
    site.report("pve1", body={"remote_storages": [storage]})
    stranger_busy(site)


def its_database_busy(site: Site) -> None:
    site.report("other", body={"addresses": ["192.0.2.7"]})
    status = patch_status_store.PatchStatus(site.machines["app"].cluster, "lxc:100", TEAM)
    seen = [Connection(address="192.0.2.7", port=5432)]
    site.database.write_now(lambda tx: patch_status_store.put(tx, links.remember(tx, status, seen, site.now)))
    stranger_busy(site)


def maintenance(site: Site) -> None:
    site.maintain("running", BUSY + 40)


def blackout(site: Site) -> str:
    site.weekly({"dates": [{"start": f"{site.now:%F}", "reason": "Stocktaking"}]})
    return "Stocktaking"


def minimum_age(site: Site) -> str:
    site.weekly(min_age_hours=48)
    return "only installs versions that are at least"


def _fail(site: Site, name: str, package: str) -> None:
    site.publish(package, breaks=(name,))
    site.order(name, **careful.policy({}))
    site.run(70)


#: In the order of WAYS. ``withholds``: the guest is patched without openssl. The blackout and the minimum age are
#: those of another schedule.
# fmt: off
EXPECTED = {
    #                      careful    rollout    order      upgrade
    nothing:              "patches    patches    patches    patches",
    stranger_busy:        "patches    patches    patches    patches",
    excluded:             "omits      omits      omits      omits",
    tag_no_patch:         "omits      omits      omits      omits",
    appliance:            "omits      omits      omits      omits",
    node_policy:          "omits      omits      omits      omits",
    hold:                 "withholds  withholds  withholds  withholds",
    suspect:              "withholds  withholds  withholds  patches",
    needs_repair:         "omits      warns      warns      warns",
    partner_needs_repair: "omits      warns      warns      warns",
    partner_stopped:      "omits      omits      warns      warns",
    partner_busy:         "waits      waits      waits      waits",
    name_server_busy:     "waits      waits      waits      waits",
    its_client_busy:      "waits      waits      waits      waits",
    storage_server_busy:  "waits      waits      waits      waits",
    serves_a_storage:     "waits      waits      waits      omits",
    its_database_busy:    "waits      waits      waits      waits",
    maintenance:          "waits      waits      waits      waits",
    blackout:             "patches    warns      warns      warns",
    minimum_age:          "patches    warns      warns      warns",
}
# fmt: on
CASES = [
    (situation, way, expected)
    for situation, row in EXPECTED.items()
    for ways, expected in zip(WAYS.values(), row.split(), strict=True)
    for way in ways
]


@pytest.mark.parametrize(("situation", "way", "expected"), CASES)
def test_each_way_of_patching_keeps_each_safeguard(
    site: Site, situation: Callable[[Site], str | None], way: Callable[[Site], list[str]], expected: str
) -> None:
    words = situation(site)
    with suppress(NoScriptForTarget):  # of the appliance
        site.order("app", mode="dry-run")
    site.run(40)
    site.jobs.clear()
    ordered_at = site.now
    warnings = []
    with suppress(Conflict, NoScriptForTarget, ValidationFailed):
        warnings = way(site)
    site.run(BUSY + 100)

    jobs = [job for job in site.jobs if job.kind == "apply"]
    if not jobs:
        result = "omits"
    elif jobs[0].start >= ordered_at + timedelta(seconds=BUSY):
        result = "waits"
    elif site.pending().get("app") == ["openssl"]:
        result = "withholds"
    else:
        result = "warns" if words and words in " ".join(warnings) else "patches"
    assert result == expected


@pytest.mark.parametrize(
    ("situation", "is_held"),
    [
        (stranger_busy, True),
        (partner_busy, False),
        (its_client_busy, False),
        (needs_repair, False),
        (serves_a_storage, False),
        (storage_server_busy, True),
    ],
)
def test_an_agent_holds_no_offline_order_that_needs_the_gate(
    site: Site, situation: Callable[[Site], str | None], is_held: bool
) -> None:
    situation(site)
    site.by_offline_schedule()
    assert bool(site.held_offline) == is_held


def test_an_agent_holds_no_offline_order_of_a_schedule_with_a_minimum_age(site: Site) -> None:
    site.by_offline_schedule(min_age_hours=48)
    assert site.held_offline == []


def test_the_report_does_not_blame_a_policy_for_a_guest_that_needs_repair(site: Site) -> None:
    needs_repair(site)
    site.by_careful_schedule()
    site.run(300)
    report = site.morning_report()
    assert report.count("Status: needs repair") == 1
    assert "refused" not in report
    assert "policy" not in report


def test_each_rule_has_a_row() -> None:
    assert set(TABLE) == set(Rule)
