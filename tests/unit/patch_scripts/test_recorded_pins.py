"""The settings into which dnf, zypper and apk get their pins; the shard ``other-downgrades`` has the real programs."""

from pathlib import Path
from random import Random

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.shells import awk_folder
from tests.unit.patch_scripts.apt_parts import call

pytestmark = [pytest.mark.safeguard, pytest.mark.process]

PINS = ["lib_Till 1:1.0-2.el9_4", "shop 2.0-1", "held =1.0-1"]
COMPARE = "echo $(((${FIRST##*[:-]} > ${SECOND##*[:-]}) - (${FIRST##*[:-]} < ${SECOND##*[:-]})))"
#: The file of each package manager, and what an admin may have in it.
SETTINGS = {
    "dnf": ("etc/dnf/dnf.conf", ["best=True", "# a comment", "excludepkgs=own*", "[extra]\nexclude=other"]),
    "zypper": ("etc/zypp/locks", ["\ntype: package\nsolvable_name: own", "\nsolvable_name: shop\ncomment: mine"]),
}


def run(root: Path, manager: str, text: str) -> list[str]:
    parts = ("recorded_pins", *(["rpm_packages"] if manager in SETTINGS else []), f"{manager}_pins")
    setup = "root=$work; pin_warning() { :; }\n"
    return call(
        awk_folder("mawk"),
        (),
        setup + "".join(f'. "{FOLDER}/{one}.sh"\n' for one in parts) + text,
        root,
    )


def with_rpm(root: Path, versions: str, order: str) -> str:
    """Return shell text for an rpm that lists these versions of ``shop``, and runs ``order`` for a comparison."""
    rows = "".join(f"shop\t{version}\tnoarch\n" for version in versions.split())
    (root / "rpm").write_text(f"#!/bin/sh\ncase $1 in -qa) printf '{rows}' ;; *) {order} ;; esac\n")
    (root / "rpm").chmod(0o755)
    return f"rpm_program={root}/rpm\n"


@pytest.mark.parametrize("manager", SETTINGS)
@pytest.mark.parametrize("seed", range(4))
def test_pins_are_read_as_written_and_leave_the_admins_settings_as_they_were(
    tmp_path: Path, manager: str, seed: int
) -> None:
    random, (name, lines) = Random(seed), SETTINGS[manager]
    file = tmp_path / name
    file.parent.mkdir(parents=True)
    own = ["[main]"] * (manager == "dnf") + [line for line in lines if random.random() < 0.7]
    file.write_text("".join(f"{line}\n" for line in own))
    before = file.read_text().split()
    (tmp_path / "all").write_text("\n".join([*PINS, ""]))
    for pins in (random.sample(PINS, 2), random.sample(PINS, 1), []):
        (tmp_path / "some").write_text("".join(f"{pin}\n" for pin in pins))
        assert set(run(tmp_path, manager, 'apply_pins <"$work/some" && obeyed_pins <"$work/all"')) == set(pins)
    assert file.read_text().split() == before


def test_a_later_line_of_the_admin_replaces_the_exclusions_of_dnf(tmp_path: Path) -> None:
    text = 'echo shop 2-1 | apply_pins; echo excludepkgs=own >>"$dnf_conf"; echo shop 2-1 | obeyed_pins'
    assert run(tmp_path, "dnf", text) == []


@pytest.mark.parametrize("ending", ["apply_pins </dev/null", 'eval "$removal"'])
@pytest.mark.parametrize(
    ("edit", "kept"),
    [
        ("/^best=False/a exclude=own", "exclude=own"),
        ("/^best=False/a fastestmirror=1", "fastestmirror=1"),
        ("s/^excludepkgs=.*/&, own/", "excludepkgs=own"),
        ("s/^excludepkgs=.*/excludepkgs = own/", "excludepkgs =own"),
        ("s/^# END.*/[extra]/", "[extra]"),
    ],
)
def test_a_setting_that_the_admin_has_put_into_the_block_stays(
    tmp_path: Path, edit: str, kept: str, ending: str
) -> None:
    text = f"""echo shop 2-1 | apply_pins; sed -i '{edit}' "$dnf_conf"; {ending}; grep . "$dnf_conf" """
    assert run(tmp_path, "dnf", text) == ["[main]", kept]


