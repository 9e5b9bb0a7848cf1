"""Where the policy allows no own scripts, the helper runs only those of its package, whoever has signed another."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import HookScript, Plan
from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.trust import shipped_script
from nanny_ops.machine.trust.policy import report
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.policy import no_command_probes
from nanny_ops.protocol.probe import Probe
from tests.unit.helper.test_authorizer import APPLY, JOB, KEYS, make, make_as_written, refused

pytestmark = pytest.mark.safeguard

STRICT = "own_scripts = []\n"
TRUSTED = [f"{KEYS[0]} control-plane"]
APT = replace(APPLY, vmid=101, script=shipped.content("apt"), sha256=shipped.digests()["apt"], signatures=[])


@pytest.mark.parametrize(
    ("own_scripts", "allowed"),
    [("[]", []), ('["guests"]', [101]), ('["host"]', [None]), ('["host", "guests"]', [None, 101])],
)
def test_a_signed_script_runs_only_where_the_owner_allows_it(tmp_path: Path, own_scripts: str, allowed: list) -> None:
    authorizer = make(tmp_path, f"own_scripts = {own_scripts}", TRUSTED)
    for vmid, feature in ((None, "own-scripts-on-host"), (101, "own-scripts")):
        for job in (replace(APPLY, vmid=vmid), replace(JOB, vmid=vmid)):
            if vmid in allowed:
                assert authorizer.authorize(job).signatures == job.signatures
            else:
                assert f"'nanny-agent allow {feature}'" in refused(authorizer, job)[1]


@pytest.mark.parametrize("policy", [None, "", 'operations = ["patch"]', f'scripts = ["{JOB.sha256}"]'])
def test_without_the_key_or_a_policy_only_shipped_scripts_run(tmp_path: Path, policy: str | None) -> None:
    authorizer = make_as_written(tmp_path, policy, TRUSTED)
    for vmid, feature in ((None, "own-scripts-on-host"), (101, "own-scripts")):
        assert f"'nanny-agent allow {feature}'" in refused(authorizer, replace(JOB, vmid=vmid))[1]
    assert report(authorizer.policy(), "").shipped_scripts == shipped.digests(), "a newer control plane orders these"


def test_a_shipped_script_runs_without_a_signature_but_not_changed(tmp_path: Path) -> None:
    authorizer = make(tmp_path, STRICT, TRUSTED)
    assert authorizer.authorize(replace(APT, argv=["--exclude=a,b*"])).threshold == 0
    assert refused(authorizer, replace(APT, script=APT.script + b"id\n"))[0] == "checksum_mismatch"
    assert "the argument '--only=./a.deb'" in refused(authorizer, replace(APT, argv=["--only=./a.deb"]))[1]


def test_a_shipped_script_is_no_hook(tmp_path: Path) -> None:
    hook = HookScript(stage="pre", script_id="apt-1", script=APT.script, sha256=APT.sha256, argv=["anything"])
    assert "does not allow hooks" in refused(make(tmp_path, STRICT, TRUSTED), replace(APT, plan=Plan(hooks=[hook])))[1]


@pytest.mark.parametrize(
    ("policy", "keys"),
    [
        (STRICT + 'signatures = "offline"', [*TRUSTED, KEYS[1]]),
        (STRICT + "threshold = 2", [*TRUSTED, KEYS[1]]),
        (STRICT, [KEYS[1]]),
    ],
)
def test_the_key_waives_no_signature_that_the_owner_asks_for(tmp_path: Path, policy: str, keys: list[str]) -> None:
    assert refused(make(tmp_path, policy, keys), APT)[0] == "signature_missing"


def test_pinned_scripts_still_apply(tmp_path: Path) -> None:
    assert APT.sha256 in refused(make(tmp_path, STRICT + "scripts = []", TRUSTED), APT)[1]


def test_a_guest_is_still_rolled_back_on_order(tmp_path: Path) -> None:
    job = RollbackJob(job_id="op-2", vmid=101, snapshot="nanny-1", operation_id="op-1", timeout_seconds=60)
    assert make(tmp_path, STRICT, TRUSTED).authorize(job) == job


def test_a_shipped_script_gets_no_probe_that_is_a_command(tmp_path: Path) -> None:
    authorizer = make(tmp_path, STRICT, TRUSTED)
    assert authorizer.authorize(replace(APT, plan=Plan(probes=[Probe(kind="services")]))).plan.probes
    job = replace(APT, plan=Plan(probes=[Probe(kind="command", argv=["true"])]))
    assert refused(authorizer, job)[0] == "refused"
    # The helper's check of signatures refuses it first; that of the policy must not depend on this.
    assert shipped_script.refusal(authorizer.policy(), job) == no_command_probes("101")


def test_an_unknown_argument_is_refused_after_a_known_one(tmp_path: Path) -> None:
    authorizer = make(tmp_path, STRICT, TRUSTED)
    authorizer.authorize(replace(APT, argv=["--verbose", "--autoremove"]))
    assert "--purge" in refused(authorizer, replace(APT, argv=["--verbose", "--purge"]))[1]
