"""A job is begun only if its shape, the owner's policy and its signatures allow it, whatever the daemon says."""

import hashlib
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import MachineError, VerbRefused
from nanny_ops.helper.authorizer import MAX_VMID, MAX_WORD, MAX_WORDS, Authorizer, check_id, check_update
from nanny_ops.helper.keyring import Keyring
from nanny_ops.machine.interface.frame import SCRIPT_CAP
from nanny_ops.machine.interface.plan import CarriedBaseline, HookScript, Plan
from nanny_ops.machine.interface.update_verbs import ConfirmUpdate, EndUpdate, StageUpdate, SwitchUpdate
from nanny_ops.machine.interface.verbs import (
    DrainJob,
    Job,
    KeySignature,
    PruneJob,
    RebootJob,
    RestartJob,
    RollbackJob,
    ScriptJob,
    SignatureCheck,
    UnpinJob,
    VerifySignature,
)
from nanny_ops.patch_scripts import shipped
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol import prune, rollback
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.drain import DrainSpec
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.release_upgrade import OPERATION as RELEASE_UPGRADE
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.repair_wait import MAX_SECONDS
from nanny_ops.protocol.signature import encode
from nanny_ops.protocol.updater import UpdaterPlan
from tests.fakes.policies import OWN_SCRIPTS
from tests.support.steps import CONTAINER, step

pytestmark = pytest.mark.safeguard

SCRIPT = b"#!/bin/sh\n# nanny-ops: dry-run\n"
KEYS = [encode(bytes([number]) * 32) for number in (1, 2, 3)]
GOOD, BAD = encode(b"g" * 64), encode(b"b" * 64)
JOB = ScriptJob(
    job_id="op-1",
    vmid=None,
    script=SCRIPT,
    sha256=hashlib.sha256(SCRIPT).hexdigest(),
    argv=["--dry-run"],
    timeout_seconds=60,
    dry_run=True,
    output_cap=1000,
    script_id="s-1",
    signatures=[KeySignature(public_key=KEYS[0], signature=GOOD)],
    threshold=1,
)
APPLY = replace(JOB, dry_run=False, argv=[])


def verify(verb: VerifySignature) -> SignatureCheck:
    """Hold only the good signature of the very message."""
    message = f"nanny-ops script v1\ns-1\n{JOB.sha256}\n".encode()
    return SignatureCheck(valid=encode(verb.signature) == GOOD and verb.message == message)


def make(folder: Path, policy: str | None = "", keys: list[str] | None = KEYS[:2], **more: Any) -> Authorizer:
    """Return an authorizer; a policy without ``own_scripts`` gets both places, since JOB has a custom script."""
    if policy is not None and "own_scripts" not in policy:
        policy = OWN_SCRIPTS + policy
    return make_as_written(folder, policy, keys, **more)


def make_as_written(folder: Path, policy: str | None, keys: list[str] | None, **more: Any) -> Authorizer:
    paths = folder / "policy.toml", folder / "trusted-keys"
    for path, text in zip(paths, (policy, None if keys is None else "\n".join(keys)), strict=True):
        if text is not None:
            path.write_text(text)
            path.chmod(0o600)
    given = {"now": lambda: datetime(2026, 3, 4, 12, tzinfo=UTC), "verify": verify, **more}
    return Authorizer(paths[0], Keyring(paths[1], folder / "pinned", given["now"]), **given)


def refused(authorizer: Authorizer, job: ScriptJob) -> tuple[str, str]:
    with pytest.raises(VerbRefused) as found:
        authorizer.authorize(job)
    return str(found.value.details["outcome"]), found.value.message


def test_a_carried_baseline_loses_a_right_that_only_the_daemon_has_given_it(tmp_path: Path) -> None:
    plan = Plan(verifies="op-0", carried=CarriedBaseline(packed="abcd", may_start=True))
    found = make(tmp_path).authorize(replace(JOB, vmid=101, plan=plan))
    assert not found.plan.carried.may_start


def test_a_job_gets_the_signatures_that_count_here(tmp_path: Path) -> None:
    extra = KeySignature(public_key=KEYS[2], signature=GOOD)
    found = make(tmp_path).authorize(replace(APPLY, signatures=[extra, *JOB.signatures], threshold=0))
    assert (found.signatures, found.threshold) == (JOB.signatures, 1)


