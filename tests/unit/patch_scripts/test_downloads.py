"""A patch removes the packages that it has downloaded, and no others."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.cautions import printed

CACHE = "var/cache/apt/archives"
PATCH = f"""cache=$work/{CACHE}
begin_downloads "$cache"
touch "$cache/curl_2_amd64.deb" "$cache/of-another-program_1_all.deb"
record_archives "$work/plan"
remove_downloads "$cache"
"""


@pytest.mark.parametrize(
    ("setting", "is_kept"),
    [
        ('Binary::apt::APT::Keep-Downloaded-Packages "0";', False),
        ('Binary::apt::APT::Keep-Downloaded-Packages "1";', True),
        ('APT::Keep-Downloaded-Packages "True";', True),
    ],
)
def test_only_its_own_downloads_go_unless_apt_is_told_to_keep_them(
    awk: Path, tmp_path: Path, setting: str, is_kept: bool
) -> None:
    program = tmp_path / "bin/apt-config"
    program.parent.mkdir(exist_ok=True)
    program.write_text(f"#!/bin/sh\necho '{setting}'\n")
    program.chmod(0o755)
    files = {"plan": "curl:amd64\t1\t2\n", f"{CACHE}/curl_1_amd64.deb": ""}
    printed(awk, tmp_path, ("downloads",), f"PATH={program.parent}:$PATH\n{PATCH}", files)
    assert (tmp_path / CACHE / "curl_2_amd64.deb").exists() is is_kept
    assert (tmp_path / CACHE / "curl_1_amd64.deb").exists()
    assert (tmp_path / CACHE / "of-another-program_1_all.deb").exists()
