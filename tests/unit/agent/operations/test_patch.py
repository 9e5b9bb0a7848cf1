"""A patch order: verified before it runs, refused by name, delivered whole."""

import asyncio
import contextlib
import hashlib
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.agent.operations.patch import TRUNCATED_BYTES, Patch
from nanny_ops.agent.order import OFFLINE_SINCE, Finding, Order, Refused, State
from nanny_ops.errors import DiskFull, MachineError, Rejected, Unreachable, VerbRefused
from nanny_ops.machine.interface.plan import CarriedBaseline
from nanny_ops.machine.interface.verbs import GetJob, JobPhase, StartJob
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol.before_patch import BeforePatch
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.text.times import parse
from tests.fakes.control_plane import NOON, SCRIPT, FakeControlPlane, make_context, patch_record, refuse
from tests.fakes.machine_client import FakeMachineClient, result
from tests.fakes.policies import with_own_scripts

pytestmark = pytest.mark.safeguard


class FreeDesk:
    """Nobody cancels, everybody wants it."""

    def __init__(self) -> None:
        self.cancelled = asyncio.Event()
        self.told: list[str] = []
        self.order = Order(id="op-1", kind="patch", record={}, claim="mine", lease=3)
        #: What the answer changes that lets the order begin.
        self.amended: dict[str, Any] = {}

    async def look_for_guest(self) -> None:
        pass

    async def begin(self) -> None:
        self.told.append("begin")

    def adopt(self, claim: str) -> None:
        self.order = replace(self.order, claim=claim)

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        self.told.append("held")
        yield

    async def remark(self, sentence: str) -> None:
        if sentence:
            self.told.append(sentence)

    def started(self) -> None:
        self.told.append("started")


class Bench:
    """One patch operation and its surroundings."""

    def __init__(self, tmp_path: Path) -> None:
        self.plane, self.machine, self.session = FakeControlPlane(), FakeMachineClient(tmp_path), FreeDesk()
        self.policy = with_own_scripts()
        #: Whether five minutes go by while the control plane is asked.
        self.late = False

    def run(self, state: State = State.ACKED, **values: Any) -> Finding:
        return self.do(lambda patch, order: patch.execute(order, self.session), state, **values)

    def do(self, work: Any, state: State = State.ACKED, **values: Any) -> Any:
        async def go() -> Any:
            context = make_context(self.plane, self.machine, policy=self.policy)
            minutes = timedelta(minutes=5)
            if self.late:
                context = replace(context, now=lambda: NOON + (minutes if self.session.told else timedelta()))
            order = Order(id="op-1", kind="patch", record=patch_record(**values), state=state)
            self.session.order = replace(self.session.order, record={**order.record, **self.session.amended})
            try:
                return await work(Patch(context), order)
            finally:
                await context.client.close()

        return asyncio.run(go())

    def refusal(self, **values: Any) -> Outcome:
        with pytest.raises(Refused) as refused:
            self.run(**values)
        assert refused.value.finding.reason
        assert not self.machine.starts
        return refused.value.finding.outcome


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    return Bench(tmp_path)


def test_the_script_is_verified_and_handed_over_with_its_arguments(bench: Bench) -> None:
    finding = bench.run(
        script_args="--verbose 'two words' $(reboot)",
        exclude=["a", "b"],
        only=["c"],
        security_only=True,
        lxc_id="lxc-100",
        vmid="100",
    )
    job = bench.machine.started[0]
    assert job.argv == [
        "--dry-run",
        "--exclude=a,b",
        "--only=c",
        "--security-only",
        "--verbose",
        "two words",
        "$(reboot)",
    ]
    assert (job.vmid, job.script, job.sha256) == (100, SCRIPT, hashlib.sha256(SCRIPT).hexdigest())
    assert (job.job_id, job.timeout_seconds, job.dry_run) == ("op-1", 60, True)
    assert (finding.outcome, finding.duration, finding.exit_code) == (Outcome.OK, 2000, 0)
    assert bench.session.told == ["begin", "started", "held"]


@pytest.mark.rows("G0-PT-10")
def test_exclusions_from_the_begin_response_are_passed_to_the_script(bench: Bench) -> None:
    bench.session.amended = {"exclude": ["a", "c"]}
    bench.run(exclude=["a", "b"])
    assert bench.machine.started[0].argv == ["--dry-run", "--exclude=a,c"]


