"""A guest is checked on another node against the baseline that its patch has sent, which may be forged on its way."""

import base64
import json
import os
import zlib
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import CarriedBaseline, Plan
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.procedure import target_network
from nanny_ops.machine.procedure.health import baseline_transfer
from nanny_ops.machine.procedure.health.answer import Answer, Outcome
from nanny_ops.machine.procedure.health.baseline import MAX_EARLIER, Baseline, BaselineStore
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.watcher import Watcher
from nanny_ops.machine.procedure.network_probe import Checked
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.before_patch import MAX_BASELINE
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import UNIT, Play, ended

PROBES = [Probe(kind="services"), UNIT]
FOREVER = 4_000_000_000


def unit_row(name: str, state: str = "active running", file: str = "enabled", pid: int = 5) -> str:
    active, sub = state.split()
    fields = [name, name, "simple", active, sub, "success", file, "loaded", 0, pid, "", "", 0, "90s", "always", 10**9]
    return "\t".join(["unit", *map(str, fields), "", "", "", "", "0"])


def guest(*, boot: str, pid: int = 5, is_up: bool = True, port: str = "tcp/7000", more: Sequence[str] = ()) -> Sample:
    """Return a look at a guest with one service."""
    state = "active running" if is_up else "failed failed"
    served = [f"service app.service {state.split()[1]} app app.service"]
    served += [f"port {port} 0.0.0.0 app app.service"] if is_up else []
    rows = [f"now\t1795295800\t{boot}", unit_row("app.service", state, pid=pid), "signs", *more]
    return Sample(profile_rows=[*served, "end a"], rows=rows)


class Node:
    """A node of a cluster, whose guest shows a look."""

    def __init__(self, directory: Path, look: Sample, *, is_in_cluster: bool = True) -> None:
        self.play = Play(directory, Plan(probes=PROBES))
        self.look = look
        #: The name and the arguments of each script that has run in the guest.
        self.ran: list[list[str]] = []
        members = {"cluster": {"quorate": 1}} if is_in_cluster else {}
        (directory / ".members").write_text(json.dumps(members))
        self._usual = self.play.target.one
        self.play.target.one = self._answer

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        self.play.target.serving = "\n".join([*self.look.profile_rows, ""])
        if list(argv[:2]) == ["sh", "-c"]:
            self.ran.append(list(argv[3:]))
        if list(argv[3:4]) == ["units"]:
            return ended(0, "\n".join([*self.look.rows, "end\n"]).encode())
        return self._usual(argv)

    def patch(self) -> str:
        workflow = self.play.workflow()
        workflow.context.pmxcfs = self.play.directory
        workflow.run()
        return baseline_transfer.for_result(workflow.context)

    def later_task(self, order_id: str, look: Sample, downgrade: Downgrade | None) -> None:
        """Store the baseline of a further task that ends with a look, as the watch of that task does."""
        (self.play.job_dir / "journal.ndjson").unlink(missing_ok=True)
        self.play.plan = Plan(probes=PROBES, downgrade=downgrade)
        context = self.play.context()
        context = replace(context, job=replace(context.job, job_id=order_id))
        context.remember(baseline=asdict(Baseline(order_id=order_id, before=self.look)))
        self.look = look
        watcher = Watcher(context, "after")
        assert watcher.follow(context.wait)

    def check(
        self, packed: str, *, after_rollback: bool = False, verifies: str = "op-1", **rights: bool
    ) -> PatchReport:
        (self.play.job_dir / "journal.ndjson").unlink(missing_ok=True)
        carried = CarriedBaseline(packed=packed, **rights) if packed else None
        self.play.dry_run = True
        self.play.plan = Plan(
            probes=PROBES, dry_run_probes=True, verifies=verifies, carried=carried, after_rollback=after_rollback
        )
        workflow = self.play.workflow()
        return workflow.report(workflow.run())

    def arguments_of(self, script: str) -> list[list[str]]:
        return [words[1:] for words in self.ran if words[:1] == [script]]


def packed_with(before: Sample, **more: object) -> str:
    return baseline_transfer.pack(replace(Baseline(order_id="op-1", before=before, starts_until=FOREVER), **more))


