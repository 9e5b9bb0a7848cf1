"""The settings into which dnf and zypper get their pins; the shard ``other-downgrades`` has the real programs."""

from pathlib import Path
from random import Random

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.shells import awk_folder
from tests.unit.patch_scripts.apt_parts import call

pytestmark = [pytest.mark.safeguard, pytest.mark.process]

PINS = ["lib_Till 1:1.0-2.el9_4", "shop 2.0-1", "held =1.0-1"]
#: The file of each package manager, and what an admin may have in it.
SETTINGS = {
    "dnf": ("etc/dnf/dnf.conf", ["best=True", "# a comment", "excludepkgs=own*", "[extra]\nexclude=other"]),
    "zypper": ("etc/zypp/locks", ["\ntype: package\nsolvable_name: own", "\nsolvable_name: shop\ncomment: mine"]),
}


def run(root: Path, manager: str, text: str) -> list[str]:
    text = f'root=$work; . "{FOLDER}/{manager}_pins.sh"; {text}'
    return call(awk_folder("mawk"), ("recorded_pins", "rpm_packages"), text, root)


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
