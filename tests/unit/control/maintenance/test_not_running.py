"""A node's updates take effect, or its report and its status say why not."""

import pytest

from nanny_ops.control.fleet import patch_status
from nanny_ops.protocol.patch_report import KERNEL_PINNED, Caution, Protection
from nanny_ops.protocol.text import phrases
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.admin import Admin
from tests.unit.control.maintenance.site import CHANGES, Nodes

OLD_CEPH = {"services": ["ceph-osd@4.service", "cron.service"]}
PIN = Caution(code=KERNEL_PINNED, subject="6.8", text="The kernel 6.14 is installed, but 6.8 is pinned.")


def is_up_to_date(nodes: Nodes) -> bool:
    nodes.run(0)
    wanted = patch_status.TargetFilter(state="up_to_date")
    rows, _ = nodes.database.read_now(lambda tx: patch_status.page(tx, PERSON, wanted, 10, 0, nodes.now))
    return "pve1" in [row.name for row in rows]


def has_only(nodes: Nodes, found: dict) -> None:
    node = nodes.machines["pve1"]
    node.reboot_required, node.packages, node.probed, node.reported = False, {}, found, found


@pytest.mark.parametrize("is_installed", [False, True])
def test_old_daemons_of_ceph_get_their_reboot(nodes: Nodes, is_installed: bool) -> None:
    admin = Admin(nodes)
    has_only(nodes, OLD_CEPH)
    nodes.machines["pve1"].outcome = "nothing_to_do" if is_installed else "ok"
    if not is_installed:
        nodes.machines["pve1"].packages, nodes.machines["pve1"].probed = {"ceph-osd": "18.2.8"}, {}
    nodes.patch("pve1")
    assert nodes.after().outcome == "ok"
    assert nodes.changes() == CHANGES
    assert "Restarted:  the system (reboot)" in admin.mails()[-1]
    assert is_up_to_date(nodes)


def test_other_old_services_are_no_reason_for_a_reboot(nodes: Nodes) -> None:
    has_only(
        nodes, {"services": ["ceph-crash.service", "lxcfs.service"], "kernel_running": "6.8", "kernel_newest": "6.8"}
    )
    nodes.patch("pve1")
    assert nodes.after().outcome == "nothing_to_do"
    assert is_up_to_date(nodes)


@pytest.mark.parametrize(
    ("found", "reboot", "words"),
    [
        (OLD_CEPH, "never", "Old code of Ceph runs in osd.4"),
        ({"kernel_running": "6.8", "kernel_newest": "6.14"}, "never", "The kernel 6.14 runs after a reboot."),
        ({"cautions": [PIN]}, "if-required", "6.8 is pinned"),
        ({"services": ["qemu:100"]}, "if-required", "The old QEMU runs in VM 100"),
    ],
)
def test_an_update_that_does_not_run_is_named_until_it_does(nodes: Nodes, found: dict, reboot: str, words: str) -> None:
    admin = Admin(nodes)
    nodes.report("web1", kind="qemu")
    has_only(nodes, found)
    nodes.patch("pve1", reboot=reboot)
    assert words in nodes.after().nodes[0].reason
    assert nodes.changes() == []
    assert not is_up_to_date(nodes)
    assert phrases.value(words) in admin.mails()[-1]
    assert words in admin.status()

    has_only(nodes, {})
    nodes.patch("pve1")
    assert nodes.after().nodes[0].reason == "The node is up to date."
    assert is_up_to_date(nodes)


def test_a_good_maintenance_needs_no_attention_though_a_node_has_no_snapshot(nodes: Nodes) -> None:
    admin = Admin(nodes)
    nodes.machines["pve1"].protection = Protection(kind="none", why_not="A host has no snapshot.")
    nodes.patch("pve1", policy={"mode": "apply", "protect": "prefer-snapshot"})
    assert nodes.after().nodes[0].verdict.level == "success"
    (mail,) = admin.mails()
    assert "Nothing needs attention" in mail
    assert "snapshot" not in admin.status()