def test_a_later_check_gets_the_baseline_with_the_rights_of_the_policy(bench: Bench) -> None:
    bench.session.order = replace(bench.session.order, before_patch=BeforePatch(baseline="abcd", is_rolled_back=True))
    bench.run(vmid="100", dry_run_probes=True, verifies="op-0")
    plan = bench.machine.started[0].plan
    assert plan.carried == CarriedBaseline(packed="abcd", may_start=False, may_read_logs=True)
    assert plan.after_rollback


def test_the_baseline_of_a_patch_is_delivered(bench: Bench) -> None:
    bench.do(deliver(Finding(outcome=Outcome.OK, baseline="abcd")))
    assert bench.plane.results["op-1"][0]["metadata"]["baseline"] == "abcd"


def test_a_script_that_is_not_the_promised_one_is_not_run(bench: Bench) -> None:
    bench.plane.sha256 = "0" * 64
    assert bench.refusal() is Outcome.CHECKSUM_MISMATCH
    assert bench.session.told == []


def test_outside_its_times_a_change_is_refused_and_a_dry_run_is_not(bench: Bench) -> None:
    bench.policy = with_own_scripts(times=parse(["22:00-05:00"], "UTC"))
    assert bench.refusal(mode="apply") is Outcome.REFUSED
    assert bench.plane.requests == []
    assert bench.run(mode="dry-run").outcome is Outcome.OK


def test_a_change_whose_time_ends_while_the_control_plane_is_asked_does_not_begin(bench: Bench) -> None:
    bench.policy = with_own_scripts(times=parse(["12:00-12:01"], "UTC"))
    bench.late = True
    assert bench.refusal(mode="apply") is Outcome.REFUSED
    assert bench.session.told == ["begin"]


def test_a_script_that_no_trusted_key_has_signed_is_not_run(bench: Bench) -> None:
    bench.policy = with_own_scripts(signatures="control-plane")
    assert bench.refusal() is Outcome.SIGNATURE_MISSING
    assert bench.session.told == []
    assert ("GET", "/api/patches/apt/signature") in bench.plane.requests


@pytest.mark.parametrize("end", ["/script", "/sha256"])
def test_missing_script_gives_script_unknown(bench: Bench, end: str) -> None:
    bench.plane.rules.append(lambda request: refuse(404) if request.url.path.endswith(end) else None)
    assert bench.refusal() is Outcome.SCRIPT_UNKNOWN


@pytest.mark.parametrize(
    "values",
    [
        {"lxc_id": "lxc-100", "vmid": "101"},
        {"vmid": "everything"},
        {"script_url": "https://evil.example/script"},
        {"script_url": "//evil.example/script"},
        {"script_args": "it's"},
        {"script_args": "a\0b"},
        {"mode": "destroy"},
        {"exclude": "nginx"},
    ],
)
def test_orders_that_make_no_sense_are_refused(bench: Bench, values: dict[str, Any]) -> None:
    assert bench.refusal(**values) is Outcome.REFUSED


def test_local_policy_refuses_a_target_that_it_does_not_list(bench: Bench) -> None:
    bench.policy = with_own_scripts(targets=frozenset({"100"}))
    assert bench.refusal() is Outcome.REFUSED
    assert bench.run(vmid="100").outcome is Outcome.OK


def test_two_spellings_of_one_guest_are_one_target(bench: Bench) -> None:
    async def target(patch: Patch, order: Order) -> str:
        return patch.target(order)

    assert bench.do(target, lxc_id="lxc/100", vmid="100") == bench.do(target, vmid="100") == "100"
    assert bench.do(target) == "host"


@pytest.mark.parametrize(
    ("wrong", "outcome"),
    [
        (DiskFull(), Outcome.DISK_FULL),
        (MachineError("no"), Outcome.AGENT_ERROR),
        (VerbRefused("no"), Outcome.REFUSED),
        (VerbRefused("no", outcome="signature_missing"), Outcome.SIGNATURE_MISSING),
        (VerbRefused("no", outcome="of a later release"), Outcome.REFUSED),
    ],
)
def test_a_job_that_could_not_be_prepared_has_a_named_outcome(bench: Bench, wrong: Exception, outcome: Outcome) -> None:
    def fail(_verb: Any) -> Any:
        raise wrong

    bench.machine.answers[StartJob] = fail
    assert bench.refusal() is outcome


