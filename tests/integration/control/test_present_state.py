"""After any sequence of patches, rollbacks, downgrades and holds, each view agrees with the guest's package database.

The control plane, the agent and its jobs are real; Proxmox VE and the guest's apt are simulated.
"""

import asyncio
import re
from collections.abc import Sequence
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.fakes import guest_views
from tests.fakes.attended_guest import NAME, AttendedGuest, attend
from tests.fakes.guest_views import UNKNOWN, Claim
from tests.fakes.night.acts import Act, Verb
from tests.fakes.night.guest import INIT, LIBRARY

PACKAGES = (LIBRARY, f"{NAME}-server", INIT)
SLOW = pytest.mark.repeat


class Step(NamedTuple):
    """``choice`` picks the package, the hold or the snapshot, of which 0 is the newest."""

    verb: str
    choice: int = 0


async def patch(site: AttendedGuest, _choice: int) -> None:
    """Patch with the defaults, which must skip exactly what the list of holds has named."""
    held = await guest_views.held_updates(site)
    site.night.admin.commands.patch(NAME, site.guest.entry.vmid)
    await site.finish()
    assert set(site.guest.pending()) == held


async def patch_without_reboot(site: AttendedGuest, _choice: int) -> None:
    await site.call(
        "POST", "patches", site.target | {"mode": "apply", "protect": "prefer-snapshot", "restart_services": True}
    )


async def roll_back(site: AttendedGuest, choice: int) -> None:
    if names := list(reversed(site.guest.restore_points)):
        await site.call("POST", "orders", site.target | {"kind": "rollback", "snapshot": names[choice % len(names)]})


async def roll_back_in_proxmox(site: AttendedGuest, _choice: int) -> None:
    """Roll back to the newest snapshot, and wait until the node has read Proxmox VE and so can know of it."""
    await site.night.admin.spend_day((Act(Verb.ROLL_BACK, NAME),))


async def downgrade(site: AttendedGuest, choice: int) -> None:
    answer = await site.send("POST", "downgrades", site.target | {"packages": [PACKAGES[choice % len(PACKAGES)]]})
    assert not answer.is_server_error  # it is refused if the package has no recent update


async def hold(site: AttendedGuest, choice: int) -> None:
    request = {"package": PACKAGES[choice % len(PACKAGES)], "reason": "certified", "scope": "guest"}
    await site.call("POST", "package-exceptions", request | {"guest_id": site.id})


async def release(site: AttendedGuest, choice: int) -> None:
    if holds := await guest_views.holds(site):
        await site.call("DELETE", f"package-exceptions/{holds[choice % len(holds)]['id']}")


async def reboot(site: AttendedGuest, _choice: int) -> None:
    await site.call("POST", "reboots", site.target)


async def publish(site: AttendedGuest, _choice: int) -> None:
    """Offer new versions of all packages, and make a dry run."""
    site.night.cluster.publish(updates_all=True)
    await site.call("POST", "patches", site.target | {"mode": "dry-run"})


ACTS = {
    act.__name__: act
    for act in (patch, patch_without_reboot, roll_back, roll_back_in_proxmox, downgrade, hold, release, reboot, publish)
}
#: Patches and rollbacks are drawn more often, since most other steps have an effect only after one.
STEPS = st.builds(Step, st.sampled_from(["patch", "roll_back", "downgrade", *ACTS]), st.integers(0, 2))


def wrong(claims: Sequence[Claim], *, may_be_unknown: bool = False) -> list[Claim]:
    return [one for one in claims if one.said != one.truth and not (may_be_unknown and one.said == UNKNOWN)]


def check(steps: Sequence[Step]) -> None:
    """Right after a step, a view is right or says that it does not know. After the due checks, it is right."""

    async def plot(site: AttendedGuest) -> None:
        for step in steps:
            site.night.stage.tell(f"ADMIN {step}")
            await asyncio.sleep(60)
            await ACTS[step.verb](site, step.choice)
            if step.verb.startswith("roll_back"):
                await site.finish(matches=False)
                assert wrong(await guest_views.of_cve(site), may_be_unknown=True) == [], f"unmatched after {step}"
            await site.finish()
            claims = [*await guest_views.of_versions(site), *await guest_views.of_cve(site)]
            assert wrong(claims, may_be_unknown=True) == [], f"right after {step}"
            if await site.settle():
                claims = [*await guest_views.of_versions(site), *await guest_views.of_cve(site)]
            assert wrong([*claims, *await guest_views.of_packages(site)]) == [], f"after {step} and the due checks"

    attend(plot)


def steps_of(*texts: str) -> list[Step]:
    return [Step(verb, int(choice or 0)) for verb, _, choice in (text.partition(" ") for text in texts)]


@pytest.mark.parametrize(
    "steps",
    [
        ("patch", "roll_back", "hold", "release", "patch"),
        ("patch", "downgrade", "roll_back"),
        ("patch", "downgrade", "roll_back_in_proxmox"),
        pytest.param(
            ("hold", "patch_without_reboot", "reboot", "release", "patch", "roll_back_in_proxmox"), marks=SLOW
        ),
        pytest.param(("patch", "publish", "patch", "roll_back 1", "roll_back"), marks=SLOW),
        pytest.param(("patch", "downgrade 2", "roll_back_in_proxmox"), marks=SLOW),
    ],
    ids=", ".join,
)
def test_each_view_agrees_with_the_guest_after_the_steps_of_an_admin(steps: tuple[str, ...]) -> None:
    check(steps_of(*steps))


def test_a_rollback_in_proxmox_is_told_as_history_with_the_discarded_period() -> None:
    async def plot(site: AttendedGuest) -> None:
        await patch(site, 0)
        await asyncio.sleep(600)
        await roll_back_in_proxmox(site, 0)
        await site.finish()
        schedule = await site.call("POST", "schedules", {"name": "weekly", "time": "sat 02:00"})
        assert "Not checked yet" in await site.page(f"/schedules/{schedule['id']}")
        await site.settle()
        period = "changes made from .+? were discarded by a rollback or restore in Proxmox VE"
        assert re.search(period, await site.page(""))
        assert re.search(period, (await site.page(f"/guests/{site.id}")).rpartition(" History ")[2])
        (status,) = [row for row in await site.items("upkeep") if row["name"] == NAME]
        (last,) = await site.items("patches?mode=apply")
        assert status["undone_patches"] == [last["id"]]
        (run,) = await site.items("rollouts")
        report = await site.page(f"/reports/{run['id']}")
        assert f"An admin has since undone this patch on {NAME}" in report
        refused = await site.send("POST", "downgrades", site.target | {"packages": [LIBRARY]})
        assert f"is no longer installed on {NAME}" in refused.text

    attend(plot)


@SLOW
@settings(max_examples=15)
@given(st.lists(STEPS, min_size=3, max_size=7))
def test_each_view_agrees_with_the_guest_after_any_steps(steps: list[Step]) -> None:
    check([Step("patch"), *steps])
