"""The reasons for a reboot, with apt and with the other package managers."""

import gzip
import lzma
import time
from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.programs import need_program
from tests.unit.patch_scripts.service_system import CONTAINER_NAMESPACE, KERNEL, ServiceSystem

pytestmark = [pytest.mark.process, pytest.mark.safeguard]

REPORT = {
    "apt": "report_restarts",
    "others": f'. "{FOLDER}/steps.sh"; root=$folder tool_says=false; : >"$work/reasons"; reboot_notes',
}
#: An ELF note with a build ID, in which a NUL and a newline occur.
BUILD_ID = b"\4\0\0\0\x14\0\0\0\3\0\0\0GNU\0" + b"\0\n\xff*[" + bytes(range(140, 155))


def with_module(root: Path, path: str, **arguments: str) -> ServiceSystem:
    """Return a machine that has loaded ``nvidia_drm``, and has a module file that is newer than its boot."""
    machine = ServiceSystem(root, **arguments)
    machine.write("proc/modules", "nvidia_drm 4096 1 zfs, Live 0x0\n")
    machine.write(f"lib/modules/{path}", "new build")
    return machine


def reasons(machine: ServiceSystem, manager: str = "apt", before: str = "") -> list[str]:
    notes = machine.shell(f'{before}\n: >"$work/stale"; {REPORT[manager]}').notes
    assert notes.reboot_required is bool(notes.reboot_why)
    return notes.reboot_why


@pytest.mark.parametrize("manager", REPORT)
@pytest.mark.parametrize(
    ("path", "is_required"),
    [
        (f"{KERNEL}/updates/dkms/nvidia-drm.ko.xz", True),
        (f"{KERNEL}/kernel/drivers/gpu/nvidia_drm.ko", True),
        (f"{KERNEL}/updates/dkms/zfs.ko", False),
        (f"{KERNEL}/updates/dkms/nvidia.ko", False),
        (f"{KERNEL}/updates/dkms/nvidia-drm.ko.dpkg-new", False),
        ("6.12.57-amd64/updates/dkms/nvidia-drm.ko", False),
    ],
)
def test_only_a_loaded_module_of_the_running_kernel_requires_a_reboot(
    tmp_path: Path, manager: str, path: str, is_required: bool
) -> None:
    expected = ["loaded kernel modules were replaced: nvidia_drm"] * is_required
    assert reasons(with_module(tmp_path, path), manager) == expected


@pytest.mark.parametrize("manager", REPORT)
def test_container_needs_no_reboot_for_a_module(tmp_path: Path, manager: str) -> None:
    assert reasons(with_module(tmp_path, f"{KERNEL}/nvidia-drm.ko", namespace=CONTAINER_NAMESPACE), manager) == []


def test_module_from_before_the_boot_or_from_the_future_needs_no_reboot(tmp_path: Path) -> None:
    machine = with_module(tmp_path, f"{KERNEL}/nvidia-drm.ko")
    assert reasons(machine, before="date() { echo 2000; }") == []
    machine.write("proc/stat", f"btime {int(time.time()) + 1}\n")
    assert reasons(machine) == []


@pytest.mark.parametrize("ending", ["", ".gz", ".xz"])
def test_module_that_was_loaded_after_its_update_needs_no_reboot(tmp_path: Path, ending: str) -> None:
    if ending:
        need_program({".gz": "gzip", ".xz": "xz"}[ending])
    path = f"{KERNEL}/nvidia-drm.ko{ending}"
    machine = with_module(tmp_path, path)
    content = b"\x7fELF\0\n" + BUILD_ID + b"\0code"
    packed = {"": content, ".gz": gzip.compress(content), ".xz": lzma.compress(content)}
    (tmp_path / "lib/modules" / path).write_bytes(packed[ending])
    loaded = machine.write("sys/module/nvidia_drm/notes/.note.gnu.build-id", "")
    assert reasons(machine), "the loaded build is unknown"
    loaded.write_bytes(BUILD_ID[:-1] + b"x")
    assert reasons(machine), "another build is loaded"
    loaded.write_bytes(BUILD_ID)
    assert reasons(machine) == []


