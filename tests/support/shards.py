"""The shards: what does not fit into every run of continuous integration, and the code that makes each of them due."""

import re
from dataclasses import dataclass

from tests.support.tree import ROOT


@dataclass(frozen=True)
class Shard:
    """``files`` are prefixes of tests that only this shard runs; it also takes the repeats below ``repeats``."""

    name: str
    #: The files and folders that it proves, beside its own tests.
    covers: tuple[str, ...]
    files: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    #: Images beside those of ``./run test rest``, and further commands of ``./run``.
    images: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    processes: int = 3

    @property
    def paths(self) -> tuple[str, ...]:
        """Return everything whose change makes it due."""
        return self.covers + self.files + self.repeats


def _source(*names: str) -> tuple[str, ...]:
    return tuple(f"nanny_ops/{name}" for name in names)


def _control(*names: str) -> tuple[str, ...]:
    return _source(*(f"control/{name}" for name in names))


def _tests(folder: str, *names: str) -> tuple[str, ...]:
    return tuple(f"tests/{folder}/test_{name}.py" for name in names)


def _scenario(name: str, *roles: str) -> tuple[str, ...]:
    """Return what a scenario of Molecule covers."""
    shared = ("molecule/shared", "tests/support/molecule", f"{_COLLECTION}/plugins")
    return (f"molecule/{name}", *shared, *(f"{_COLLECTION}/roles/{role}" for role in roles))


