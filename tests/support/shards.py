"""The shards: what does not fit into every run of continuous integration."""

import re
from dataclasses import dataclass

from tests.support.tree import ROOT


@dataclass(frozen=True)
class Shard:
    """``files`` are prefixes of tests that only this shard runs, unless they are quick.

    It also takes the repeats below ``repeats``.
    """

    name: str
    files: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    #: Further commands of ``./run``.
    commands: tuple[str, ...] = ()
    processes: int = 3


def _tests(folder: str, *names: str) -> tuple[str, ...]:
    return tuple(f"tests/{folder}/test_{name}.py" for name in names)


def _folders(parent: str, *names: str) -> tuple[str, ...]:
    return tuple(f"tests/{parent}/{name}/" for name in names)


SHARDS = (
    Shard("agent-upgrade", commands=("molecule upgrade_from_previous",)),
    Shard("servers", files=_tests("machines", "real_servers", "php_update", "stale_code"), processes=1),
    Shard(
        "packages",
        files=(
            *_tests("machines", "package", "units", "launcher", "wheelhouse", "update", "node_certificate"),
            *_tests("integration", "update_pip"),
            "tests/integration/release/",
        ),
        processes=4,
    ),
    Shard("collection", files=("tests/integration/collection/", *_tests("machines", "playbook_machine"))),
    Shard("balancer", files=_tests("e2e", "balancer"), processes=1),
    Shard(
        "lab",
        files=(
            *_tests("machines", "systemd_machine", "disk_image"),
            *_tests("integration", "lab_container", "lab_leftover"),
            *_tests("e2e", "nothing_left"),
        ),
        processes=4,
    ),
    Shard(
        "managers",
        files=(
            *_tests("e2e", "patch_managers", "patch_apk"),
            *_tests("machines", "package_old_debian"),
            *_tests("integration", "apt_kernels", "apt_kernel_changelog"),
        ),
        commands=("sanity",),
    ),
    Shard(
        "browser",
        files=(
            *_tests("e2e", "console"),
            *_tests("integration/control/chat", "chat_browser"),
            *_tests("integration/control", "console_browser", "cve_browser", "first_night_browser", "join_browser"),
            *_tests("integration/control", "sub_path_browser", "maintenance_console", "notification_console"),
            *_tests("integration/control", "rollout_console", "schedule_pages", "downgrade_browser"),
            *_tests("integration/control", "forms_browser", "present_browser", "cve_report_browser"),
        ),
    ),
    Shard(
        "virtual-machines",
        files=(*_tests("machines", "emulated_machine", "vm_scripts_with_qemu_ga"), "tests/integration/ebpf/"),
    ),
    Shard(
        "diagnosis",
        files=(
            *_tests("machines", "profile", "followed_faults", "diagnose_scenarios", "public_problem"),
            *_tests("integration", "backlog", "each_reading_lost"),
            *_tests("e2e", "own_assistant", "proxied_site"),
        ),
    ),
    Shard("upgrades", files=_tests("machines", "upgrade", "new_address", "lost_container"), processes=4),
    Shard("postgres", repeats=("tests/unit/",)),
    Shard(
        "seeds",
        files=_tests("integration", "hindered_nights", "night_apt"),
        repeats=("tests/integration/", "tests/e2e/"),
        processes=4,
    ),
    Shard(
        "roles",
        files=(
            *_tests("machines", "role_agent", "testbed_plane", "rollout_run", "controllers_disk", "wheelhouse_plane"),
            *_tests("integration/control", "maintenance_demo"),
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
            *_tests("e2e/releases", "release_upgrade", "readiness_check", "repairs", "real_guest"),
            *_tests("integration", "apt_next_release", "readiness"),
        ),
    ),
    Shard("rehearsals", files=_tests("e2e/releases", "rehearsed_upgrade", "rehearsal")),
    Shard("join", files=_tests("machines", "join"), processes=1),
    Shard("debian-13-clusters", repeats=_tests("machines", "getting_started"), processes=1),
    Shard(
        "debian-13",
        repeats=("tests/machines/", *_tests("machines", "package", "units", "launcher", "wheelhouse")),
        processes=4,
    ),
    Shard(
        "apt",
        files=(
            *_tests("integration", "apt_cache", "apt_left", "apt_own_upgrade", "apt_releases", "apt_versions"),
            *_tests("integration", "apt_other_release", "apt_supply"),
            "tests/unit/patch_scripts/test_apt_replacement.py",
        ),
        repeats=_tests("integration", "apt_faults", "apt_stops"),
    ),
    Shard(
        "assistant",
        files=(
            *_folders("unit/control", "assistant", "chat", "documents", "investigations", "llm"),
            "tests/unit/diagnosis/",
        ),
        processes=2,
    ),
    Shard(
        "interfaces",
        files=("tests/unit/cli/", "tests/unit/control/console/", "tests/unit/control/notifications/"),
        processes=2,
    ),
    Shard(
        "fleet",
        files=(
            *_folders("unit/control", "activity", "advisories", "applications", "fleet", "guest_state", "installation"),
            *_folders("unit/control", "losses", "maintenance", "observation", "release_upgrades", "update_status"),
            *_folders("unit/control", "updaters"),
        ),
        processes=2,
    ),
    Shard("simulator", files=("tests/integration/conformance/", *_tests("e2e", "demo")), processes=2),
    Shard(
        "api",
        files=(
            *_tests("integration/control", "openapi", "playbook_api", "playbook_planes", "playbook_supervisor"),
            *_tests("integration/control", "nginx", "legacy_api", "rights_api"),
            *_tests("e2e", "generated_client"),
        ),
    ),
    Shard("storages", files=_tests("machines", "kept_state"), processes=1),
    Shard("vm-kernel", files=_tests("machines", "vm_kernel"), processes=1),
    Shard("ansible-manual", files=_tests("machines", "ansible_manual"), processes=1),
    Shard("kernel-trial", files=_tests("machines", "kernel_trial"), processes=1),
    Shard("automation", files=_tests("e2e", "automation", "entry_points"), processes=1),
    Shard(
        "downgrades",
        files=(
            *_tests("integration/downgrades", "debian_updates", "downgrade_jobs", "repack", "replacement"),
            *_tests("integration/downgrades", "rust_coreutils"),
            *_tests("e2e", "downgrade", "package_history"),
            *_tests("machines", "node_downgrade"),
        ),
        repeats=("tests/integration/downgrades/",),
    ),
    Shard("other-downgrades", files=("tests/integration/downgrades/managers/",), processes=2),
    Shard(
        "regressions",
        files=(*_tests("machines", "regression_check"), "tests/unit/machine/procedure/health/test_log_reading.py"),
        processes=1,
    ),
    Shard(
        "upkeep",
        files=(
            *_tests("e2e", "snapshot_prune", "fleet_facts", "maintenance_report"),
            *_tests("integration", "guest_reboot", "proxmox_orders", "collector", "selected_guests"),
            *_tests("unit/control/maintenance", "own_snapshots"),
            *_tests("unit/control/rollouts", "replacements"),
            "tests/unit/control/schedules/",
        ),
    ),
)
_FILES = [(place, shard) for shard in SHARDS for place in shard.files]
_REPEATS = [(place, shard) for shard in SHARDS for place in shard.repeats]


def shard_of(nodeid: str, *, is_repeat: bool) -> Shard | None:
    """Return the shard that names a test's place most exactly; None if every run has the test."""
    found, longest = None, 0
    # Repeats are looked up first, so that they win where two shards name the same file.
    for place, shard in (_REPEATS if is_repeat else []) + _FILES:
        if len(place) > longest and nodeid.startswith(place):
            found, longest = shard, len(place)
    return found


def rows_of(shard: Shard) -> set[str]:
    """Return the rows of the specification that the files of a shard name in their marks."""
    paths = [
        path for name in shard.files for path in (ROOT / name, *(ROOT / name).rglob("test_*.py")) if path.is_file()
    ]
    marks = [mark for path in paths for mark in re.findall(r"mark\.rows\(([^)]*)\)", path.read_text())]
    return {row for mark in marks for row in re.findall(r'"([^"]+)"', mark)}