def test_a_guest_that_its_migration_has_restarted_is_healthy_on_the_new_node(tmp_path: Path) -> None:
    packed = Node(tmp_path / "pve1", guest(boot="a")).patch()
    report = Node(tmp_path / "pve2", guest(boot="b", pid=77)).check(packed)
    assert report.watch.result == "healthy"
    assert report.service_changes == []


def test_a_service_that_is_lost_is_found_on_the_new_node(tmp_path: Path) -> None:
    packed = Node(tmp_path / "pve1", guest(boot="a")).patch()
    report = Node(tmp_path / "pve2", guest(boot="b", is_up=False)).check(packed)
    assert report.watch.result == "broken"
    assert [change.name for change in report.losses()] == ["app.service"]


def test_a_patch_whose_watch_has_not_ended_still_sends_its_baseline(tmp_path: Path) -> None:
    node = Node(tmp_path, guest(boot="a"))
    node.patch()
    (tmp_path / "baselines" / f"{node.play.node.vmid}.json").unlink()
    context = replace(node.play.context(), pmxcfs=tmp_path)
    assert baseline_transfer.unpack(baseline_transfer.for_result(context), "op-1").before.boot == "a"


def test_a_node_outside_a_cluster_sends_no_baseline(tmp_path: Path) -> None:
    assert Node(tmp_path, guest(boot="a"), is_in_cluster=False).patch() == ""


def test_a_port_that_the_old_node_has_seen_come_and_go_is_no_loss(tmp_path: Path) -> None:
    old = Node(tmp_path / "pve1", guest(boot="a"))
    for port in ("tcp/7000", "tcp/7001") * 3:
        look = guest(boot="a", port=port)
        old.play.time.now += 86_400
        ProfileStore(old.play.directory).add(old.play.node.vmid, [(look.served, old.play.now())])
    report = Node(tmp_path / "pve2", guest(boot="b", port="tcp/7001")).check(old.patch())
    assert report.watch.result == "healthy"


def test_a_port_that_is_drawn_anew_at_each_start_is_no_loss(tmp_path: Path) -> None:
    packed = packed_with(guest(boot="a", port="tcp/20001"), last=guest(boot="a", pid=6, port="tcp/20002"))
    assert Node(tmp_path, guest(boot="b", port="tcp/20003")).check(packed).watch.result == "healthy"


@pytest.mark.parametrize(("after_rollback", "result"), [(True, "healthy"), (False, "degraded")])
def test_after_a_rollback_a_port_that_seems_drawn_is_no_loss(tmp_path: Path, after_rollback: bool, result: str) -> None:
    packed = packed_with(guest(boot="a", port="tcp/20001"))
    report = Node(tmp_path, guest(boot="b", port="tcp/20003")).check(packed, after_rollback=after_rollback)
    assert report.watch.result == result


def test_the_own_baseline_of_a_node_wins(tmp_path: Path) -> None:
    node = Node(tmp_path, guest(boot="a"))
    node.patch()
    assert node.check(packed_with(guest(boot="a", port="tcp/25"))).watch.result == "healthy"


@pytest.mark.parametrize("downgrades", [1, 2])
def test_a_patch_is_still_checked_after_downgrades_that_restarted_its_service(tmp_path: Path, downgrades: int) -> None:
    node = Node(tmp_path, guest(boot="a"), is_in_cluster=False)
    node.patch()
    for number in range(downgrades):
        node.later_task(f"down-{number}", guest(boot="a", pid=6 + number), Downgrade(packages=["app"]))
    for order_id in ("op-1", f"down-{downgrades - 1}"):
        report = node.check("", verifies=order_id)
        assert (report.watch.result, report.service_changes) == ("healthy", [])


def test_a_service_that_a_downgrade_has_not_brought_back_is_still_lost(tmp_path: Path) -> None:
    node = Node(tmp_path, guest(boot="a"), is_in_cluster=False)
    node.patch()
    node.look = guest(boot="a", is_up=False)
    node.later_task("down", node.look, Downgrade(packages=["app"]))
    assert [change.name for change in node.check("").losses()] == ["app.service"]


