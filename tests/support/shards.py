"""The shards: what does not fit into every run of continuous integration, which runs one of them in turn."""

import re
from dataclasses import dataclass

from tests.support.tree import ROOT


@dataclass(frozen=True)
class Shard:
    """``files`` are prefixes of tests that only this shard runs; it also takes the repeats below ``repeats``."""

    name: str
    files: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    #: Images beside those of ``./run test``, and further commands of ``./run``.
    images: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    processes: int = 3


_BROWSER = ("console_browser", "cve_browser", "first_night_browser", "join_browser", "sub_path_browser")
_BROWSER += ("maintenance_console", "notification_console", "rollout_console", "schedule_pages")
_ROLES = ("role_agent", "testbed_plane", "rollout_run", "controllers_disk", "wheelhouse_plane")
#: A repeat belongs to the first shard that names its place.
SHARDS = (
    Shard(
        "managers",
        files=(
            "tests/e2e/test_patch_managers.py",
            "tests/e2e/test_patch_apk.py",
            "tests/machines/test_package_old_debian.py",
        ),
        images=("managers", "debian-11"),
        commands=("sanity",),
    ),
    Shard(
        "browser",
        files=(
            "tests/e2e/test_console.py",
            "tests/integration/control/chat/test_chat_browser.py",
            *(f"tests/integration/control/test_{name}.py" for name in _BROWSER),
        ),
    ),
    Shard(
        "virtual-machines",
        files=(
            "tests/machines/test_emulated_machine.py",
            "tests/machines/test_vm_scripts_with_qemu_ga.py",
            "tests/integration/ebpf/",
        ),
        images=("kernel",),
    ),
    Shard(
        "diagnosis",
        files=(
            "tests/machines/test_profile.py",
            "tests/machines/test_followed_faults.py",
            "tests/integration/test_backlog.py",
        ),
        images=("diagnosis",),
    ),
    Shard("upgrades", files=("tests/machines/test_upgrade.py", "tests/machines/test_new_address.py"), processes=4),
    Shard("postgres-maintenance", repeats=("tests/unit/control/maintenance/", "tests/unit/control/fleet/")),
    Shard("postgres-rollouts", repeats=("tests/unit/control/rollouts/", "tests/unit/control/schedules/")),
    Shard("postgres", repeats=("tests/unit/",)),
    Shard("faults", repeats=("tests/integration/faults/",)),
    Shard("seeds", repeats=("tests/integration/", "tests/e2e/", "tests/machines/"), processes=4),
    Shard(
        "roles",
        files=(
            *(f"tests/machines/test_{name}.py" for name in _ROLES),
            "tests/integration/control/test_maintenance_demo.py",
        ),
        processes=2,
    ),
    Shard("molecule-agent", commands=("molecule agent", "test rulebook")),
    Shard("molecule-cluster", commands=("molecule cluster",)),
    Shard("molecule-plane", commands=("molecule control_plane",)),
    Shard("molecule-patch", commands=("molecule patch_debian patch_rhel",)),
    Shard("applications", files=("tests/integration/applications/",), processes=2),
    Shard(
        "releases",
        files=(
            "tests/e2e/releases/test_release_upgrade.py",
            "tests/e2e/releases/test_readiness_check.py",
            "tests/integration/test_apt_next_release.py",
        ),
        images=("release",),
    ),
    Shard(
        "rehearsals",
        files=("tests/e2e/releases/test_rehearsed_upgrade.py", "tests/e2e/releases/test_rehearsal.py"),
        images=("release",),
    ),
)


def shard_of(nodeid: str, *, is_repeat: bool) -> Shard | None:
    """Return the shard of a test; None if every run has it."""
    found = [shard for shard in SHARDS if nodeid.startswith(shard.files)]
    found += [shard for shard in SHARDS if is_repeat and nodeid.startswith(shard.repeats)]
    return found[0] if found else None


def rows_of(shard: Shard) -> set[str]:
    """Return the rows of the specification that the files of a shard name in their marks."""
    paths = [path for name in shard.files for path in (ROOT / name, *(ROOT / name).glob("test_*.py")) if path.is_file()]
    marks = [mark for path in paths for mark in re.findall(r"mark\.rows\(([^)]*)\)", path.read_text())]
    return {row for mark in marks for row in re.findall(r'"([^"]+)"', mark)}