def test_a_job_whose_start_only_seemed_to_fail_is_followed(bench: Bench) -> None:
    def start(verb: Any) -> Any:
        bench.machine._start(verb)
        raise MachineError("too slow")

    bench.machine.answers[StartJob] = start
    assert bench.run().outcome is Outcome.OK
    assert bench.machine.starts["op-1"] == 1


def test_a_job_that_is_prepared_and_never_begins_is_left_for_later(bench: Bench) -> None:
    bench.machine.answers[StartJob] = lambda verb: (
        bench.machine.jobs.update({"op-1": [JobPhase.READY, 0, None, ""]}) or bench.machine.state("op-1")
    )
    with pytest.raises(MachineError, match="did not start"):
        bench.run()


def test_a_job_that_vanishes_is_unknown(bench: Bench) -> None:
    looks = []

    def look(verb: Any) -> Any:
        looks.append(verb)
        if len(looks) == 3:
            bench.machine.jobs.clear()
        return bench.machine.state(verb.job_id)

    bench.machine.answers[GetJob] = look
    assert bench.run().outcome is Outcome.UNKNOWN
    assert bench.machine.starts["op-1"] == 1


def test_a_begun_job_that_is_gone_is_unknown_and_not_run(bench: Bench) -> None:
    with pytest.raises(Refused) as refused:
        bench.run(State.STARTED)
    assert refused.value.finding.outcome is Outcome.UNKNOWN
    assert not bench.machine.starts


def test_a_job_that_never_ends_is_given_up_in_the_end(bench: Bench) -> None:
    bench.machine.looks = 1_000_000
    finding = bench.run(timeout_seconds=1)
    assert finding.outcome is Outcome.UNKNOWN


def test_an_outcome_from_a_newer_machine_is_not_invented(bench: Bench) -> None:
    bench.machine.outcome = result("brand_new", reason="why")
    finding = bench.run()
    assert (finding.outcome, finding.reason) == (Outcome.AGENT_ERROR, "why")


def test_a_control_plane_that_is_away_leaves_the_order_for_later(bench: Bench) -> None:
    bench.plane.rules.append(lambda _request: refuse(503))
    with pytest.raises(Unreachable):
        bench.run()
    assert not bench.machine.starts


def test_live_output_travels_while_the_script_runs(bench: Bench) -> None:
    bench.machine.looks = 4
    bench.run()
    assert {"stream": "stdout", "offset": 0, "text": "stdout of op-1\n"} in bench.plane.chunks


def deliver(finding: Finding) -> Any:
    return lambda patch, order: patch.deliver(order, finding)


def test_result_metadata_has_the_documented_fields(bench: Bench) -> None:
    finding = bench.run(lxc_id="lxc-100")
    bench.do(deliver(finding), lxc_id="lxc-100")
    parts = bench.plane.results["op-1"][0]
    metadata = parts["metadata"]
    expected = {
        "operation_id": "op-1",
        "success": True,
        "duration": 2000,
        "lxc_id": "lxc-100",
        "outcome": "ok",
        "exit_code": 0,
    }
    assert expected.items() <= metadata.items()
    assert metadata["timestamp"] == "2026-01-01T00:00:02.000Z"
    assert metadata["package_list"][0]["name"] == "nginx"
    assert metadata["package_list"][0]["old_version"] == "1"
    assert (parts["stdout"], parts["stderr"]) == (b"stdout of op-1\n", b"stderr of op-1\n")


def test_a_refusal_is_delivered_with_empty_outputs(bench: Bench) -> None:
    bench.do(deliver(Finding(outcome=Outcome.CHECKSUM_MISMATCH, reason="because")))
    parts = bench.plane.results["op-1"][0]
    assert parts["metadata"]["success"] is False
    assert parts["metadata"]["timestamp"] == "2026-01-01T12:00:00.000Z"
    assert (parts["stdout"], parts["stderr"]) == (b"", b"")


@pytest.mark.rows("R4")
def test_outputs_too_large_are_sent_in_part(bench: Bench, tmp_path: Path) -> None:
    big = tmp_path / "big"
    big.write_bytes(b"x" * (TRUNCATED_BYTES + 1000))

    def small_only(request: httpx.Request) -> httpx.Response | None:
        return (
            refuse(413)
            if len(request.content) > TRUNCATED_BYTES + 5000 or b'"stdout_truncated":false' in request.content
            else None
        )

    bench.plane.rules.append(small_only)
    bench.do(deliver(Finding(outcome=Outcome.OK, stdout_path=str(big))))
    parts = bench.plane.results["op-1"][0]
    assert len(parts["stdout"]) == TRUNCATED_BYTES
    assert parts["metadata"]["stdout_truncated"] is True