@pytest.mark.parametrize(("is_up", "result"), [(True, "healthy"), (False, "broken")])
def test_a_patch_is_still_checked_after_further_patches(tmp_path: Path, is_up: bool, result: str) -> None:
    node = Node(tmp_path, guest(boot="a"), is_in_cluster=False)
    node.patch()
    for number in (2, 3):
        node.later_task(f"op-{number}", guest(boot="a", pid=5 + number), None)
    node.look = guest(boot="a", pid=8, is_up=is_up)
    assert [node.check("", verifies=key).watch.result for key in ("op-1", "op-3", "op-1")] == [result] * 3


def test_a_target_keeps_only_a_few_baselines_and_the_check_of_one_replaces_no_other(tmp_path: Path) -> None:
    store = BaselineStore(tmp_path)
    for number in range(MAX_EARLIER + 3):
        store.write(101, Baseline(order_id=f"op-{number}", before=guest(boot="a")))
        os.utime(tmp_path / "baselines/101.json", (number, FOREVER + number))
    store.write(101, Baseline(order_id="op-2", before=guest(boot="a"), drawing=["app"]))
    assert sorted(one.order_id for one in store.all_of(101)) == [f"op-{2 + n}" for n in range(MAX_EARLIER + 1)]
    assert store.read(101, "op-2").drawing == ["app"]


def test_a_further_patch_replaces_the_baseline_of_a_downgrade(tmp_path: Path) -> None:
    node = Node(tmp_path, guest(boot="a"), is_in_cluster=False)
    node.later_task("down", node.look, Downgrade(packages=["app"]))
    node.later_task("op-2", node.look, None)
    assert [node.check("", verifies=key).watch.result for key in ("down", "op-2")] == ["unknown", "healthy"]


def test_a_check_without_a_baseline_is_unknown_although_another_probe_passes(tmp_path: Path) -> None:
    report = Node(tmp_path, guest(boot="b")).check("")
    assert report.watch.result == "unknown"
    assert health.compare(report.probes, (), report.service_changes, report.watch).state == "unknown"


@pytest.mark.parametrize(("may_start", "starts"), [(True, [["app.service"]]), (False, [])])
def test_a_service_is_started_once_if_the_policy_allows_it(
    tmp_path: Path, may_start: bool, starts: list[list[str]]
) -> None:
    node = Node(tmp_path, guest(boot="b", is_up=False))
    packed = packed_with(guest(boot="a"))
    node.check(packed, may_start=may_start)
    node.check(packed, may_start=may_start)
    assert node.arguments_of("start") == starts


def test_a_unit_that_no_order_may_restart_is_not_started(tmp_path: Path) -> None:
    def with_shell(look: Sample, state: str) -> Sample:
        return replace(look, rows=[*look.rows, unit_row("debug-shell.service", state)])

    before = with_shell(guest(boot="a"), "active running")
    before = replace(before, profile_rows=["service debug-shell.service running sh -", *before.profile_rows])
    node = Node(tmp_path, with_shell(guest(boot="b"), "inactive dead"))
    assert node.check(packed_with(before), may_start=True).watch.result == "broken"
    assert node.arguments_of("start") == []


@pytest.mark.parametrize(
    ("name", "state", "file", "is_allowed"),
    [
        ("app.service", "inactive dead", "enabled", True),
        ("postgresql@17-main.service", "failed failed", "enabled-runtime", True),
        ("app.service", "inactive dead", "disabled", False),
        ("app@other.service", "inactive dead", "enabled", False),
        ("data.mount", "failed failed", "enabled", False),
    ],
)
def test_only_a_service_that_is_enabled_or_has_failed_may_be_started(
    name: str, state: str, file: str, is_allowed: bool
) -> None:
    assert (
        baseline_transfer.allows_start(name, Sample(profile_rows=[], rows=[unit_row(name, state, file)])) is is_allowed
    )