@pytest.mark.parametrize(
    "job_id",
    ["", ".", "..", "../x", "/etc", "a/b", "-rf", ".new-x", "a\0", "a\n", "\u00e4", "a" * 129, "a b", "~"],
)
def test_no_id_is_a_path_or_an_option(job_id: str) -> None:
    with pytest.raises(VerbRefused):
        check_id(job_id)


@pytest.mark.parametrize(
    "forged",
    [
        {"vmid": 0},
        {"vmid": 99},
        {"vmid": -1},
        {"vmid": MAX_VMID + 1},
        {"timeout_seconds": 0},
        {"timeout_seconds": 86_401},
        {"output_cap": 0},
        {"output_cap": 1 << 40},
        {"argv": []},
        {"argv": ["--security-only", "--dry-run"]},
        {"argv": ["--dry-run", "a\0b"]},
        {"argv": ["--dry-run", "x" * (MAX_WORD + 1)]},
        {"argv": ["--dry-run", *["x"] * MAX_WORDS]},
        {"argv": ["--dry-run", *["x" * MAX_WORD] * 4]},
        {"claim": "a\nb"},
        {"claim": "x" * 65},
        {"job_id": "../../etc/cron.d/x"},
        {"script": bytes(SCRIPT_CAP + 1)},
    ],
    ids=lambda forged: repr(forged)[:40],
)
def test_a_forged_shape_is_refused(tmp_path: Path, forged: dict[str, Any]) -> None:
    assert refused(make(tmp_path), replace(JOB, **forged))[0] == "refused"


def test_a_script_must_be_what_its_checksum_says(tmp_path: Path) -> None:
    assert refused(make(tmp_path), replace(JOB, script=SCRIPT + b"id\n"))[0] == "checksum_mismatch"


@pytest.mark.parametrize(
    ("policy", "job", "word"),
    [
        ("modes = ['dry-run']", APPLY, "mode apply"),
        ("targets = [101]", JOB, "target host"),
        ("targets = ['host']", replace(JOB, vmid=101), "target 101"),
        ("scripts = []", JOB, "script with SHA-256"),
        ("times = ['sat,sun']\ntime_zone = 'UTC'", APPLY, "begin now"),
        (None, APPLY, "mode apply"),
        ("nonsense = 1", JOB, "not part of a policy"),
    ],
)
def test_the_owners_policy_is_asked_again(tmp_path: Path, policy: str | None, job: ScriptJob, word: str) -> None:
    outcome, sentence = refused(make(tmp_path, policy), job)
    assert outcome == "refused"
    assert word in sentence


def test_without_a_policy_only_dry_runs_are_begun(tmp_path: Path) -> None:
    job = replace(JOB, script=shipped.content("apt"), sha256=shipped.digests()["apt"], signatures=[])
    authorizer = make(tmp_path, None, [f"{KEYS[0]} control-plane"])
    assert authorizer.authorize(job).job_id == "op-1"
    assert "mode apply" in refused(authorizer, replace(job, dry_run=False, argv=[]))[1]


@pytest.mark.parametrize("name", ["policy.toml", "trusted-keys"])
def test_world_writable_policy_or_key_file_is_rejected(tmp_path: Path, name: str) -> None:
    authorizer = make(tmp_path)
    (tmp_path / name).chmod(0o666)
    assert "changed by others" in refused(authorizer, JOB)[1]


@pytest.mark.parametrize(
    ("signatures", "policy", "outcome"),
    [
        ([], "", "signature_missing"),
        ([(KEYS[2], GOOD)], "", "signature_missing"),
        ([(KEYS[0], BAD)], "", "signature_invalid"),
        ([(KEYS[0], GOOD)], "threshold = 2", "signature_missing"),
        ([(KEYS[0], GOOD), (KEYS[0], GOOD)], "threshold = 2", "signature_missing"),
        ([(KEYS[0], GOOD), (KEYS[1], BAD)], "threshold = 2", "signature_invalid"),
        ([(KEYS[0], "x")], "", "signature_unchecked"),
    ],
)
def test_signatures_are_checked_again(
    tmp_path: Path, signatures: list[tuple[str, str]], policy: str, outcome: str
) -> None:
    offered = [KeySignature(public_key=key, signature=made) for key, made in signatures]
    assert refused(make(tmp_path, policy), replace(JOB, signatures=offered, threshold=0))[0] == outcome


def test_without_keys_nothing_is_begun(tmp_path: Path) -> None:
    assert refused(make(tmp_path, keys=None), replace(JOB, threshold=0))[0] == "signature_missing"


