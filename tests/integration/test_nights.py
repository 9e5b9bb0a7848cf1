"""Whole nights on a simulated cluster keep the promises; ``./run bench nights`` plays many more.

A test that fails prints the story of its night.
"""

import re
from collections.abc import Collection
from dataclasses import replace

import pytest

from nanny_ops.machine.proxmox.configs import Configs
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import Next, StepEnd
from tests.fakes.night.guest import Harm
from tests.fakes.night.judge import Verdict
from tests.fakes.night.play import Played, play
from tests.fakes.night.scenario import ALL_NIGHT, Fault, Scenario, Trouble, draw
from tests.support import careful

#: Small clusters play faster. The name server is never the canary, so the other guest is patched first.
PLAIN, UNDER_HA, WITH_VM = ("wiki", "dns"), ("shop", "dns"), ("erp", "dns")
#: A guest that was rolled back because it did not boot gets its other updates in the next run.
AFTER_ROLLBACK = {Verdict.WRITES_KEPT, Verdict.LIMITED}
#: A VM that does not boot is waited for longer than ten minutes, and no mail says so.
SILENT_WAIT = [Verdict.NO_ALERT]
#: The guest is rolled back, although a downgrade would undo all that its update has done.
NEEDLESS = [Verdict.DOWNGRADE_WOULD_DO]
NO_DNS = Fault(Trouble.DNS, "wiki", -10, seconds=100)
#: Each kind of fault that passes, in nights that have several of them.
PASSING = {
    "moves and stops": Scenario(
        guests=PLAIN, faults=(Fault(Trouble.MIGRATION, "dns", 20), Fault(Trouble.DOWN, "wiki", -100, seconds=60))
    ),
    "outages": Scenario(
        guests=PLAIN,
        faults=(
            NO_DNS,
            Fault(Trouble.PVESTATD, "wiki", -330, seconds=600),
            Fault(Trouble.STORAGE, "dns", 0, seconds=400),
        ),
    ),
    "kills and clocks under HA": Scenario(
        guests=UNDER_HA,
        rebalances_on_start=True,
        faults=(
            Fault(Trouble.SUPERVISOR_KILLED, "shop", 20, is_aimed=True),
            Fault(Trouble.PLANE_KILLED, "shop", 30, is_aimed=True, seconds=120),
            Fault(Trouble.PLANE_CLOCK, "dns", 10, is_aimed=True, seconds=60, jump=-600),
            Fault(Trouble.ALL_CLOCKS, "shop", 100, is_aimed=True, seconds=60, jump=600),
        ),
    ),
}


def played(scenario: Scenario, *, next_night: bool = False, known: Collection[Verdict] = ()) -> Played:
    """Play a night, and take out the ``known`` faults of the product. Each must occur, so a fix has to delete it."""
    night = play(scenario, next_night=next_night)
    print(night)  # noqa: T201  pytest shows it if the test fails
    assert night.crashes == []
    assert {finding.verdict for finding in night.findings} >= set(known)
    return replace(night, findings=[finding for finding in night.findings if finding.verdict not in known])


def verdicts(night: Played) -> set[tuple[str, Verdict]]:
    return {(finding.guest, finding.verdict) for finding in night.findings}


def change_policy(monkeypatch: pytest.MonkeyPatch, **fields: object) -> None:
    schedule = careful.schedule
    monkeypatch.setattr(careful, "schedule", lambda given: schedule(given | {"policy": fields}))


def change_row(monkeypatch: pytest.MonkeyPatch, end: StepEnd, follows: Next) -> None:
    monkeypatch.setitem(step_end.TABLE, end, step_end.TABLE[end]._replace(next=follows))


@pytest.mark.parametrize(
    "seed", [1, *(pytest.param(seed, marks=pytest.mark.repeat) for seed in (2, 7, 8, 10, 17, 30, 52, 72, 119))]
)
def test_the_night_of_a_seed_keeps_all_promises(seed: int) -> None:
    known = {2: SILENT_WAIT, 17: NEEDLESS}.get(seed, [])
    assert played(draw(seed), next_night=True, known=known).broken == []


@pytest.mark.parametrize("name", PASSING)
def test_faults_that_pass_cost_no_update_and_raise_no_alarm(name: str) -> None:
    night = played(PASSING[name])
    assert night.struck == len(PASSING[name].faults)
    assert night.findings == []


