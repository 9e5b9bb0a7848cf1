"""What the collection carries is what the product has."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.distribution import SERVED
from release import carried


def test_bundled_files_of_the_collection_are_up_to_date() -> None:
    assert carried.differing() == [], "type ./run docs"
    assert {path: path.read_bytes() for path in carried.modules()} == carried.modules(), "type ./run docs"


def test_every_supported_patch_script_is_bundled() -> None:
    assert {name for name in carried.files() if name.startswith("scripts/")} == {f"scripts/{name}" for name in SERVED}


def test_write_fixes_missing_changed_and_extra_files(tmp_path: Path) -> None:
    carried.write(tmp_path)
    (tmp_path / "scripts/apt").unlink()
    (tmp_path / "scripts/gone").write_text("")
    (tmp_path / "carried.json").write_text("{}")
    assert carried.differing(tmp_path) == ["carried.json", "scripts/apt", "scripts/gone"]
    carried.write(tmp_path)
    assert carried.differing(tmp_path) == []


@pytest.mark.parametrize(("arguments", "code"), [(["--check"], 0), ([], 2)])
def test_main_exits_0_for_check_and_2_without_arguments(arguments: list[str], code: int) -> None:
    assert carried.main(arguments) == code