def test_a_signature_of_another_script_does_not_count(tmp_path: Path) -> None:
    assert refused(make(tmp_path), replace(JOB, script_id="s-2"))[0] == "signature_invalid"


def test_failed_signature_check_gives_signature_unchecked(tmp_path: Path) -> None:
    def broken(_verb: VerifySignature) -> SignatureCheck:
        raise MachineError("No OpenSSL.")

    assert refused(make(tmp_path, verify=broken), JOB)[0] == "signature_unchecked"


def test_a_step_gets_the_limits_of_the_policy_whatever_the_daemon_sends(tmp_path: Path) -> None:
    authorizer = make(tmp_path, "commands = ['df']\ntargets = ['host']\n")
    request = authorizer.authorize_step(step("free", commands=["free"]))
    assert (request.commands, request.targets) == (["df"], ["host"])
    for scope in (CONTAINER, Scope(type="vm"), Scope(vmid=101)):
        with pytest.raises(VerbRefused):
            authorizer.authorize_step(step("df", scope=scope))


def test_commands_are_refused_if_the_policy_forbids_investigations(tmp_path: Path) -> None:
    with pytest.raises(VerbRefused, match="kind investigation"):
        make(tmp_path, "operations = ['patch']\n").authorize_step(step("df /"))


def test_describe_reports_keys_policy_and_problems(tmp_path: Path) -> None:
    found = make(tmp_path, "threshold = 3\n").describe()
    assert found.policy is not None
    assert (len(found.keys), found.keys_from, found.policy.file) == (2, "file", str(tmp_path / "policy.toml"))
    assert found.problem == "2 keys are trusted, but the policy requires 3."
    (tmp_path / "bare").mkdir()
    bare = make(tmp_path / "bare", None, None).describe()
    assert bare.policy is not None
    assert (bare.keys, bare.keys_from, bare.policy.modes, bare.policy.file) == ([], "nowhere", ["dry-run"], "")
    assert "names no keys" in bare.problem
    broken = make(tmp_path, "targets = [").describe()
    assert broken.policy is None
    assert "cannot be read" in broken.problem


def hook(**values: Any) -> HookScript:
    given = {"stage": "pre", "script_id": "s-1", "script": SCRIPT, "sha256": JOB.sha256, "threshold": 0}
    return HookScript(**{**given, "signatures": JOB.signatures, **values})


def test_hooks_are_judged_by_the_rules_of_scripts(tmp_path: Path) -> None:
    found = make(tmp_path).authorize(replace(APPLY, plan=Plan(hooks=[hook()])))
    assert found.plan is not None
    assert (found.plan.hooks[0].threshold, found.plan.hooks[0].signatures) == (1, JOB.signatures)


@pytest.mark.parametrize(
    ("plan", "outcome"),
    [
        (Plan(hooks=[hook(signatures=[])]), "signature_missing"),
        (Plan(hooks=[hook(script=b"#!/bin/sh\nid\n")]), "checksum_mismatch"),
        (Plan(hooks=[hook(timeout_seconds=0)]), "refused"),
        (Plan(hooks=[hook(argv=["a\0"])]), "refused"),
        (Plan(hooks=[hook()] * 17), "refused"),
        (Plan(probes=[Probe(kind="command", argv=["rm"])]), "refused"),
        (Plan(bake_seconds=-1), "refused"),
        (Plan(backup_storage="a/b"), "refused"),
    ],
)
def test_plan_cannot_bypass_signature_checks(tmp_path: Path, plan: Plan, outcome: str) -> None:
    assert refused(make(tmp_path), replace(APPLY, plan=plan))[0] == outcome


@pytest.mark.parametrize(
    "plan",
    [
        Plan(hooks=[hook()]),
        Plan(protect="prefer-snapshot", keep_snapshots=0, keep_snapshot_hours=0),
        Plan(protect="require-backup"),
        Plan(bake_seconds=60),
        Plan(rehearse=True),
        Plan(probes=[Probe(kind="load")]),
        Plan(probes=[Probe(kind="services")], dry_run_probes=True),
    ],
)
def test_a_dry_run_with_a_step_that_the_daemon_clears_is_refused(tmp_path: Path, plan: Plan) -> None:
    assert refused(make(tmp_path), replace(JOB, plan=plan))[0] == "refused"


