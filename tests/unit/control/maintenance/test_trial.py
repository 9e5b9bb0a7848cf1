"""A maintenance with the option ``kernel_trial``: its plan, and what follows each result of a trial boot."""

from dataclasses import asdict, replace

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.gate.kind import REBOOT as REBOOTS
from nanny_ops.control.maintenance import trial
from nanny_ops.control.reboots import kernel
from nanny_ops.errors import ValidationFailed
from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.protocol import kernel_trial
from nanny_ops.protocol.agents.kernels import NodeKernels
from nanny_ops.protocol.kernel_trial import KernelPin, KernelTrial
from nanny_ops.protocol.maintenance import MaintenanceAction, MaintenanceNode
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.maintenance.admin import Admin
from tests.unit.control.maintenance.lab_site import Site
from tests.unit.control.maintenance.site import CHANGES, HOMES, Nodes
from tests.unit.control.maintenance.test_messages import report_of

OLD, NEW, NEWER = "6.14.11-4-pve", "6.17.2-1-pve", "6.17.4-1-pve"
CONFIRMED = KernelTrial(state="confirmed", old_kernel=OLD, new_kernel=NEW)
FAILED = replace(CONFIRMED, state="failed", missing=["link on eno1", "gateway 192.0.2.1"], pinned=True)
#: Each result that halts, with the code of the node's verdict and words of the halt.
UNCONFIRMED = [
    (
        FAILED,
        "kernel_failed",
        f"link on eno1, gateway 192.0.2.1. The node runs the kernel {OLD}, which is pinned",
    ),
    (replace(FAILED, missing=[]), "kernel_failed", f"The kernel {NEW} did not finish its trial boot"),
    (replace(FAILED, pinned=False), "kernel_not_pinned", f"runs the kernel {OLD}, which is not pinned."),
    (
        replace(FAILED, state="unrelated", pinned=False),
        "missing_after_reboot",
        "and the old kernel both came up without",
    ),
    (replace(CONFIRMED, state="not_started"), "kernel_not_tried", "The boot loader did not start"),
]


def start(nodes: Nodes, result: KernelTrial, **options: object) -> None:
    first = nodes.machines["pve1"]
    first.trial, first.reboot_outcome = result, "unhealthy" if result.is_unconfirmed else "ok"
    nodes.patch("pve1", "pve2", schedule_id="", kernel_trial=True, **options)


def codes(node: MaintenanceNode) -> list[str]:
    assert node.verdict is not None
    return [reason.code for reason in node.verdict.reasons]


def trials_ordered(nodes: Nodes) -> list[bool]:
    return [REBOOTS.to_record(job.order).kernel_trial for job in nodes.jobs if job.kind == "reboot"]


def test_without_the_option_no_trial_is_planned_or_ordered(nodes: Nodes) -> None:
    nodes.patch("pve1")
    assert nodes.after().nodes[0].notes == []
    assert trials_ordered(nodes) == [False]
    assert {job.order.request["kernel_trial"] for job in nodes.jobs if job.kind == "drain"} == {False}


def test_plan_says_for_each_node_whether_a_trial_is_possible(nodes: Nodes) -> None:
    nodes.cluster.trial_obstacles["pve2"] = "The node has no EFI system partition."
    nodes.patch("pve1", "pve2", "pve3", policy={"mode": "dry-run"}, kernel_trial=True)
    plan = nodes.after()
    assert plan.outcome == "ok"
    assert [node.notes for node in plan.nodes] == [
        [trial.POSSIBLE],
        [f"{trial.IMPOSSIBLE} The node has no EFI system partition."],
        [trial.POSSIBLE],
    ]


def test_trial_without_reboots_is_refused(nodes: Nodes) -> None:
    with pytest.raises(ValidationFailed, match="a kernel trial needs a reboot"):
        nodes.patch("pve1", policy={"mode": "dry-run"}, kernel_trial=True, reboot="never")


def test_confirmed_kernel_lets_the_next_node_follow(nodes: Nodes) -> None:
    start(nodes, CONFIRMED)
    nodes.later(200, lambda tx: agent_store.change(tx, "pve1", kernel_version=NEW))
    ended = nodes.after()
    assert (ended.outcome, trials_ordered(nodes)) == ("ok", [True, True])
    assert (ended.nodes[0].trial, ended.nodes[0].notes) == (CONFIRMED, [f"The kernel {NEW} passed its trial boot."])