def test_rejected_result_delivery_raises(bench: Bench) -> None:
    bench.plane.rules.append(lambda _request: refuse(400))
    with pytest.raises(Rejected):
        bench.do(deliver(Finding(outcome=Outcome.OK)))


MANY = Finding(outcome=Outcome.SCRIPT_FAILED, reason="why", packages=[PackageChange(name="a", version="1")])


@pytest.mark.parametrize("status", [400, 413, 422])
def test_an_outcome_arrives_even_if_nothing_else_is_taken(bench: Bench, tmp_path: Path, status: int) -> None:
    """Whatever the control plane, or a proxy before it, dislikes about a result: that the script failed is told."""
    out = tmp_path / "out"
    out.write_text("text")

    def picky(request: httpx.Request) -> httpx.Response | None:
        return refuse(status) if b"text\r\n" in request.content or b'"name":"a"' in request.content else None

    bench.plane.rules.append(picky)
    bench.do(deliver(replace(MANY, stdout_path=str(out))))
    metadata = bench.plane.results["op-1"][0]["metadata"]
    assert (metadata["outcome"], metadata["package_list"], metadata["stdout_truncated"]) == ("script_failed", [], True)
    assert metadata["reason"].startswith("why")
    assert str(status) in metadata["reason"]


def test_expired_token_raises_instead_of_refusing_the_order(bench: Bench) -> None:
    bench.plane.rules.append(lambda request: refuse(401, "token_expired") if request.method == "GET" else None)
    with pytest.raises(Rejected):
        bench.run()
    assert not bench.machine.starts


@pytest.mark.parametrize("seconds", [-5000, 0])
def test_zero_or_negative_timeout_still_runs_the_order(bench: Bench, seconds: int) -> None:
    assert bench.run(timeout_seconds=seconds).outcome is Outcome.OK


def test_images_are_updated_only_if_the_policy_allows_that_and_are_always_watched(bench: Bench) -> None:
    order = {"mode": "apply", "update_images": True, "images": {}, "lxc_id": "lxc-100", "vmid": "100"}
    assert bench.refusal(**order) is Outcome.REFUSED
    bench.policy = with_own_scripts(images=True)
    bench.run(**order)
    job = bench.machine.started[0]
    assert (job.images.update, [probe.kind for probe in job.plan.probes]) == (True, ["services"])


@pytest.mark.parametrize("stacks", [True, False])
def test_a_job_updates_portainers_stacks_only_if_its_order_says_so(bench: Bench, stacks: bool) -> None:
    bench.policy = with_own_scripts(images=True)
    bench.run(mode="apply", update_images=True, portainer_stacks=stacks, images={}, lxc_id="lxc-100", vmid="100")
    assert bench.machine.started[0].images.portainer_stacks is stacks


def test_updaters_run_only_if_the_policy_allows_that_and_are_always_watched(bench: Bench) -> None:
    order = {"mode": "apply", "run_updaters": True, "updaters": {}, "lxc_id": "lxc-100", "vmid": "100"}
    assert bench.refusal(**order) is Outcome.REFUSED
    bench.policy = with_own_scripts(updaters=True)
    bench.run(**order, exclude=["app:wiki", "vim"])
    job = bench.machine.started[0]
    assert job.updaters.run
    assert job.updaters.held == ["app:wiki"]
    assert "--exclude=vim" in job.argv
    assert [probe.kind for probe in job.plan.probes] == ["services"]


def test_a_host_gets_its_packages_and_no_updater(bench: Bench) -> None:
    bench.run(mode="apply", run_updaters=True, updaters={"run": True}, lxc_id="", vmid="")
    assert bench.machine.started[0].updaters is None


