"""Which packages a plan may remove. The real apt-get solves, on a package database of the test, and only simulates."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.programs import need_program
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.safeguard

PARTS = (
    "versions",
    "apt_get",
    "apt_cause",
    "apt_index",
    "apt_policy",
    "apt_cache",
    "apt_state",
    "apt_version",
    "apt_plan",
)
PARTS += ("node", "apt_report", "apt_removal", "apt_replacement", "apt_blocked", "apt_preferences")
#: The state that ``apt.sh`` sets up before it plans.
SETUP = f"""
folder=$work; . "{FOLDER}/common.sh"; trap - EXIT; work=$folder; cd "$work"
eval "$(sed -n "/^awk_named=/,/^'/p" "{FOLDER}/apt.sh")"
export APT_CONFIG="$work/root.conf"
touch exclude only asking barred withheld tested versions solution plan
self=apt.sh native=amd64 status=$work/installed archives=$work refused=100 preferences= answers= product= partly=
dry_run=false dist_upgrade=false autoremove=false view_lost=false simulated_all=false repair=false
lists=$work only_given=false security_only=false has_security=false
patience() {{ echo 0; }}
"""
PLAN = """
write_configuration
if (plan) >&2; then readable <plan | cut -d ' ' -f 1,2 | sort; else echo "exit $?"; fi
"""
WITH_REMOVAL, WITHOUT_REMOVAL = ["remove old", "upgrade app", "upgrade curl"], ["upgrade curl"]
FULL = "dist_upgrade=true"


def stanza(name: str, version: int, more: str) -> str:
    return f"Package: {name}\nVersion: {version}\nArchitecture: all\n{more.strip()}\n\n"


def on_system(work: Path, installed: dict[str, str], offered: dict[str, str], text: str) -> list[str]:
    """Run shell text where version 1 of some packages is installed and 2 offered, each with further fields."""
    programs = Path(need_program("apt-get")).parent
    status = (stanza(name, 1, f"Status: install ok installed\n{more}") for name, more in installed.items())
    index = (stanza(name, 2, f"Filename: {name}.deb\nSize: 1\n{more}") for name, more in offered.items())
    (work / "installed").write_text("".join(status))
    (work / "Packages").write_text("".join(index))
    (work / "before").write_text("".join(f"{name}\t1\n" for name in installed))
    (work / "root.conf").write_text(
        f'Dir "{work}"; Dir::State::status "{work}/installed"; Dir::State::extended_states "{work}/marks";\n'
        f'APT::Sources::With {{ "{work}/Packages"; }}; APT::Architecture "amd64"; APT::Architectures {{ "amd64"; }};\n'
        'APT::Get::Simulate "true"; Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache ""; Dir::Log::Planner "";\n'
    )
    return call(programs, PARTS, SETUP + text, work)


@pytest.mark.parametrize(
    ("state", "old", "plan"),
    [
        ("", "", WITHOUT_REMOVAL),
        ("autoremove=true", "", WITHOUT_REMOVAL),
        (FULL, "", WITH_REMOVAL),
        (f"{FULL} view_lost=true", "", WITHOUT_REMOVAL),
        (f"{FULL}; echo old >exclude", "", WITHOUT_REMOVAL),
        (FULL, "Essential: yes", WITHOUT_REMOVAL),
        (f"{FULL}; echo curl >exclude", "", ["remove old", "upgrade app"]),
    ],
)
def test_only_a_safe_full_upgrade_removes_a_package(tmp_path: Path, state: str, old: str, plan: list[str]) -> None:
    installed = {"app": "Essential: yes", "old": old, "curl": "Depends: app"}
    offered = {"app": "Essential: yes\nPriority: required\nConflicts: old", "curl": "Depends: app"}
    assert on_system(tmp_path, installed, offered, state + PLAN) == plan


@pytest.mark.parametrize("product", ["proxmox-ve", "pve-manager", "proxmox-backup-server", "proxmox-mailgateway"])
def test_an_upgrade_that_would_remove_a_proxmox_product_is_refused(tmp_path: Path, product: str) -> None:
    installed, offered = {"app": "Essential: yes", product: ""}, {"app": f"Essential: yes\nConflicts: {product}"}
    assert on_system(tmp_path, installed, offered, f"{FULL} product={product}{PLAN}") == ["exit 100"]


def test_no_package_is_removed_because_another_is_excluded(tmp_path: Path) -> None:
    installed = {"app": "Essential: yes", "plugin": "Depends: app (= 1)", "lib": "", "curl": ""}
    offered = {"app": "Essential: yes", "plugin": "Depends: app (= 2), lib (= 2)", "lib": "", "curl": ""}
    assert on_system(tmp_path, installed, offered, f"{FULL}; echo lib >exclude{PLAN}") == WITHOUT_REMOVAL


@pytest.mark.parametrize(("autoremove", "plan"), [("true", ["remove old"]), ("false", [])])
def test_autoremove_spares_exclusions_products_and_needed_kernels(tmp_path: Path, autoremove: str, plan: list) -> None:
    names = ("old", "mine", "proxmox-ve", "proxmox-kernel-6.8.12-4-pve-signed")
    (tmp_path / "marks").write_text("".join(f"Package: {name}\nAuto-Installed: 1\n\n" for name in names))
    state = f"autoremove={autoremove}; echo mine >exclude; needed_kernels() {{ echo 6.8.12-4-pve; }}"
    assert on_system(tmp_path, dict.fromkeys(names, ""), {}, state + PLAN) == plan


@pytest.mark.parametrize("offered", [{"app": ""}, {"app": "Depends: lib", "lib": ""}])
def test_the_command_of_a_plain_upgrade_forbids_removals(tmp_path: Path, offered: dict[str, str]) -> None:
    assert "--no-remove" in on_system(tmp_path, {"app": ""}, offered, f"{PLAN}cat command")


@pytest.mark.parametrize(
    ("name", "state", "is_repaired"),
    [
        ("app", "repair=true", True),
        ("app", "", False),
        ("app", "repair=true dry_run=true", False),
        ("proxmox-ve", "repair=true", False),
    ],
)
def test_a_repair_removes_a_package_only_on_order(tmp_path: Path, name: str, state: str, is_repaired: bool) -> None:
    text = f"attempt() {{ echo attempt; exit; }}\nwrite_configuration\n{state}\nrepair_dependencies gone || :"
    assert ("attempt" in on_system(tmp_path, {name: "Depends: gone"}, {}, text)) is is_repaired


def test_no_essential_package_is_removed_even_if_apt_proposes_that(tmp_path: Path) -> None:
    text = """
    write_configuration; touch unneeded possible unrestricted
    printf 'install\\nold-\\n' >command; simulate_words
    may_remove || echo "$partly"
    """
    (refusal,) = on_system(tmp_path, {"old": "Essential: yes"}, {}, text)
    assert refusal.endswith("they would remove old")


@pytest.mark.parametrize(
    ("state", "plan"),
    [
        ("", ["install base", "upgrade curl"]),
        ("autoremove=true", ["install base", "upgrade curl"]),
        ("echo curl >exclude", ["install base"]),
        ("sed -i 's/install ok/hold ok/' installed", ["install base"]),
        ("echo base >exclude", ["upgrade curl"]),
        ("only_given=true; echo curl >only", ["upgrade curl"]),
        ("security_only=true", []),
    ],
)
def test_a_new_essential_package_comes_if_all_updates_are_wanted(tmp_path: Path, state: str, plan: list[str]) -> None:
    assert on_system(tmp_path, {"curl": ""}, {"curl": "", "base": "Essential: yes"}, f"{FULL}; {state}{PLAN}") == plan


@pytest.mark.parametrize(
    ("old", "state", "plan"),
    [
        ("old", "", ["install base", "remove old", "upgrade curl"]),
        ("old", "view_lost=true", WITHOUT_REMOVAL),
        ("old", "echo old >exclude", WITHOUT_REMOVAL),
        ("proxmox-ve", "product=proxmox-ve", ["exit 100"]),
    ],
)
def test_a_removal_for_a_new_essential_package_is_guarded(tmp_path: Path, old: str, state: str, plan: list) -> None:
    offered = {"curl": "", "base": f"Essential: yes\nConflicts: {old}"}
    assert on_system(tmp_path, {"curl": "", old: ""}, offered, f"{FULL}; {state}{PLAN}") == plan


def test_a_new_package_stays_in_the_plan_though_a_further_one_provides_its_name(tmp_path: Path) -> None:
    offered = {"app": "Recommends: base", "base": "Essential: yes", "tools": "Essential: yes\nProvides: base"}
    assert on_system(tmp_path, {"app": ""}, offered, FULL + PLAN) == ["install base", "install tools", "upgrade app"]


def test_no_package_is_added_that_apts_own_upgrade_leaves_out(tmp_path: Path) -> None:
    installed = {"app": "Essential: yes", "old": ""}
    offered = {"app": "Essential: yes\nRecommends: old (>= 2) | extra\nConflicts: old", "old": "", "extra": ""}
    assert on_system(tmp_path, installed, offered, FULL + PLAN) == ["remove old", "upgrade app"]


@pytest.mark.parametrize(
    ("origin", "is_chosen"),
    [
        ("Debian-Security:12/stable-security", True),
        ("Proxmox:12/stable", True),
        ("Proxmox Debian Repository:stable", True),
        ("Proxmox VE Enterprise Debian Repository:stable", True),
        ("Debian:12.5/stable", False),
        ("Tools for Proxmox:stable", False),
    ],
)
def test_security_only_includes_the_updates_of_proxmox(tmp_path: Path, origin: str, is_chosen: bool) -> None:
    text = f"""
    security_only=true has_security=true
    touch all unneeded; printf 'app\\t1\\t2\\t%s\\n' '{origin}' >possible
    choose; cat chosen
    """
    assert on_system(tmp_path, {"app": ""}, {"app": ""}, text) == (["app=2"] if is_chosen else [])
