"""A source is saved as a whole, within the room of the guest and of its storage."""

import hashlib
import os

import pytest

from tests.unit.patch_scripts.dpkg_system import System, notes

pytestmark = [pytest.mark.safeguard, pytest.mark.process]


def save(system: System, names: str, state: str = "") -> dict[str, str]:
    """Save before an update from 2 to 3; return the checksum of each package, or why it is not saved."""
    lines = system.run(f"printf '%s\\t2\\t3\\n' {names} >plan\n{state}\nsave_packages plan")
    return {note["name"]: note.get("why") or note["sha256"] for note in notes(lines)}


def test_the_installed_version_is_saved_for_root_alone_though_an_older_one_is_there(system: System) -> None:
    system.install("app", "2")
    system.save("app", "1")
    found = save(system, "app")
    assert found == {"app": hashlib.sha256((system.saved / "app_2/app_2.deb").read_bytes()).hexdigest()}
    assert (system.files(), system.saved.stat().st_mode & 0o777) == (["app_1", "app_2"], 0o700)


@pytest.mark.parametrize("is_intact", [True, False])
def test_a_saved_file_stays_for_another_14_days_unless_it_is_damaged(system: System, is_intact: bool) -> None:
    system.install("app", "2")
    checksum = system.save("app", "2", days_ago=15)
    if not is_intact:
        (system.saved / "app_2/app_2.deb").write_text("damaged")
    assert (save(system, "app") == {"app": checksum}) is is_intact
    system.run("expire_saved")
    assert system.files() == ["app_2"]


def test_an_obstacle_of_one_package_keeps_only_its_own_source_from_being_saved(system: System) -> None:
    for name in ("app", "linux-image-amd64", "ca-certificates", "tls"):
        system.install(name, "2")
    system.install("lib", "2", "Source: app", state="install ok unpacked")
    system.install("replaced", "1")
    found = save(system, "app lib linux-image-amd64 ca-certificates replaced tls")
    assert {found["app"], found["lib"], found["replaced"]} == {"unfinished"}
    assert {found["linux-image-amd64"], found["ca-certificates"]} == {"unsupported"}
    assert system.files() == ["tls_2"]


def test_no_part_of_a_source_stays_if_its_last_package_cannot_be_repacked(system: System) -> None:
    system.install("app", "2")
    system.install("lib", "2", "Source: app", files=(system.root / "a\tb",))
    assert (save(system, "app lib"), system.files()) == ({"app": "failed", "lib": "failed"}, [])


@pytest.mark.parametrize(
    ("state", "small", "large"),
    [
        ("free=500000", "", ""),
        ("free=499990", "", "no_room"),
        ("free=$((room_reserve + 9999))", "no_room", "no_room"),
        ("storage_budget=50000", "", ""),
        ("storage_budget=49999", "", "no_storage"),
        ("storage_free=$((storage_reserve + 500000))", "", ""),
        ("storage_free=$((storage_reserve + 500000)); printf 'large\\t10\\n' >unpacked", "", "no_storage"),
        ("storage_free=$((storage_reserve + 499990)) storage_budget=50000", "", "no_storage"),
        ("storage_free=$((storage_reserve + 500000)) storage_budget=49999", "", "no_storage"),
        ("saving_seconds=0", "no_time", "no_time"),
    ],
)
def test_the_tightest_budget_counts_and_the_smallest_source_goes_first(
    system: System, state: str, small: str, large: str
) -> None:
    for name, packed in {"large": 40_000, "small": 10_000}.items():
        system.install(name, "2", f"Installed-Size: {3 * (packed - 8)}")
    assert save(system, "large small", f"dry_run=true {state}") == {"small": small, "large": large}
    assert not system.saved.exists()


def test_a_package_that_is_larger_than_expected_keeps_to_the_budget_of_the_storage(system: System) -> None:
    (system.root / "noise").write_bytes(os.urandom(100 * 1024))
    system.install("app", "2", files=(system.root / "noise",))
    system.save("old", "1", kib=200)
    assert (save(system, "app", "storage_budget=50"), system.files()) == ({"app": "no_storage"}, ["old_1"])