_COLLECTION = "ansible/collections/ansible_collections/nanny/ops"
_BUILD = ("packaging", "release", "requirements/agent.txt", "requirements/control.txt")
_AGENT = _source("agent", "helper", "cli/node", "machine/launch", "machine/updates")
_INSTALL = (*_BUILD, *_source("installer", "cli/node/join", "protocol/agents/join*"))
_PATCH = _source("patch_scripts", "machine/procedure", "machine/packages")
#: Debian 13 repeats these apart from the other tests of machines, since each boots a cluster.
_CLUSTERS = _tests("machines", "getting_started", "join")
#: Of shards that have waited equally long, CI takes the earlier one.
SHARDS = (
    Shard(
        "agent-upgrade",
        covers=(
            *_scenario("upgrade_from_previous", "agent"),
            *_BUILD,
            *_AGENT,
            *_source("protocol"),
            "playbooks",
            "tests/support/released.py",
        ),
        commands=("molecule upgrade_from_previous",),
    ),
    Shard(
        "servers",
        covers=(*_source("machine/procedure/health", "patch_scripts/profile.sh"), "benchmarks/_verdicts/server*"),
        files=_tests("machines", "real_servers"),
        images=("servers",),
        processes=1,
    ),
    Shard(
        "packages",
        covers=(*_BUILD, *_AGENT, *_source("machine/jobs", "machine/proxmox")),
        files=(
            *_tests("machines", "package", "units", "launcher", "wheelhouse", "update", "node_certificate"),
            *_tests("integration", "update_pip"),
            "tests/integration/release/",
        ),
        processes=4,
    ),
    Shard(
        "collection",
        covers=(_COLLECTION, "playbooks", *_control("playbooks", "*/api*"), *_source("protocol")),
        files=("tests/integration/collection/", *_tests("machines", "playbook_machine")),
    ),
    Shard(
        "balancer",
        covers=(*_control("events", "orders", "http", "admin"), *_source("agent"), "packaging"),
        files=_tests("e2e", "balancer"),
        processes=1,
    ),
    Shard(
        "lab",
        covers=_source("lab"),
        files=(
            *_tests("machines", "systemd_machine", "disk_image"),
            *_tests("integration", "lab_container", "lab_leftover"),
            *_tests("e2e", "nothing_left"),
        ),
        processes=4,
    ),
    Shard(
        "managers",
        covers=(*_PATCH, "packaging", _COLLECTION),
        files=(*_tests("e2e", "patch_managers", "patch_apk"), *_tests("machines", "package_old_debian")),
        images=("managers", "debian-11"),
        commands=("sanity",),
    ),
    Shard(
        "browser",
        covers=(*_control("console", "*/templates/*", "*/pages*"), "tests/support/console.py"),
        files=(
            *_tests("e2e", "console"),
            *_tests("integration/control/chat", "chat_browser"),
            *_tests("integration/control", "console_browser", "cve_browser", "first_night_browser", "join_browser"),
            *_tests("integration/control", "sub_path_browser", "maintenance_console", "notification_console"),
            *_tests("integration/control", "rollout_console", "schedule_pages"),
        ),
    ),
    Shard(
        "virtual-machines",
        covers=_source("machine/targets", "machine/qemu_client.py", "machine/ebpf", "lab/emulated_machine.py"),
        files=(*_tests("machines", "emulated_machine", "vm_scripts_with_qemu_ga"), "tests/integration/ebpf/"),
        images=("kernel",),
    ),
    Shard(
        "diagnosis",
        covers=(
            *_source("diagnosis", "machine/investigation", "patch_scripts/profile.sh"),
            *_control("assistant/investigating.py", "investigations/assisted.py"),
            "tests/diagnosis_faults",
        ),
        files=(
            *_tests("machines", "profile", "followed_faults", "diagnose_scenarios"),
            *_tests("integration", "backlog", "each_reading_lost"),
            *_tests("e2e", "own_assistant"),
        ),
        images=("diagnosis",),
    ),
    Shard(
        "upgrades",
        covers=(*_INSTALL, *_control("db"), "tests/support/released.py"),
        files=_tests("machines", "upgrade", "new_address"),
        processes=4,
    ),
    Shard(
        "postgres-maintenance",
        covers=_control("db", "maintenance", "fleet"),
        repeats=("tests/unit/control/maintenance/", "tests/unit/control/fleet/"),
    ),
    Shard(
        "postgres-rollouts",
        covers=_control("db", "rollouts", "schedules"),
        repeats=("tests/unit/control/rollouts/", "tests/unit/control/schedules/"),
    ),
    Shard("postgres", covers=_source("control"), repeats=("tests/unit/",)),
    Shard(
        "faults",
        covers=(*_source("agent", "machine/procedure"), *_control("orders", "events")),
        repeats=("tests/integration/faults/",),
    ),
    Shard("seeds", covers=_source("agent", "control"), repeats=("tests/integration/", "tests/e2e/"), processes=4),
    Shard(
        "roles",
        covers=(*_BUILD, f"{_COLLECTION}/roles", "playbooks", *_control("playbooks"), *_source("lab/demo")),
        files=(
            *_tests("machines", "role_agent", "testbed_plane", "rollout_run", "controllers_disk", "wheelhouse_plane"),
            *_tests("integration/control", "maintenance_demo"),
        ),
        processes=2,
    ),
    Shard(
        "molecule-agent",
        covers=(*_scenario("agent", "agent"), *_BUILD, f"{_COLLECTION}/extensions", "tests/rulebook"),
        commands=("molecule agent", "test rulebook"),
    ),
    Shard(
        "molecule-cluster",
        covers=(*_scenario("cluster", "agent", "control_plane", "proxmox_access"), *_BUILD, "playbooks"),
        commands=("molecule cluster",),
    ),
    Shard(
        "molecule-plane",
        covers=(*_scenario("control_plane", "control_plane"), *_BUILD),
        commands=("molecule control_plane",),
    ),
    Shard(
        "molecule-patch",
        covers=(*_scenario("patch_debian", "patch"), "molecule/patch_rhel"),
        commands=("molecule patch_debian patch_rhel",),
    ),
    Shard(
        "applications",
        covers=(*_PATCH, *_control("applications"), *_source("lab/guests"), "benchmarks/_verdicts/projects*"),
        files=("tests/integration/applications/",),
        images=("docker", "compose"),
        processes=2,
    ),
    Shard(
        "releases",
        covers=(*_PATCH, *_source("machine/release"), *_control("release_upgrades"), "benchmarks/_verdicts/upgrade*"),
        files=(
            *_tests("e2e/releases", "release_upgrade", "readiness_check", "repairs", "real_guest"),
            *_tests("integration", "apt_next_release"),
        ),
        images=("release", "upgrade-mail"),
    ),
    Shard(
        "rehearsals",
        covers=_source(
            "machine/rehearsal",
            "machine/release",
            "machine/procedure",
            "machine/clone_remover.py",
            "control/rollouts/clone_search.py",
            "control/patching/failure/clone_try.py",
        ),
        files=_tests("e2e/releases", "rehearsed_upgrade", "rehearsal"),
        images=("release",),
    ),
    Shard("join", covers=_INSTALL, files=_tests("machines", "join"), processes=1),
    Shard("debian-13-clusters", covers=_INSTALL, repeats=_CLUSTERS, processes=2),
    Shard(
        "debian-13",
        covers=(*_BUILD, *_AGENT),
        repeats=("tests/machines/", *_tests("machines", "package", "units", "launcher", "wheelhouse")),
        processes=4,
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
    paths = [path for name in shard.files for path in (ROOT / name, *(ROOT / name).glob("test_*.py")) if path.is_file()]
    marks = [mark for path in paths for mark in re.findall(r"mark\.rows\(([^)]*)\)", path.read_text())]
    return {row for mark in marks for row in re.findall(r'"([^"]+)"', mark)}