def test_reboot_without_a_trial_says_why(nodes: Nodes) -> None:
    start(nodes, replace(CONFIRMED, state="not_possible", note="A kernel is pinned.\x1b"))
    ended = nodes.after()
    assert ended.outcome == "ok"
    (note,) = ended.nodes[0].notes
    assert note.startswith("The node was rebooted without a trial boot. A kernel is pinned.")
    assert note.isprintable()


def test_result_and_report_name_each_node_that_was_rebooted_without_a_trial(nodes: Nodes) -> None:
    nodes.machines["pve2"].trial = replace(CONFIRMED, state="not_possible", note="It has no ESP.")
    nodes.machines["pve1"].trial = replace(CONFIRMED, state="not_possible", note="A kernel is pinned.")
    nodes.machines["pve3"].trial = replace(CONFIRMED, note="A pin could not be removed.")
    nodes.patch("pve1", "pve2", "pve3", kernel_trial=True)
    nodes.later(200, lambda tx: [agent_store.change(tx, name, kernel_version=NEW) for name in ("pve1", "pve3")])
    ended = nodes.after()
    assert ended.outcome == "ok"
    for text in (ended.reason, str(report_of(nodes).summary)):
        assert "The node pve1 was rebooted without a trial boot. A kernel is pinned." in text
        assert "The node pve2 was rebooted without a trial boot. It has no ESP." in text
        assert "pve3 was rebooted without" not in text


def test_a_later_reading_replaces_the_note_of_a_drained_node(nodes: Nodes) -> None:
    nodes.patch("pve1", kernel_trial=True)
    nodes.reach("evacuate")
    nodes.do("pause")
    assert trial.POSSIBLE in nodes.after().nodes[0].notes
    nodes.cluster.trial_obstacles["pve1"] = "A kernel is pinned."
    nodes.do("resume")
    assert nodes.after().nodes[0].notes == [f"{trial.IMPOSSIBLE} A kernel is pinned."]


@pytest.mark.parametrize(("result", "code", "words"), UNCONFIRMED)
def test_unconfirmed_trial_halts_before_the_next_node(nodes: Nodes, result: KernelTrial, code: str, words: str) -> None:
    start(nodes, result)
    halted = nodes.after()
    assert (halted.state, nodes.changes("pve2")) == ("halted", [])
    assert words in halted.reason
    assert f"The maintenance, if resumed, may also reboot pve2 into the kernel {NEW}." in halted.reason
    assert codes(halted.nodes[0]) == [code]
    assert trial.POSSIBLE not in halted.nodes[0].notes


def test_halt_starts_the_guests_that_stayed(nodes: Nodes) -> None:
    nodes.cluster.unusual[100] = {"local_resources": ["hostpci0"]}
    start(nodes, FAILED, allow_downtime=True)
    assert nodes.after().state == "halted"
    last = nodes.jobs[-1].order.request
    assert (last["action"], last["guests"], last["without_reboot"]) == ("start", [100], False)


@pytest.mark.parametrize(("action", "outcome", "second"), [("resume", "partial", CHANGES), ("abort", "cancelled", [])])
def test_guests_return_without_a_second_reboot(
    nodes: Nodes, action: MaintenanceAction, outcome: str, second: list[str]
) -> None:
    start(nodes, FAILED, reboot="always")
    nodes.after()
    nodes.do(action)
    ended = nodes.after()
    assert (ended.outcome, nodes.cluster.guests) == (outcome, HOMES)
    assert (nodes.changes("pve1"), nodes.changes("pve2")) == (CHANGES, second)
    assert (ended.nodes[0].state, codes(ended.nodes[0])) == ("failed", ["kernel_failed"])
    assert "link on eno1" in ended.nodes[0].reason
    assert "link on eno1" in str(report_of(nodes).summary)


@pytest.mark.parametrize("action", ["pause", "abort"])
def test_failure_during_a_pause_or_an_abort_is_not_lost(nodes: Nodes, action: MaintenanceAction) -> None:
    start(nodes, FAILED)
    nodes.reach("reboot")
    nodes.do(action)
    if nodes.after().state == "paused":
        nodes.do("resume")
    found = nodes.after()
    assert found.state == ("halted" if action == "pause" else "aborted")
    assert (found.nodes[0].trial, nodes.begun("reboot")) == (FAILED, ["pve1"])