@pytest.mark.parametrize("may_read_logs", [True, False])
def test_logs_are_read_only_if_the_policy_allows_it(tmp_path: Path, may_read_logs: bool) -> None:
    node = Node(tmp_path, guest(boot="b", is_up=False))
    node.check(packed_with(guest(boot="a")), may_read_logs=may_read_logs)
    assert bool(node.arguments_of("evidence")) is may_read_logs


def test_a_page_is_fetched_only_as_the_guest_has_it_now(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def web(address: str, *sites: str) -> Sample:
        rows = [f"port tcp/80 {address} nginx app.service", "end a"]
        return Sample(profile_rows=rows, rows=[f"site\t{site}" for site in sites])

    fetched = set()

    def fetch(_context: object, checks: Sequence[object]) -> list[object]:
        fetched.update((check.url, check.address) for check in checks)
        return [Checked("") for _check in checks]

    monkeypatch.setattr(target_network, "check", fetch)
    Node(tmp_path, web("0.0.0.0", "shop.test")).check(packed_with(web("127.0.0.9", "shop.test", "other.test")))
    assert fetched == {("http://shop.test/", "127.0.0.1")}


def test_rows_that_no_look_can_find_are_dropped() -> None:
    good = [unit_row("app.service"), "answer\tMySQL\t/run/mysqld/mysqld.sock\tanswers a query\t\t"]
    bad = [unit_row("*"), "answer\tMySQL\t/run/other.sock\tanswers a query\t\t", "site\ta\0b"]
    found = baseline_transfer.unpack(packed_with(Sample(profile_rows=[], rows=[*good, *bad])), "op-1")
    assert found.before.rows == good


def as_text(content: bytes) -> str:
    return base64.b64encode(zlib.compress(content)).decode()


EMPTY = b'{"order_id": "op-1", "before": {"profile_rows": []}}'
MALFORMED = {
    "no base64": "\N{SNOWMAN}!",
    "no zlib": base64.b64encode(EMPTY).decode(),
    "cut off": as_text(EMPTY)[:-8],
    "no JSON": as_text(b"\xff{"),
    "a wrong type": as_text(EMPTY.replace(b"[]", b"[1]")),
    "of another patch": as_text(EMPTY.replace(b"op-1", b"op-2")),
    "too large when unpacked": as_text(EMPTY + b" " * baseline_transfer.MAX_UNPACKED),
    "too large": as_text(EMPTY) + "A" * MAX_BASELINE,
}


@pytest.mark.parametrize("case", MALFORMED)
def test_a_malformed_baseline_is_none(case: str) -> None:
    assert baseline_transfer.unpack(MALFORMED[case], "op-1") is None


def test_an_unpacked_baseline_is_marked_as_carried() -> None:
    assert baseline_transfer.unpack(as_text(EMPTY), "op-1").is_carried


def test_what_programs_have_said_stays_on_the_node() -> None:
    container = "|".join(["1", "", "id", "/db", "exited", *["0"] * 13, "bad | hunter2"])
    rows = ["check\ta\tconfig_test\thunter2", "check\tb\tconfig_test\t", "plugin\tshop\t2\thunter2", "proof\thunter2"]
    rows += ["answer\tMySQL\t/run/mysqld/mysqld.sock\tanswers a query\tit fails\thunter2", f"container\t{container}"]
    answer = Answer(protocol="SMTP", unit="a", steps={"greets": Outcome("it refuses", "hunter2")})
    look = Sample(profile_rows=[], rows=rows, texts={"http://a/": "hunter2"}, answers={"SMTP": answer})
    found = baseline_transfer.unpack(packed_with(look, last=look), "op-1")
    assert "hunter2" not in repr(found)
    assert [bool(problem) for problem in found.before.checks.values()] == [True, False]
    assert list(found.before.containers) == ["container:db"]


def test_a_baseline_that_is_too_large_loses_its_last_look_first() -> None:
    half = Sample(profile_rows=[], rows=["x" * (baseline_transfer.MAX_UNPACKED // 2)])
    assert baseline_transfer.unpack(packed_with(half, last=half), "op-1").last is None
    assert packed_with(replace(half, rows=half.rows * 2)) == ""