def test_a_dry_run_may_have_the_settings_that_released_daemons_send(tmp_path: Path) -> None:
    plan = Plan(
        backup_max_age_hours=1,
        backup_storage="pbs",
        keep_backups=True,
        rollback="never",
        start_stopped=True,
        probes=[Probe(kind="services")],
        dry_run_probes=True,
        verifies="op-0",
        after_rollback=True,
        may_remedy=True,
        reboot="always",
        keep_snapshots=0,
        keep_snapshot_hours=0,
    )
    job = replace(JOB, plan=plan)
    assert make(tmp_path).authorize(job) == job


def test_a_patch_cannot_be_judged_by_the_baseline_of_another(tmp_path: Path) -> None:
    assert refused(make(tmp_path), replace(APPLY, plan=Plan(verifies="op-0")))[0] == "refused"


def release_order(**values: Any) -> StageUpdate:
    given = {
        "order_id": "update-1", "claim": "c", "release_id": "r-1", "version": "2.0", "sha256": "0" * 64, "path": "/x",
        "signatures": [KeySignature(public_key=KEYS[0], signature=GOOD)], "threshold": 0,
    }  # fmt: skip
    return StageUpdate(**{**given, **values})


@pytest.mark.rows("F7")
def test_release_needs_policy_permission_and_its_own_signatures(tmp_path: Path) -> None:
    def verify_release(verb: VerifySignature) -> SignatureCheck:
        return SignatureCheck(valid=verb.message == b"nanny-ops agent release v1\nr-1\n" + b"0" * 64 + b"\n")

    allowed = 'operations = ["update"]\n'
    authorizer = replace(make(tmp_path, allowed), verify=verify_release)
    authorized = authorizer.authorize_release(release_order())
    assert (authorized.threshold, len(authorized.signatures)) == (1, 1)
    stranger = [KeySignature(public_key=KEYS[2], signature=GOOD)]
    for wrong in ({"version": "../../x"}, {"path": "x"}, {"order_id": "../x"}, {"signatures": stranger}):
        with pytest.raises(VerbRefused):
            authorizer.authorize_release(release_order(**wrong))
    with pytest.raises(VerbRefused, match="not allow"):
        replace(make(tmp_path, ""), verify=verify_release).authorize_release(release_order())
    with pytest.raises(VerbRefused):  # a signature of a script
        make(tmp_path, allowed).authorize_release(release_order())


def test_switch_needs_policy_permission_and_valid_fields(tmp_path: Path) -> None:
    switch = SwitchUpdate(order_id="update-1", claim="c", sha256="0" * 64)
    make(tmp_path, 'operations = ["update"]\n').permit_switch(switch)
    with pytest.raises(VerbRefused, match="not allow"):
        make(tmp_path, "").permit_switch(switch)
    for wrong in (
        replace(switch, order_id="../x"),
        replace(switch, claim="x" * 65),
        replace(switch, sha256="x" * 64),
        ConfirmUpdate(order_id=""),
        EndUpdate(order_id="update-1", failed="x" * 2**20),
    ):
        with pytest.raises(VerbRefused):
            check_update(wrong)
    check_update(EndUpdate(order_id="update-1", failed="0" * 64))


def test_dry_run_only_policy_requires_a_dry_run_marker_in_the_script(tmp_path: Path) -> None:
    authorizer = make(tmp_path, "modes = ['dry-run']\n")
    assert authorizer.authorize(JOB).dry_run
    blunt = replace(JOB, script=b"#!/bin/sh\n", sha256=hashlib.sha256(b"#!/bin/sh\n").hexdigest())
    assert "has no line '# nanny-ops: dry-run'" in refused(authorizer, blunt)[1]
    assert "no guest is started" in refused(authorizer, replace(JOB, vmid=101, plan=Plan(start_stopped=True)))[1]
    assert "signed" in refused(make(tmp_path), blunt)[1]  # where it may change things, only its signatures count


def test_a_rollback_follows_from_patch_only_where_the_control_plane_may_sign(tmp_path: Path) -> None:
    job = RollbackJob(job_id="op-2", vmid=101, snapshot="nanny-20260304-ab12", operation_id="op-1", timeout_seconds=60)
    assert make(tmp_path, keys=[f"{KEYS[0]} control-plane"]).authorize(job) == job
    with pytest.raises(VerbRefused, match='add "rollback" to operations'):
        make(tmp_path, keys=[f"{KEYS[0]} offline"]).authorize(job)
    assert make(tmp_path, 'operations = ["rollback"]', [f"{KEYS[0]} offline"]).authorize(job) == job