def test_a_lock_that_the_admin_appends_stays(tmp_path: Path) -> None:
    text = 'echo shop 2-1 | apply_pins; echo solvable_name: own >>"$locks"; apply_pins </dev/null; grep . "$locks"'
    assert run(tmp_path, "zypper", text) == ["solvable_name: own"]


@pytest.mark.parametrize(
    ("versions", "order", "said"),
    [
        ("1-1", COMPARE, ["written", "shop 2-1"]),
        ("2-1", COMPARE, ["written"]),
        pytest.param("1-1 3-1", COMPARE, ["written"], id="several kernels"),
        pytest.param("1-1", "exit 1", ["shop 2-1"], id="the comparison fails"),
        pytest.param("", COMPARE, ["shop 2-1"], id="the list fails"),
    ],
)
def test_a_pin_ends_only_if_its_version_or_a_newer_one_is_known_to_be_installed(
    tmp_path: Path, versions: str, order: str, said: list[str]
) -> None:
    run(tmp_path, "dnf", with_rpm(tmp_path, "1-1", COMPARE) + "echo shop 2-1 | write_pins")
    text = "! read_pins | write_pins || echo written; effective_pins"
    assert run(tmp_path, "dnf", with_rpm(tmp_path, versions, order) + text) == said


def test_apk_keeps_its_earlier_pins_if_it_refuses_the_new_ones(tmp_path: Path) -> None:
    text = """echo '!shop=2-r0' >"$work/applied"; : >"$work/pin-output"
        applied_pins() { cat "$work/applied"; }
        change_pins() { case $* in del*) : >"$work/applied" ;; *refused*) ;; *) echo "$4" >"$work/applied" ;; esac; }
        printf 'shop 2-r0\\nrefused 1-r0\\n' | apply_pins || echo failed; applied_pins"""
    assert run(tmp_path, "apk", text) == ["failed", "!shop=2-r0"]


def test_the_world_of_apk_keeps_what_the_admin_has_added_after_a_killed_downgrade(tmp_path: Path) -> None:
    text = f"""
        . "{FOLDER}/apk_downgrade.sh"; mkdir -p "$work/etc/apk"; echo 'other shop@edge' >"$world"
        printf '%s\\t/saved\\t1-r0\\n' shop library >"$work/way-back"
        apk_() {{ printf '%s\\n' 'library><Q1a' other 'shop><Q1b' >"$world"; exit; }}
        (install_way_back); echo 'own><Q1c' >>"$world"; restore_world; cat "$world"*"""
    assert run(tmp_path, "apk", text) == ["other", "shop@edge", "own><Q1c"]


@pytest.mark.parametrize(
    ("cached", "refreshed", "pinned"),
    [
        ("2 3 4", "", "2 3"),
        pytest.param("2 4", "", "2 3", id="the faulty version is withdrawn"),
        pytest.param("1", "2 3", "2 3", id="a rollback has restored older indexes"),
        pytest.param("", "", "3", id="the list fails"),
    ],
)
def test_the_versions_between_are_pinned_or_reported_as_unknown(
    tmp_path: Path, cached: str, refreshed: str, pinned: str
) -> None:
    text = f"""offered='{cached}'; refresh_indexes() {{ offered='{refreshed}'; }}; pin_warning() {{ echo "$1" >&3; }}
        newer_versions() {{ for release in $offered; do echo "shop 1-$release"; done; }}
        package_sources() {{ printf 'shop\\tshop\\t1-1\\n'; }}
        set_version_pins add=shop=1-3 3>"$work/warnings" && read_pins"""
    said = run(tmp_path, "dnf", with_rpm(tmp_path, "1-1", COMPARE) + text)
    assert said == [f"shop 1-{release}" for release in pinned.split()]
    assert ("The versions of shop cannot be listed" in (tmp_path / "warnings").read_text()) == (pinned == "3")


@pytest.mark.parametrize(("sources", "said"), [("false", "100"), ("true", "passed")])
def test_a_downgrade_stops_if_the_sources_of_the_packages_are_unknown(tmp_path: Path, sources: str, said: str) -> None:
    text = f"""fail() {{ echo "$1"; exit; }}; package_sources() {{ {sources}; }}; name_saved() {{ :; }}
        cd "$work"; touch used-sets before asked-plan; check_whole_sources; echo passed"""
    assert call(awk_folder("mawk"), ("downgrade",), text, tmp_path) == [said]
