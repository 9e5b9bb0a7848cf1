"""The copies of overwritten files, and pacman's part; the shard ``other-downgrades`` has the real rpm and apk."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.unit.patch_scripts.cautions import cautions, printed

pytestmark = pytest.mark.process

CHECKED = """backup file: shop: /etc/shop.conf (SHA256 checksum mismatch)
warning: shop: /usr/lib/my shop (Size mismatch)
warning: shop: /usr/lib/my shop (SHA256 checksum mismatch)
warning: shop: /usr/lib/touched (Modification time mismatch)
warning: shop: /usr/share/doc/shop (Size mismatch)
warning: shop: /var/lib/shop/state (Size mismatch)
warning: shop: /var/www/index.html (MD5 checksum mismatch)
shop: 9 total files, 5 altered files
"""
OF_PACMAN = f"""eval "$(sed -n '/^changed_files() /,/^}}/p' {FOLDER}/pacman.sh)"
pacman() {{ cat "$work/checked" >&2; return 1; }}; report_overwritten "$work/plan" """


def test_only_changed_content_counts_with_pacman(awk: Path, tmp_path: Path) -> None:
    lines = printed(awk, tmp_path, ("overwritten",), OF_PACMAN, {"plan": "shop\t1\t2\nnew\t\t1\n", "checked": CHECKED})
    assert len(lines) == 1
    assert [(one.package, one.subject) for one in cautions(lines)] == [
        ("shop", "/usr/lib/my shop, /var/www/index.html")
    ]


def test_a_failed_check_of_pacman_is_reported(awk: Path, tmp_path: Path) -> None:
    files = {"plan": "shop\t1\t2\n", "checked": "error: could not open database\n"}
    (line,) = printed(awk, tmp_path, ("overwritten",), OF_PACMAN, files)
    assert "unknown whether the updates overwrite" in line


def test_a_later_copy_keeps_an_earlier_one_with_other_content(awk: Path, tmp_path: Path) -> None:
    text = 'copy_overwritten; echo second >"$root/usr/shop"; copy_overwritten; copy_overwritten'
    printed(awk, tmp_path, ("overwritten",), text, {"overwritten": "shop\t/usr/shop\n", "usr/shop": "first\n"})
    copies = sorted((tmp_path / "var/backups/nanny-overwritten/usr").iterdir())
    assert [copy.read_text() for copy in copies] == ["second\n", "first\n"]