@pytest.mark.parametrize("fields", [{"snapshot": "nanny-kept-1"}, {"backup_storage": "../local"}])
def test_a_rollback_takes_no_kept_state_and_no_malformed_storage(tmp_path: Path, fields: dict[str, str]) -> None:
    with pytest.raises(VerbRefused, match=r"kept state|malformed"):
        make(tmp_path, keys=[f"{KEYS[0]} control-plane"]).authorize(replace(GO_BACK, **fields))


def test_images_are_updated_and_removed_only_with_their_own_permission(tmp_path: Path) -> None:
    update = replace(APPLY, vmid=101, images=ImagePlan(update=True))
    doomed = Doomed(name="nanny-1", operation_id="op-1", images=["sha256:" + "0" * 64])
    prune = PruneJob(job_id="op-2", vmid=101, snapshots=[doomed], timeout_seconds=60)
    operations = 'operations = ["patch", "prune"]\n'
    assert "nanny-agent allow images" in refused(make(tmp_path, operations), update)[1]
    assert make(tmp_path, operations).authorize(prune).snapshots == [replace(doomed, images=[])]
    allowing = make(tmp_path, f"{operations}images = true")
    assert (allowing.authorize(update).images, allowing.authorize(prune)) == (update.images, prune)


def test_updaters_run_only_with_their_own_permission_in_a_patch_of_a_guest(tmp_path: Path) -> None:
    job = replace(APPLY, vmid=101, plan=Plan(), updaters=UpdaterPlan(run=True))
    assert "nanny-agent allow updaters" in refused(make(tmp_path, "# all patches"), job)[1]
    listing = replace(job, updaters=UpdaterPlan())
    assert make(tmp_path, "# all patches").authorize(listing) == listing
    allowing = make(tmp_path, "updaters = true")
    assert allowing.authorize(job) == job
    assert "never on the host" in refused(allowing, replace(job, vmid=None))[1]
    assert "only in a patch" in refused(allowing, replace(JOB, vmid=101, updaters=job.updaters))[1]


def test_only_the_policy_lets_a_snapshot_leave_out_bind_mounts(tmp_path: Path) -> None:
    job = replace(APPLY, vmid=101, plan=Plan(protect="prefer-snapshot", bind_snapshots=True))
    assert make(tmp_path, "# all patches").authorize(job).plan == Plan(protect="prefer-snapshot")
    assert make(tmp_path, "bind_snapshots = true").authorize(job) == job


def test_a_rehearsal_needs_its_own_key_in_the_policy(tmp_path: Path) -> None:
    job = replace(APPLY, vmid=101, plan=Plan(rehearse=True))
    assert "does not allow rehearsals" in refused(make(tmp_path, "# all patches"), job)[1]
    assert make(tmp_path, "rehearsals = true").authorize(job) == job
    assert "not rehearsed" in refused(make(tmp_path, "rehearsals = true"), replace(JOB, plan=job.plan))[1]


def test_a_task_that_undoes_a_patch_does_nothing_else(tmp_path: Path) -> None:
    allowing, job = make(tmp_path, WIDE), replace(APPLY, vmid=101, plan=UNDO)
    assert allowing.authorize(job) == job
    for more in ({"rehearse": True}, {"protect": "require-backup"}, {"hooks": [PRE_HOOK]}):
        assert "undoes a patch" in refused(allowing, replace(job, plan=replace(UNDO, **more)))[1]


def upgrade_job(script: bytes, *hooks: HookScript) -> ScriptJob:
    plan = Plan(release_upgrade=ReleaseUpgrade(), hooks=list(hooks))
    return replace(APPLY, vmid=101, script=script, sha256=hashlib.sha256(script).hexdigest(), signatures=[], plan=plan)


def test_a_release_upgrade_needs_its_own_permission_and_no_signature(tmp_path: Path) -> None:
    job = upgrade_job(release_script())
    assert "release-upgrade" in refused(make(tmp_path), job)[1]
    assert make(tmp_path, 'operations = ["release-upgrade"]').authorize(job).threshold == 0


@pytest.mark.parametrize(("seconds", "is_allowed"), [(-1, False), (MAX_SECONDS, True), (MAX_SECONDS + 1, False)])
def test_the_strict_policy_lets_an_upgrade_wait_for_a_bounded_time(
    tmp_path: Path, seconds: int, is_allowed: bool
) -> None:
    authorizer, job = (
        make(tmp_path, 'operations = ["release-upgrade"]\nown_scripts = []'),
        upgrade_job(release_script()),
    )
    plan = replace(job.plan, release_upgrade=ReleaseUpgrade(wait_for_repair_seconds=seconds))
    job = replace(job, argv=["--release=13"], plan=plan)
    if is_allowed:
        assert authorizer.authorize(job).plan == plan
    else:
        assert "out of bounds" in refused(authorizer, job)[1]


