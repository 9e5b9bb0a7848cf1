"""The name that ``script add`` derives from a file."""

import random
from pathlib import Path

import pytest

from nanny_ops.cli.operator.scripts.script import name_of
from nanny_ops.control.scripts.scripts import NAME
from nanny_ops.errors import SettingsError


@pytest.mark.parametrize(
    ("file", "name"),
    [
        ("No Import (2).sh", "no-import-2"),
        ("Größe prüfen.sh", "grosse-prufen"),
        ("_apt.v2.sh", "apt.v2"),
        ("My_Apt--.sh", "my_apt--"),
    ],
)
def test_the_name_follows_the_file(file: str, name: str) -> None:
    assert name_of(Path("/tmp") / file) == name


def test_the_control_plane_accepts_each_derived_name() -> None:
    chance = random.Random(1)
    for _ in range(300):
        before, after = ("".join(chance.choices("aZ9 ._-(ßİé日\n", k=chance.randrange(90))) for _ in range(2))
        assert NAME.fullmatch(name_of(Path(f"{before}x{after}.sh")))


def test_a_file_without_a_usable_character_needs_the_option() -> None:
    with pytest.raises(SettingsError, match="--name"):
        name_of(Path("更新.sh"))
