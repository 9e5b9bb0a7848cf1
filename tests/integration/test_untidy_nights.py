"""In the morning an untidy guest works, and lacks only its harmful update; ``./run bench nights`` plays many more."""

from dataclasses import replace

import pytest

from tests.fakes.night.guest import BAD_MODULE, INIT, LIBRARY, MODULES, Harm, Trait
from tests.fakes.night.judge import Verdict
from tests.fakes.night.scenario import Fault, Scenario, Trouble, alone, draw_untidy
from tests.integration.test_nights import NEEDLESS, played, verdicts


def with_client(scenario: Scenario) -> Scenario:
    traits = scenario.traits | {"git": (Trait.NEVER_RECONNECTS,)}
    return replace(scenario, guests=("wiki", "git"), traits=traits, uses={"git": "wiki"})


MENDED = {
    "a bad release": alone(Harm.BAD_RELEASE),
    "a lost network beside a bind mount": replace(alone(Harm.NETWORK_LOST, Trait.BIND_MOUNT), offered=(INIT,)),
    "a server that refuses its client": with_client(alone(Harm.REFUSES_CLIENTS)),
}


@pytest.mark.repeat
@pytest.mark.parametrize("seed", [113, 206, 207])
def test_the_untidy_night_of_a_seed_keeps_all_promises(seed: int) -> None:
    known = [Verdict.NO_UPDATE_AT_FAULT, Verdict.UNTRUE] if seed == 113 else []
    assert played(draw_untidy(seed), known=known).broken == []


def test_the_simulated_node_probes_the_port_of_a_guest_that_needs_repair() -> None:
    assert played(draw_untidy(12016), next_night=True).nights == 2


@pytest.mark.parametrize("name", MENDED)
def test_only_the_harmful_update_is_pending_in_the_morning(name: str) -> None:
    night = played(MENDED[name])
    assert night.damaged == {"wiki"}
    # A vendor's release is never downgraded by itself.
    assert verdicts(night) == ({("wiki", Verdict.WRITES_KEPT)} if name == "a bad release" else set())


def test_a_guest_that_has_converted_its_data_outside_the_snapshot_is_not_rolled_back() -> None:
    assert verdicts(played(alone(Harm.SERVICE_FAILS, Trait.BIND_MOUNT, Trait.MIGRATES))) == {("wiki", Verdict.DOWN)}


@pytest.mark.parametrize("harm", [Harm.MODULE_BREAKS, pytest.param(Harm.FAILS_AFTER_BOOT, marks=pytest.mark.repeat)])
def test_a_guest_that_takes_mail_gets_its_security_fix_after_wrong_suspects(harm: Harm) -> None:
    reboots = [INIT] if harm is Harm.FAILS_AFTER_BOOT else []
    night = played(replace(alone(harm, Trait.TAKES_MAIL), offered=(LIBRARY, *MODULES, *reboots)))
    assert night.broken == []
    assert LIBRARY not in night.pending["wiki"]


def test_the_next_run_goes_on_after_the_rollback_of_an_interrupted_patch() -> None:
    restart = Fault(Trouble.DOWN, "wiki", 30, is_aimed=True, seconds=2)
    night = played(
        replace(alone(Harm.MODULE_BREAKS, Trait.NAMES_CAUSE), faults=(restart,)), next_night=True, known=NEEDLESS
    )
    assert any("dpkg is cut off" in line for line in night.story)
    assert (night.pending["wiki"], night.broken) == ([BAD_MODULE], [])


def test_a_client_is_reconnected_although_its_server_lacks_a_function_after_the_rollback() -> None:
    assert played(with_client(alone(Harm.SERVICE_FAILS, Trait.LOSES_PORT)), known=NEEDLESS).broken == []


@pytest.mark.repeat
@pytest.mark.parametrize("harm", [Harm.SERVICE_FAILS, Harm.DPKG_STOPS])
def test_a_guest_that_also_loses_a_function_by_itself_gets_its_innocent_updates(harm: Harm) -> None:
    night = played(alone(harm, Trait.LOSES_PORT), known=NEEDLESS)
    # No downgrade brings that function back, so the last resort follows.
    assert (night.pending["wiki"], verdicts(night)) == (["wiki-server"], {("wiki", Verdict.WRITES_KEPT)})
    assert sum("is rolled back to" in line for line in night.story) == 1


@pytest.mark.repeat
@pytest.mark.parametrize("has_old_versions", [True, False])
def test_a_package_that_fails_in_the_repair_after_a_restart_blocks_no_other(has_old_versions: bool) -> None:
    restart = Fault(Trouble.DOWN, "wiki", 27, is_aimed=True, seconds=2)
    scenario = replace(alone(Harm.DPKG_STOPS), offered=(LIBRARY, *MODULES), has_old_versions=has_old_versions)
    night = played(replace(scenario, faults=(restart,)))
    assert any("apt.sh --repair exits with 100" in line for line in night.story)
    assert (night.pending["wiki"], night.broken) == (["wiki-server"], [])