def test_the_permission_of_a_release_upgrade_covers_no_other_script(tmp_path: Path) -> None:
    authorizer = make(tmp_path, 'operations = ["patch", "release-upgrade"]')
    assert "installed with the agent" in refused(authorizer, upgrade_job(SCRIPT))[1]
    unsigned = HookScript(stage="pre", script_id="s-1", script=SCRIPT, sha256=JOB.sha256)
    assert refused(authorizer, upgrade_job(release_script(), unsigned))[0] == "signature_missing"


def test_only_the_policy_adds_folders(tmp_path: Path) -> None:
    widened = replace(step("cat /srv/data/x"), folders=("/srv/data",))
    assert make(tmp_path, "folders = ['/opt/app']\n").authorize_step(widened).folders == ("/opt/app",)
    assert make(tmp_path, "# all patches").authorize_step(widened).folders == ()


GO_BACK = RollbackJob(
    job_id="r", vmid=101, snapshot="nanny-1", operation_id="op-1", timeout_seconds=rollback.MAX_TIMEOUT
)
OURS = Doomed(name="nanny-1", operation_id="op-1")
REMOVE = PruneJob(job_id="p", vmid=101, snapshots=[OURS] * prune.MAX_SNAPSHOTS, timeout_seconds=prune.MAX_TIMEOUT)
WITH_UPDATERS = replace(APPLY, vmid=101, plan=Plan(), updaters=UpdaterPlan(run=True))
UNDO = Plan(undo=Undo(patch_id="op-0"))
PRE_HOOK = HookScript(stage="pre", script_id="s-1", script=SCRIPT, sha256=JOB.sha256, signatures=JOB.signatures)
NEXT_RELEASE = replace(
    APPLY,
    vmid=101,
    script=release_script(),
    sha256=hashlib.sha256(release_script()).hexdigest(),
    plan=Plan(release_upgrade=ReleaseUpgrade()),
)
WIDE = (
    f'operations = ["patch", "prune", "rollback", "reboot", "{RELEASE_UPGRADE}"]\nupdaters = true\nrehearsals = true\n'
)


@pytest.mark.parametrize("limit", ["read_only = [101]", 'targets = ["host"]', 'times = ["sat"]'])
@pytest.mark.parametrize("job", [GO_BACK, REMOVE, WITH_UPDATERS, NEXT_RELEASE])
def test_each_change_of_a_guest_obeys_the_targets_and_times(tmp_path: Path, job: Job, limit: str) -> None:
    make(tmp_path, WIDE + "targets = [101]").authorize(job)
    assert "local policy" in refused(make(tmp_path, WIDE + limit), job)[1]


def test_a_host_that_is_read_only_is_not_rebooted(tmp_path: Path) -> None:
    job = RebootJob(job_id="r", vmid=None, reason="", timeout_seconds=300)
    assert "target host" in refused(make(tmp_path, WIDE + 'read_only = ["host"]'), job)[1]


@pytest.mark.parametrize(
    ("job", "change"),
    [
        (GO_BACK, {"snapshot": "mine"}),
        (GO_BACK, {"operation_id": ""}),
        (GO_BACK, {"timeout_seconds": rollback.MAX_TIMEOUT + 1}),
        (REMOVE, {"snapshots": [OURS, replace(OURS, name="mine")]}),
        (REMOVE, {"snapshots": [replace(OURS, operation_id="")]}),
        (REMOVE, {"snapshots": [OURS, *REMOVE.snapshots]}),
        (REMOVE, {"timeout_seconds": prune.MAX_TIMEOUT + 1}),
        (WITH_UPDATERS, {"plan": None}),
        (WITH_UPDATERS, {"plan": UNDO}),
        (WITH_UPDATERS, {"dry_run": True, "argv": ["--dry-run"]}),
        (NEXT_RELEASE, {"updaters": UpdaterPlan(run=True)}),
        (NEXT_RELEASE, {"plan": replace(UNDO, release_upgrade=ReleaseUpgrade())}),
        (replace(APPLY, vmid=101, plan=UNDO), {"plan": replace(UNDO, hooks=[PRE_HOOK])}),
        (replace(APPLY, vmid=101, images=ImagePlan()), {"images": ImagePlan(update=True)}),
    ],
)
def test_an_allowed_job_is_refused_for_one_wrong_field(tmp_path: Path, job: Job, change: dict[str, Any]) -> None:
    authorizer = make(tmp_path, WIDE)
    authorizer.authorize(job)
    assert refused(authorizer, replace(job, **change))[0] == "refused"