def test_time_limit_covers_both_boots_and_a_late_failure_causes_no_second_reboot(nodes: Nodes) -> None:
    start(nodes, FAILED)
    nodes.reach("reboot")
    nodes.silent.add("pve1")
    assert nodes.after(kernel_trial.longest_seconds(900) - 60).state == "running"
    assert "did not come back" in nodes.after(300).reason
    nodes.silent.clear()
    nodes.after(300)
    nodes.do("resume")
    halted = nodes.after()
    assert halted.state == "halted"
    assert "link on eno1" in halted.reason
    nodes.do("resume")
    assert nodes.after().outcome == "partial"
    assert nodes.begun("reboot") == ["pve1", "pve2"]


def test_halt_clears_noout_and_each_mail_names_the_kernel(site: Site) -> None:
    site.pve.add(200, "qemu", ha=True)
    site.pve.state.ceph = ceph = Ceph(osds=6, osds_up=6, osds_in=6, start_seconds=120, recovery_seconds=60)
    admin, flags = Admin(site), set[str]()
    site.after_boot = lambda _node: flags.update(ceph.flags)
    site.machines["pve1"].trial, site.machines["pve1"].reboot_outcome = FAILED, "unhealthy"
    site.patch("pve1", "pve2", kernel_trial=True)
    assert site.after().state == "halted"
    assert (flags, ceph.flags) == ({"noout"}, set())
    for text in (*admin.mails(), admin.status()):
        assert NEW in text
        assert "noout" not in text


def report_pin(nodes: Nodes, running: str) -> None:
    """Let pve1 report that nanny-ops has just pinned the old kernel."""
    pin = KernelPin(kernel=OLD, instead_of=NEW, cause="trial", since=stamp(nodes.now))
    kernels = asdict(NodeKernels(pin=pin))
    nodes.database.write_now(lambda tx: agent_store.change(tx, "pve1", kernels=kernels, kernel_version=running))


def expect(nodes: Nodes, running: str, next_boot: str) -> None:
    first = nodes.machines["pve1"]
    first.packages = {}
    first.probed = first.reported = {"kernel_running": running, "kernel_newest": next_boot}


def test_boot_loader_that_ignores_our_pin_gets_no_advice_to_pin_the_faulty_kernel(nodes: Nodes) -> None:
    expect(nodes, NEW, OLD)
    report_pin(nodes, NEW)
    for _ in range(2):
        nodes.patch("pve1")
        assert kernel.PIN_REMEDY in nodes.after().nodes[0].reason
    assert nodes.begun("reboot") == ["pve1"]
    report_pin(nodes, NEW)
    nodes.patch("pve1")
    nodes.after()
    assert nodes.begun("reboot") == ["pve1", "pve1"]


def test_reboot_into_our_pin_is_no_fault_of_the_boot_loader(nodes: Nodes) -> None:
    expect(nodes, OLD, NEW)
    report_pin(nodes, OLD)
    nodes.patch("pve1")
    assert nodes.after().outcome == "ok"


@pytest.mark.parametrize(
    ("installed", "option", "obstacle", "reboots"),
    [(NEWER, True, "", 1), (NEW, True, "", 0), (NEWER, False, "", 0), (NEWER, True, "The policy forbids it.", 0)],
)
def test_only_a_newer_kernel_is_tried_in_spite_of_our_pin_and_only_once(
    nodes: Nodes, installed: str, option: bool, obstacle: str, reboots: int
) -> None:
    expect(nodes, OLD, OLD)
    report_pin(nodes, OLD)
    first, nodes.cluster.trial_obstacles["pve1"] = nodes.machines["pve1"], obstacle
    first.reboot_required, first.probed["kernel_installed"] = False, installed
    first.trial = KernelTrial(state="not_possible", old_kernel=OLD, new_kernel=installed)
    for _ in range(2):
        nodes.patch("pve1", kernel_trial=option)
        assert nodes.after().state == "completed"
        assert len(nodes.begun("reboot")) == reboots