@pytest.mark.parametrize(
    ("guests", "harm"),
    [
        (UNDER_HA, Harm.SERVICE_FAILS),
        (PLAIN, Harm.DOES_NOT_START),
        (WITH_VM, Harm.AGENT_SILENT),
    ],
)
def test_a_harmed_canary_works_in_the_morning(guests: tuple[str, ...], harm: Harm) -> None:
    night = played(Scenario(guests=guests, harms={guests[0]: harm}, rebalances_on_start=True))
    own = AFTER_ROLLBACK if harm is Harm.DOES_NOT_START else set()
    assert {verdict for guest, verdict in verdicts(night) if guest == guests[0]} == own
    assert {verdict for guest, verdict in verdicts(night) if guest == "dns"} <= {Verdict.HALTED, Verdict.SPARED}
    assert night.damaged == {guests[0]}


def test_library_that_breaks_a_service_is_found_after_the_reboot_without_an_earlier_restart() -> None:
    night = played(Scenario(guests=PLAIN, offers_services=False, harms={"wiki": Harm.LIBRARY_BREAKS}))
    assert any("Not restarted: wiki.service (waiting for the reboot)" in entry for entry in night.story)
    assert not any(re.search(r"Restarted: .*\.service", entry) for entry in night.story)
    assert (night.damaged, night.broken, night.pending["wiki"]) == ({"wiki"}, [], ["openssl"])


def test_the_night_after_dpkg_has_stopped_installs_the_other_updates() -> None:
    night = played(Scenario(guests=PLAIN, harms={"wiki": Harm.DPKG_STOPS}), next_night=True)
    assert night.nights == 2
    assert night.broken == []


def test_a_guest_that_is_restarted_under_its_script_is_checked_and_patched_again() -> None:
    restart = Fault(Trouble.MIGRATION, "wiki", 5, is_aimed=True)
    night = played(Scenario(guests=PLAIN, faults=(restart,)))
    assert any("[interrupted]" in line for line in night.story)
    assert night.broken == []


def test_a_guest_that_is_stopped_under_its_script_and_cannot_start_again_is_rolled_back() -> None:
    stop = Fault(Trouble.DOWN, "wiki", 28, is_aimed=True, seconds=50)
    night = played(Scenario(guests=PLAIN, harms={"wiki": Harm.DOES_NOT_START}, faults=(stop,)))
    assert any("[interrupted]" in line for line in night.story)
    assert any("Guest 101 ran before its patch, and Proxmox VE cannot start it" in line for line in night.story)
    assert night.broken == []


def test_only_the_kernel_is_held_back_in_the_run_after_a_vm_has_not_booted() -> None:
    nights = played(Scenario(guests=WITH_VM, harms={"erp": Harm.DOES_NOT_BOOT}), next_night=True, known=SILENT_WAIT)
    assert nights.broken == []
    assert {one.verdict for one in nights.findings if one.night == 2} == {Verdict.WRITES_KEPT}


@pytest.mark.parametrize("listed", ["rightly", "under the name of the VM", "not at all"])
def test_a_named_vm_that_does_not_boot_is_rolled_back_after_its_file_was_read_again(
    monkeypatch: pytest.MonkeyPatch, listed: str
) -> None:
    read_snapshots, readings = Configs.of, []

    def report(configs: Configs, kind: str, vmid: int) -> tuple[object, ...]:
        conf, snapshots, quality = read_snapshots(configs, kind, vmid)
        if kind == "qemu" and snapshots:  # the API's configuration has none
            readings.append(quality.at - snapshots[0]["at"])
            if listed == "under the name of the VM":  # as agents before 0.6.0 do
                snapshots = [entry | {"name": conf["name"]} for entry in snapshots]
            elif listed == "not at all":
                snapshots = []
        return conf, snapshots, quality

    monkeypatch.setattr(Configs, "of", report)
    night = played(Scenario(guests=WITH_VM, harms={"erp": Harm.DOES_NOT_BOOT}), known=SILENT_WAIT)
    assert any(300 < seconds < 900 for seconds in readings), "no reading while the boot was awaited"
    assert any("erp on pve1 is rolled back to" in line for line in night.story)
    assert verdicts(night) == {("erp", verdict) for verdict in AFTER_ROLLBACK}