def test_a_hook_must_be_among_the_listed_scripts(tmp_path: Path) -> None:
    other = replace(PRE_HOOK, script=b"", sha256=hashlib.sha256(b"").hexdigest())
    authorizer = make(tmp_path, f'scripts = ["{JOB.sha256}"]')
    assert other.sha256 in refused(authorizer, replace(APPLY, plan=Plan(hooks=[other])))[1]


def test_a_dry_run_starts_no_guest_outside_the_times(tmp_path: Path) -> None:
    authorizer = make(tmp_path, 'times = ["sat"]')
    authorizer.authorize(replace(JOB, vmid=101, plan=Plan()))
    assert "no guest is started" in refused(authorizer, replace(JOB, vmid=101, plan=Plan(start_stopped=True)))[1]


def test_a_drain_moves_only_guests_that_the_policy_allows(tmp_path: Path) -> None:
    authorizer = make(tmp_path, 'operations = ["drain"]\ntargets = ["host", "101"]')
    spec = DrainSpec(action="evacuate", maintenance_id="m-1", guests=[101])
    job = DrainJob(job_id="op-1", spec=spec, timeout_seconds=60)
    assert authorizer.authorize(job) == job
    with pytest.raises(VerbRefused, match="the target 102"):
        authorizer.authorize(replace(job, spec=replace(spec, guests=[101, 102])))


ALLOWS_ALL = WIDE.replace('"reboot"', '"reboot", "restart", "drain"') + "images = true\n"
EVACUATION = DrainSpec(action="evacuate", maintenance_id="m-1", guests=[101])
OTHER_CHANGES = {
    "patch": replace(APPLY, vmid=101),
    "images": replace(APPLY, vmid=101, plan=Plan(), images=ImagePlan(update=True)),
    "downgrade": replace(APPLY, vmid=101, plan=Plan(downgrade=Downgrade(packages=["nginx"]))),
    "rehearsal": replace(APPLY, vmid=101, plan=Plan(rehearse=True)),
    "undo": replace(APPLY, vmid=101, plan=UNDO),
    "reboot": RebootJob(job_id="r", vmid=101, reason="", timeout_seconds=300),
    "forced reboot": RebootJob(job_id="r", vmid=101, reason="", timeout_seconds=300, force=True),
    "restart": RestartJob(job_id="r", vmid=101, unit="app.service", timeout_seconds=60),
    "unattended rollback": replace(GO_BACK, is_unattended=True),
    "evacuation": DrainJob(job_id="d", spec=EVACUATION, timeout_seconds=60),
}


@pytest.mark.parametrize("limit", ["read_only = [101]", 'targets = ["host"]', 'times = ["sat"]'])
@pytest.mark.parametrize("kind", OTHER_CHANGES)
def test_the_limits_of_the_policy_bind_every_other_kind_of_change(tmp_path: Path, kind: str, limit: str) -> None:
    make(tmp_path, ALLOWS_ALL + 'targets = ["host", 101]').authorize(OTHER_CHANGES[kind])
    assert "local policy" in refused(make(tmp_path, ALLOWS_ALL + limit), OTHER_CHANGES[kind])[1]


@pytest.mark.parametrize("limit", ["targets = []", "modes = []", "operations = []"])
@pytest.mark.parametrize("job", [APPLY, GO_BACK, NEXT_RELEASE], ids=["patch", "rollback", "release upgrade"])
def test_an_empty_list_in_the_policy_allows_nothing(tmp_path: Path, job: Job, limit: str) -> None:
    policy = limit if limit.startswith("operations") else WIDE + limit
    assert "local policy" in refused(make(tmp_path, policy), job)[1]