@pytest.mark.parametrize(
    ("command", "left"),
    [
        ("free_saved 50", "ac"),
        ("free_saved 150", "a"),
        ("! free_saved 350", "abc"),
        ("echo $saved_packages/b_1 >used-sets; free_saved 50", "ab"),
        ("dry_run=true; free_saved 50", "abc"),
        ("free=$room_reserve; give_way /dev/null", "abc"),
        ("free=$((room_reserve - 50)); give_way /dev/null", "ac"),
        ("free=0; give_way /dev/null", ""),
        ("free=-350; give_way /dev/null", "abc"),
        ("expire_saved", "ac"),
    ],
)
def test_the_oldest_unused_sets_are_removed_only_if_that_helps_or_they_have_expired(
    system: System, command: str, left: str
) -> None:
    for name, days in {"a": 1, "b": 14.1, "c": 13.9}.items():
        system.save(name, "1", days_ago=days)
    du = system.root / "bin/du"  # the real one depends on the file system
    du.parent.mkdir()
    du.write_text("#!/bin/sh\nshift 2; printf '100\\t%s\\n' \"$@\"\n")
    du.chmod(0o755)
    system.run(f"PATH=$work/bin:$PATH; {command}")
    assert system.files() == [f"{name}_1" for name in left]


def test_the_sets_that_a_run_saves_or_needs_are_not_spare(system: System) -> None:
    for name in ("again", "back", "new"):
        system.install(name, "2")
    system.save("again", "1")
    system.save("again", "2")
    use = f"choose_saved back 2 1 {system.save('back', '1')}; printf '%s\\t2\\t3\\n' again new >plan"
    assert system.run(f"{use}; save_packages plan >&2; spare_sets | cut -f 2") == [f"{system.saved}/again_1"]


def test_each_saved_version_is_reported_with_the_installed_one(system: System) -> None:
    system.install("app", "1:3")
    for name, version in (("app", "1=1"), ("app", "1=2"), ("gone", "1")):
        system.save(name, version)
    found = [(note["name"], note["old_version"], note["installed"]) for note in notes(system.run("report_saved"))]
    assert found == [("app", "1:1", "1:3"), ("app", "1:2", "1:3"), ("gone", "1", "")]


@pytest.mark.parametrize(("kib", "code"), [(3000, "0"), (2999, "7")])
def test_a_patch_needs_room_on_the_storage_for_all_that_it_unpacks(system: System, kib: int, code: str) -> None:
    state = f"mkdir run; echo $((256 * 1024 + {kib})) >run/nanny-ops-storage-free"
    state += "; printf '%s\\t2\\t3\\n' a b >plan; printf 'a\\t1000\\nb\\t2000\\n' >unpacked"
    assert system.run(f"{state}; (check_room plan >&2); echo $?") == [code]


def test_the_budget_is_a_tenth_of_the_room_after_the_patch_less_what_is_saved_already(system: System) -> None:
    state = "free=1000000; du() { echo 50000; }; room_needed() { echo 100000 200000 0 0 0 0 0; }"
    assert system.run(f"{state}; read_budgets /dev/null; echo $guest_budget") == [str(750_000 // 10 - 50_000)]


def test_a_dry_run_leaves_the_folder_in_which_a_patch_may_be_packing(system: System) -> None:
    (system.saved / ".new").mkdir(parents=True)
    loop = "for dry_run in true false; do expire_saved; echo $dry_run $(ls -A $saved_packages); done"
    assert system.run(loop) == ["true .new", "false"]


def test_unknown_free_space_removes_no_saved_package_and_saves_none(system: System) -> None:
    system.install("app", "2")
    system.save("old", "1")
    unreadable = "df() { return 1; }"
    system.run(f"{unreadable}; give_way /dev/null")
    assert save(system, "app", unreadable) == {"app": "no_room"}
    assert system.files() == ["old_1"]


def test_a_saved_file_without_its_checksum_is_not_intact(system: System) -> None:
    system.save("app", "2")
    assert system.run("intact_file app 2")
    (system.saved / "app_2/app_2.deb.sha256").unlink()
    assert system.run("intact_file app 2 || :") == []


def test_the_packages_of_a_replacement_are_saved_together_or_not_at_all(system: System) -> None:
    system.install("app", "2")
    system.install("codec", "2", state="install ok unpacked")
    together = "replaced_together() { printf '%s\\tapp\\n' app codec; }"
    assert save(system, "app codec", f"dry_run=true; {together}") == {"app": "unfinished", "codec": "unfinished"}
    assert save(system, "app codec", "dry_run=true") == {"app": "", "codec": "unfinished"}