def test_kernel_that_was_updated_in_place_gives_one_short_reason(tmp_path: Path) -> None:
    machine = with_module(tmp_path, f"{KERNEL}/updates/a.ko")
    machine.write("proc/modules", "".join(f"{name} 4096 0 - Live 0x0\n" for name in "abcdefg"))
    for name in "abcdefg":
        machine.write(f"lib/modules/{KERNEL}/kernel/{name}.ko", "new build")
    assert reasons(machine) == ["loaded kernel modules were replaced: a, b, c, d, e and others"]


UNFIXED = ["openvpn.service runs without the security update of libssl3"]
#: The output of ``apt-cache policy`` after an update from the security suite.
POLICY = """Package files:
 500 http://deb.debian.org/debian-security bookworm-security/main amd64 Packages
     release v=12,o=Debian,a=stable-security,n=bookworm-security,l=Debian-Security,c=main,b=amd64
 500 http://deb.debian.org/debian bookworm/main amd64 Packages
     release v=12.5,o=Debian,a=stable,n=bookworm,l=Debian,c=main,b=amd64
Pinned packages:
libssl3:
  Version table:
 {} 2 500
        500 http://deb.debian.org/debian-security bookworm-security/main amd64 Packages
 {} 1 500
        500 http://deb.debian.org/debian bookworm/main amd64 Packages
"""


def after_update(machine: ServiceSystem, flag: str | None, manager: str = "apt", before: str = "") -> list[str]:
    """Return the reasons for a reboot after an update of libssl3 with a security flag; None stands for no update."""
    for name in ("changed", "done"):
        machine.write(f"work/{name}", "" if flag is None else f"libssl3\t1\t2\tmain\t{flag}\t\n")
    notes = machine.shell(f"{before}\nfind_stale; {REPORT[manager]}").notes
    assert notes.reboot_required is bool(notes.reboot_why)
    return notes.reboot_why


@pytest.mark.parametrize("manager", REPORT)
def test_a_security_fix_of_a_protected_service_requires_a_reboot_until_it_runs(tmp_path: Path, manager: str) -> None:
    machine = ServiceSystem(tmp_path, namespace=CONTAINER_NAMESPACE)
    machine.unit("openvpn")
    assert after_update(machine, "false", manager) == after_update(machine, "", manager) == []
    assert after_update(machine, "true", manager, "dry_run=true") == []
    assert after_update(machine, "true", manager, "restart_except='openvpn*'") == UNFIXED
    assert after_update(machine, None, manager, "dry_run=true") == after_update(machine, None, manager) == UNFIXED
    machine.shell("systemctl restart openvpn.service")
    assert after_update(machine, None, manager) == []
    machine.unit("openvpn")
    assert after_update(machine, "false", manager) == []


def test_only_a_service_that_nothing_else_renews_requires_a_reboot_for_a_fix(tmp_path: Path) -> None:
    machine = ServiceSystem(tmp_path)
    for name in ("web", "getty@tty1", "unattended-upgrades", "corosync"):
        machine.unit(name)
    machine.unit("export", Type="oneshot", ActiveState="activating")
    machine.unit("store", RequiredBy="corosync.service")
    machine.process("kvm", "/qemu.slice/100.scope")
    machine.process("docker", "/user.slice/user-0.slice/session-1.scope")
    assert {one.split()[0] for one in after_update(machine, "true")} == {"corosync.service", "store.service"}


@pytest.mark.parametrize(("before", "count"), [("manager=apk", 1), ("manager=apk downgrades=,libssl3", 0)])
def test_each_update_of_alpine_may_be_a_fix(tmp_path: Path, before: str, count: int) -> None:
    machine = ServiceSystem(tmp_path, "openrc", CONTAINER_NAMESPACE)
    machine.init_script("tinc")
    machine.init_script("web")
    assert len(after_update(machine, "", "others", before)) == count


@pytest.mark.parametrize(
    ("marks", "flag", "expected"),
    [(("***", "   "), None, UNFIXED), (("   ", "***"), None, []), (("***", "   "), "false", [])],
    ids=["installed", "pending", "replaced by an ordinary update"],
)
def test_a_security_fix_that_another_program_has_installed_requires_the_reboot_too(
    tmp_path: Path, marks: tuple[str, str], flag: str | None, expected: list[str]
) -> None:
    machine = ServiceSystem(tmp_path)
    machine.unit("openvpn")
    machine.write("work/policy", POLICY.format(*marks))
    assert after_update(machine, flag) == expected