def test_a_task_that_undoes_a_patch_has_no_dry_run_and_only_the_health_check(bench: Bench) -> None:
    order = {"undo": {"patch_id": "op-0"}, "lxc_id": "lxc-100", "vmid": "100", "save_packages": True}
    assert bench.refusal(**order, mode="dry-run") is Outcome.REFUSED
    bench.run(**order, mode="apply", protect="require-snapshot", probes=[{"kind": "unit", "unit": "a.service"}])
    plan = bench.machine.started[0].plan
    assert (plan.undo.patch_id, plan.protect, plan.save_packages) == ("op-0", "none", True)
    assert [probe.kind for probe in plan.probes] == ["services"]


UPGRADE: dict[str, Any] = {"mode": "apply", "vmid": "100", "release_upgrade": {"to": "13"}}
MAY_UPGRADE = with_own_scripts(operations=frozenset({"release-upgrade"}))


@pytest.mark.parametrize(("overrides", "protect"), [([], "require-snapshot"), (["no-snapshot"], "prefer-snapshot")])
def test_a_release_upgrade_runs_the_agents_own_script_with_a_snapshot_and_the_health_check(
    bench: Bench, overrides: list[str], protect: str
) -> None:
    bench.policy = MAY_UPGRADE
    bench.run(**UPGRADE | {"release_upgrade": {"overrides": overrides}}, exclude=["a"], script_args="--autoremove")
    job = bench.machine.started[0]
    assert (job.script, job.argv) == (release_script(), ["--release=13", "--lock-timeout=300", "--exclude=a"])
    assert job.plan is not None
    assert (job.plan.protect, [probe.kind for probe in job.plan.probes]) == (protect, ["services"])


@pytest.mark.parametrize(
    ("policy", "values"),
    [
        (with_own_scripts(), {}),
        (replace(MAY_UPGRADE, modes=frozenset({"dry-run"})), {}),
        (replace(MAY_UPGRADE, read_only=frozenset({"100"})), {}),
        (MAY_UPGRADE, {"vmid": ""}),
        (MAY_UPGRADE, {"mode": "dry-run"}),
        (MAY_UPGRADE, {OFFLINE_SINCE: "2026-01-01T00:00:00Z"}),
        (MAY_UPGRADE, {"probes": [{"kind": "command", "argv": ["true"]}]}),
    ],
    ids=["default policy", "only dry runs", "read-only guest", "host", "dry run", "schedule", "probe command"],
)
def test_a_release_upgrade_is_refused_outside_its_permission(
    bench: Bench, policy: Policy, values: dict[str, Any]
) -> None:
    bench.policy = policy
    assert bench.refusal(**UPGRADE | values) is Outcome.REFUSED


def test_the_job_gets_the_terms_that_forbid_a_rollback_or_a_removal(bench: Bench) -> None:
    terms = {"protect": "require-backup", "rollback": "never", "keep_backups": True, "backup_max_age_hours": 2}
    bench.run(mode="apply", snapshot_keep=5, snapshot_max_age_hours=500, **terms)
    plan = bench.machine.started[0].plan
    assert {name: getattr(plan, name) for name in terms} == terms
    assert (plan.keep_snapshots, plan.keep_snapshot_hours, plan.start_stopped) == (5, 500, False)


@pytest.mark.parametrize("terms", [{"mode": "apply"}, {"mode": "dry-run", "update_images": True, "run_updaters": True}])
def test_applications_are_only_listed_unless_a_patch_asks_for_more(bench: Bench, terms: dict[str, Any]) -> None:
    bench.run(images={"update": True}, updaters={"run": True}, lxc_id="lxc-100", vmid="100", **terms)
    job = bench.machine.started[0]
    assert not job.images.update
    assert not job.updaters.run


def test_holds_that_come_with_the_start_reach_images_and_updaters(bench: Bench) -> None:
    bench.session.amended = {"exclude": ["image:nginx", "app:wiki"]}
    bench.run(mode="apply", images={}, updaters={}, lxc_id="lxc-100", vmid="100")
    job = bench.machine.started[0]
    assert job.images.held == ["image:nginx"]
    assert job.updaters.held == ["app:wiki"]


@pytest.mark.parametrize(("terms", "saves"), [({"save_packages": True}, True), ({}, False)], ids=["0.7.0", "earlier"])
def test_an_offline_order_saves_packages_if_its_control_plane_can_downgrade(
    bench: Bench, terms: dict[str, Any], saves: bool
) -> None:
    bench.run(mode="apply", probes=[{"kind": "services"}], **terms, **{OFFLINE_SINCE: "2026-01-01T00:00:00Z"})
    assert bench.machine.started[0].plan.save_packages is saves