def test_a_vm_that_does_not_boot_is_rolled_back_although_somebody_switches_it_off_and_on() -> None:
    power_cycle = Fault(Trouble.DOWN, "erp", 140, is_aimed=True, seconds=100)
    night = played(
        Scenario(guests=("erp",), harms={"erp": Harm.DOES_NOT_BOOT}, faults=(power_cycle,)), known=SILENT_WAIT
    )
    assert night.struck == 1
    assert verdicts(night) == {("erp", verdict) for verdict in AFTER_ROLLBACK}


def test_a_vm_that_somebody_stops_during_its_boot_is_neither_started_nor_rolled_back() -> None:
    stop = Fault(Trouble.DOWN, "erp", 140, is_aimed=True, seconds=ALL_NIGHT)
    night = played(Scenario(guests=("erp",), harms={"erp": Harm.DOES_NOT_BOOT}, faults=(stop,)))
    assert sum(line.endswith("erp on pve1 starts") for line in night.story) == 1
    assert not any("is rolled back to" in line for line in night.story)


@pytest.mark.repeat
def test_a_vm_that_somebody_starts_again_after_a_long_stop_is_left_to_them_with_its_way_back() -> None:
    stop = Fault(Trouble.DOWN, "erp", 140, is_aimed=True, seconds=400)
    night = played(Scenario(guests=("erp",), harms={"erp": Harm.DOES_NOT_BOOT}, faults=(stop,)), known=SILENT_WAIT)
    assert verdicts(night) == {("erp", Verdict.DOWN_BESIDE_SNAPSHOT)}
    assert any("NEEDS ATTENTION" in entry and "nanny-ops snapshot rollback nanny-" in entry for entry in night.story)


@pytest.mark.repeat
@pytest.mark.parametrize(("seconds", "found"), [(600, set()), (ALL_NIGHT, {("wiki", Verdict.NO_WAY_BACK)})])
def test_a_guest_waits_for_room_in_its_pool(seconds: float, found: set[tuple[str, Verdict]]) -> None:
    night = played(Scenario(guests=PLAIN, faults=(Fault(Trouble.METADATA, "wiki", -10, seconds=seconds),)))
    assert verdicts(night) == found
    outside_report = [entry for entry in night.story if "Patch run" not in entry.partition("\n")[0]]
    assert sum("update failed (disk full)" in entry for entry in outside_report) == len(found)


@pytest.mark.repeat
def test_a_guilty_version_stays_held_if_the_guest_moves_during_a_later_reboot() -> None:
    move = Fault(Trouble.MIGRATION, "wiki", 135, is_aimed=True)
    night = played(Scenario(guests=("wiki",), harms={"wiki": Harm.SERVICE_FAILS}, faults=(move,)), next_night=True)
    assert night.struck == 1
    assert (night.pending["wiki"], night.findings) == (["wiki-server"], [])


def test_the_next_report_still_asks_for_attention_to_a_guest_that_cannot_start() -> None:
    scenario = Scenario(guests=PLAIN, harms={"wiki": Harm.DOES_NOT_START}, without_snapshots=("wiki",))
    nights = played(scenario, next_night=True)
    assert ("wiki", Verdict.DOWN) in verdicts(nights)
    assert nights.broken == []


def test_a_pool_that_runs_short_during_a_patch_costs_no_disk_and_is_told() -> None:
    short = Fault(Trouble.METADATA, "wiki", 10, is_aimed=True, seconds=ALL_NIGHT)
    night = played(Scenario(guests=PLAIN, harms={"wiki": Harm.SERVICE_FAILS}, faults=(short,)))
    assert verdicts(night) == {("wiki", Verdict.LIMITED), ("dns", Verdict.HALTED)}


def test_the_judge_sees_an_outage_that_counts_as_a_failure_and_a_night_plays_alike_twice(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    change_row(monkeypatch, StepEnd.NO_NETWORK, Next.FAIL)
    scenario = Scenario(guests=PLAIN, faults=(NO_DNS,))
    night = played(scenario)
    assert ("wiki", Verdict.NOT_UPDATED) in verdicts(night)
    assert ("wiki", Verdict.FALSE_ALARM) in verdicts(night)
    assert play(scenario).story == night.story
