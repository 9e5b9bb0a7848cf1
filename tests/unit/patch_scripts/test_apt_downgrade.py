"""The script installs exactly the saved packages that the node has recorded, or nothing."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.unit.patch_scripts.dpkg_system import INSTALLED, System, notes
from tests.unit.patch_scripts.test_apt_plan import on_system

pytestmark = [pytest.mark.safeguard, pytest.mark.process]


@pytest.fixture
def order(system: System) -> str:
    """The argument that takes app from 3 back to 2. Version 1 is saved too."""
    system.install("app", "3")
    system.save("app", "1")
    return f"app=3=2={system.save('app', '2')}"


def plan(system: System, order: str, state: str = "") -> list[str] | str:
    """Return the files that apt-get would get, or the word for the refusal."""
    lines = system.run(f"downgrades=,{order}\n{state}\nif (plan_downgrade); then cut -f 2 way-back; fi")
    if said := notes(lines):
        return said[-1].get("why") or said[-1]["how"]
    return [line.rpartition("/")[2] for line in lines]


@pytest.mark.parametrize(
    ("version", "state", "result"),
    [
        ("3", INSTALLED, ["app_2.deb"]),
        ("3", "install ok half-configured", ["app_2.deb"]),
        ("3", "hold ok installed", "held"),
        ("3", "deinstall ok config-files", "other_version"),
        ("4", INSTALLED, "other_version"),
        ("2", INSTALLED, []),
        ("2", "hold ok installed", []),
        ("2", "install ok unpacked", ["app_2.deb"]),
        ("2", "install ok half-configured", ["app_2.deb"]),
    ],
)
def test_a_package_goes_back_only_from_the_version_of_its_patch_and_without_a_hold(
    system: System, order: str, version: str, state: str, result: list[str] | str
) -> None:
    system.install("app", version, state=state)
    assert plan(system, order) == result


def test_a_file_that_the_guest_has_replaced_with_its_checksum_is_refused(system: System, order: str) -> None:
    system.save("app", "2")
    assert plan(system, order) == "damaged"


def test_another_saved_version_does_not_stand_in_for_a_missing_one(system: System, order: str) -> None:
    (system.saved / "app_2/app_2.deb").unlink()
    assert plan(system, order) == "not_saved"


@pytest.mark.parametrize(("version", "result"), [("3", "incomplete"), ("2", ["app_2.deb"]), ("4", ["app_2.deb"])])
def test_a_package_with_the_same_version_of_the_source_is_not_left_behind(
    system: System, order: str, version: str, result: list[str] | str
) -> None:
    system.install("lib", version, "Source: app")
    system.save("lib", "2", source="app")
    assert plan(system, order) == result


def test_a_whole_source_goes_back_and_the_package_that_it_has_added_is_removed(system: System, order: str) -> None:
    system.install("lib", "3", "Source: app")
    system.install("new", "3", "Source: app")
    order += f",lib=3=2={system.save('lib', '2', source='app')},new=3=="
    assert plan(system, order) == ["app_2.deb", "lib_2.deb", "new-"]


@pytest.mark.parametrize(("state", "result"), [("", "quarantined"), ("repair=true", ["app_2.deb"])])
def test_another_unfinished_package_needs_the_option_to_repair(
    system: System, order: str, state: str, result: list[str] | str
) -> None:
    system.install("other", "1", state="install ok half-configured")
    assert plan(system, order, state) == result


@pytest.mark.parametrize(
    ("apt", "result"),
    [
        ("echo 'Inst app [3] (2 local [all])'", ["app_2.deb"]),
        ("echo 'Inst app [3] (4 Debian [all])'", "dependencies"),
        ("echo 'Remv app [3]'", "dependencies"),
        ("echo 'Inst app [3] (2 local [all])'; echo 'Remv database [2]'", "dependencies"),
        ("false", "dependencies"),
    ],
)
def test_a_downgrade_is_refused_if_apt_would_do_anything_else(
    system: System, order: str, apt: str, result: list[str] | str
) -> None:
    assert plan(system, order, f"apt() {{ {apt}; }}") == result


def test_apt_sees_no_repository_and_removes_no_unused_package(system: System, order: str) -> None:
    (line,) = system.run(f"downgrades=,{order}; plan_downgrade; install_way_back")
    options = {"-o=Dir::Etc::sourcelist=/dev/null", "-o=APT::Get::AutomaticRemove=false", "--no-install-recommends"}
    assert options | {f"-o=Dir::State::extended_states={system.root}/marks"} <= set(line.split())
    assert line.endswith(f"install {system.saved}/app_2/app_2.deb app=2")


@pytest.mark.parametrize(("state", "is_begun"), [("", True), ("dry_run=true", False), ("free=-1000", False)])
def test_a_dry_run_or_a_full_disk_installs_and_pins_nothing(
    system: System, order: str, state: str, is_begun: bool
) -> None:
    stand_ins = "report_pending() { :; }; report_when_stopped() { :; }; finish() { exit; }"
    stand_ins += "; attempt() { echo begun; exit; }"
    lines = system.run(f"downgrades=,{order} {state}; {stand_ins}; (run_downgrade) || :")
    assert ("begun" in lines, (system.root / "preferences").exists()) == (is_begun, is_begun)
    assert system.files() == ["app_1", "app_2", *(["app_3"] if is_begun else [])]


@pytest.mark.parametrize(("version", "damage", "code"), [("2", "false", "0"), ("3", "false", "1"), ("2", "true", "1")])
def test_a_downgrade_is_complete_only_if_each_package_has_its_version_and_none_is_damaged(
    system: System, version: str, damage: str, code: str
) -> None:
    system.install("app", version)
    system.install("lib", "2")
    state = "printf '%s\\t3\\t2\\n' app lib | tee planned >asked-plan; cp before after"
    stand_ins = f"report_changes() {{ : >changed; }}; has_new_damage() {{ {damage}; }}"
    assert system.run(f"{state}; {stand_ins}; complete_downgrade; echo $?") == [code]


def test_the_option_needs_a_checksum_for_each_version_to_install(system: System) -> None:
    checksum = "0" * 64
    valid = [f"app:i386=1:3=1:2={checksum}", f"app==2={checksum}", "app=3=="]
    wrong = ["app=3=2=", f"app=3=../2={checksum}", f"-o=3=2={checksum}", "app=3==,lib"]
    loop = f"for downgrades in {' '.join(valid + wrong)}; do (check_downgrade_option >&2) && echo $downgrades; done; :"
    assert system.run(loop) == valid


def test_the_version_that_was_taken_back_is_pinned_until_it_or_a_newer_one_is_installed(system: System) -> None:
    pin = "printf '%s\\n' {} >requested; pin_downgrades; pinned_versions"
    assert system.run(pin.format("a=10=9= forth=9=10= added=10==")) == ["a 10"]
    assert system.run(pin.format("b=10=9= c=10=9=")) == ["a 10", "b 10", "c 10"]
    for name, version in {"a": "9", "b": "10", "c": "11"}.items():
        system.install(name, version)
    assert len(system.run("dry_run=true; drop_outdated_pins; pinned_versions")) == 3
    assert system.run("drop_outdated_pins; pinned_versions") == ["a 10"]


@pytest.mark.parametrize(("version", "programs"), [("2", ["dpkg", "apt-get"]), ("3", ["apt-get"])])
def test_a_torn_package_is_unpacked_first_only_if_it_has_the_wanted_version(
    system: System, order: str, version: str, programs: list[str]
) -> None:
    system.install("app", version, state="install reinstreq half-installed")
    lines = system.run(f"downgrades=,{order}; plan_downgrade; install_way_back")
    assert [line.split()[0] for line in lines] == programs


@pytest.mark.parametrize(("dry_run", "calls"), [("false", ["dpkg --set-selections"]), ("true", [])])
def test_only_a_real_downgrade_empties_the_journal_of_dpkg(
    system: System, order: str, dry_run: str, calls: list[str]
) -> None:
    assert plan(system, order, f"dry_run={dry_run}; mkdir dpkg/updates; : >dpkg/updates/0001") == [*calls, "app_2.deb"]


def test_the_first_downgrade_does_not_report_its_own_pin_as_the_administrators(tmp_path: Path) -> None:
    text = f"""
    for part in downgrade apt_downgrade pins apt_packages apt_pins overwritten; do . "{FOLDER}/$part.sh"; done
    for step in plan_downgrade check_room save_packages report_when_stopped complete_downgrade finish; do
        eval "$step() {{ :; }}"
    done
    report_pending() {{ read_versions; cut -f 1,5 versions; }}
    dpkg=dpkg preference_parts=$work/etc/apt/preferences.d stopped= fixes=
    mkdir -p "$preference_parts"; touch planned errors; echo app=2=1= >requested
    printf 'Package: lib\\nPin: version 2\\nPin-Priority: -1\\n' >"$preference_parts/own"
    write_configuration; run_downgrade
    """
    packages = {"app": "", "lib": ""}
    assert on_system(tmp_path, packages, packages, text) == ["app\tcandidate", "lib\tpinned"]


@pytest.mark.parametrize(("must_save", "is_begun"), [("app", False), ("", True)])
def test_a_step_of_a_search_downgrades_nothing_that_it_cannot_save(
    system: System, order: str, must_save: str, is_begun: bool
) -> None:
    stand_ins = "report_when_stopped() { :; }; attempt() { echo begun; exit; }; repack() { return 1; }"
    lines = system.run(
        f"downgrades=,{order} is_search_step=true must_save={must_save}; {stand_ins}; (run_downgrade) || :"
    )
    refusals = [one["why"] for one in notes(lines) if one["kind"] == "refused"]
    assert ("begun" in lines, refusals) == (is_begun, [] if is_begun else ["no_way_forward"])


@pytest.mark.parametrize(("is_step", "is_kept"), [("true", True), ("false", False)])
def test_a_step_of_a_search_removes_no_saved_package_for_room(
    system: System, order: str, is_step: str, is_kept: bool
) -> None:
    stand_ins = "report_when_stopped() { :; }; attempt() { exit; }"
    system.run(f"downgrades=,{order} is_search_step={is_step} free=100000; {stand_ins}; (run_downgrade) || :")
    assert ("app_1" in system.files()) == is_kept