@pytest.mark.parametrize("job", [APPLY, NEXT_RELEASE], ids=["patch", "release upgrade"])
def test_every_hook_of_an_order_must_be_a_listed_script(tmp_path: Path, job: ScriptJob) -> None:
    authorizer = make(tmp_path, WIDE + f'scripts = ["{JOB.sha256}"]')
    unlisted = replace(PRE_HOOK, script=b"id", sha256=hashlib.sha256(b"id").hexdigest())
    plan = job.plan or Plan()
    authorizer.authorize(replace(job, plan=replace(plan, hooks=[PRE_HOOK, PRE_HOOK])))
    assert unlisted.sha256 in refused(authorizer, replace(job, plan=replace(plan, hooks=[PRE_HOOK, unlisted])))[1]


@pytest.mark.parametrize(
    "job",
    [
        replace(APPLY, vmid=101, plan=Plan(rehearse=True)),
        replace(NEXT_RELEASE, plan=replace(NEXT_RELEASE.plan, rehearse=True)),
    ],
    ids=["patch", "release upgrade"],
)
def test_no_kind_of_order_gets_a_clone_unless_the_policy_allows_rehearsals(tmp_path: Path, job: ScriptJob) -> None:
    make(tmp_path, WIDE).authorize(job)
    assert "rehearsals" in refused(make(tmp_path, WIDE.replace("rehearsals = true", "")), job)[1]


@pytest.mark.parametrize("allows_images", [True, False])
def test_a_prune_may_remove_images_only_if_the_policy_allows_images(tmp_path: Path, allows_images: bool) -> None:
    job = replace(REMOVE, snapshots=[OURS, replace(OURS, name="nanny-2", images=["sha256:" + "1" * 64])])
    allowed = make(tmp_path, ALLOWS_ALL if allows_images else WIDE).authorize(job)
    assert [bool(item.images) for item in allowed.snapshots] == [False, allows_images]


def test_a_prune_is_refused_if_its_last_snapshot_has_a_foreign_name(tmp_path: Path) -> None:
    job = replace(REMOVE, snapshots=[OURS, replace(OURS, name="before-upgrade")])
    assert "not a snapshot of nanny-ops" in refused(make(tmp_path, WIDE), job)[1]


@pytest.mark.parametrize(
    "job",
    [
        RebootJob(job_id="op-1", vmid=101, reason="", timeout_seconds=600),
        RollbackJob(job_id="op-1", vmid=101, snapshot="nanny-1", operation_id="op-0", timeout_seconds=60),
        PruneJob(job_id="op-1", vmid=101, snapshots=[Doomed(name="nanny-1", operation_id="op-0")], timeout_seconds=60),
        UnpinJob(job_id="op-1", vmid=101, keep=[], timeout_seconds=60),
        DrainJob(job_id="op-1", spec=DrainSpec(action="reboot-check", maintenance_id="m-1"), timeout_seconds=60),
    ],
    ids=lambda job: job.kind,
)
def test_a_policy_that_cannot_be_read_allows_no_kind_of_job(tmp_path: Path, job: Job) -> None:
    policy = 'operations = ["reboot", "rollback", "prune", "unpin"]\n'
    assert make(tmp_path, policy).authorize(job).job_id == "op-1"
    assert refused(make(tmp_path, f"{policy}targets = ["), job)[0] == "refused"


@pytest.mark.parametrize("is_allowed", [True, False])
def test_only_the_policy_allows_a_trial_boot_and_only_that_of_the_node(tmp_path: Path, is_allowed: bool) -> None:
    authorizer = make(tmp_path, f'operations = ["reboot"]\nkernel_trials = {str(is_allowed).lower()}')
    job = RebootJob(job_id="op-1", vmid=None, reason="", timeout_seconds=600, kernel_trial=True)
    assert (authorizer.authorize(job).kernel_trial_refusal == "") is is_allowed
    assert refused(authorizer, replace(job, vmid=101))[0] == "refused"


@pytest.mark.parametrize("is_allowed", [True, False])
@pytest.mark.parametrize(
    "job",
    [
        UnpinJob(job_id="op-1", vmid=101, keep=[], timeout_seconds=60),
        RollbackJob(job_id="op-1", vmid=101, snapshot="nanny-1", operation_id="op-0", timeout_seconds=60),
    ],
    ids=lambda job: job.kind,
)
def test_only_the_policy_allows_new_pins(tmp_path: Path, job: UnpinJob | RollbackJob, is_allowed: bool) -> None:
    authorizer = make(tmp_path, f'operations = ["patch", "rollback"]\ndowngrades = {str(is_allowed).lower()}')
    assert authorizer.authorize(replace(job, forbids_pins=is_allowed)).forbids_pins is not is_allowed
