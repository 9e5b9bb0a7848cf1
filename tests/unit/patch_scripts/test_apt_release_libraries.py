"""The libraries that a full upgrade removes stay loadable; apt, dpkg and ldconfig answer as in a real guest."""

from pathlib import Path

import pytest

from tests.support.tree import ROOT
from tests.unit.patch_scripts.apt_parts import call

#: Parts of what the three programs print in a Debian 12 with nginx and PHP-FPM, before its full upgrade.
RECORDED = ROOT / "tests/recorded/apt/removal"
PARTS = ("apt_cause", "apt_plan", "apt_release_libraries")
FOLDER = "lib/x86_64-linux-gnu"
SETTING = f"""root=$work/root place=$work/place native=amd64 PATH=$work:$PATH
note() {{ echo "$3"; }}
ldconfig() {{ [ $# = 0 ] || cat {RECORDED}/cache; }}
apt() {{ if [ "$2" = check ]; then $is_installed; else cat {RECORDED}/simulation; fi; }}
"""


def spares(tmp_path: Path) -> dict[str, str]:
    return {path.name: path.read_text() for path in (tmp_path / "root/usr/lib").iterdir()}


@pytest.mark.parametrize("is_installed", [True, False])
def test_a_removed_library_stays_for_as_long_as_packages_lack_it(awk: Path, tmp_path: Path, is_installed: bool) -> None:
    folder = tmp_path / "root" / FOLDER
    for path in (folder, tmp_path / "root/usr/lib", tmp_path / "place"):
        path.mkdir(parents=True)
    for name in ("libcrypto.so.3", "libssl.so.3", "libgnutls.so.30.34.3", "libz.so.1"):
        (folder / name).write_text(name)
    (folder / "libgnutls.so.30").symlink_to("libgnutls.so.30.34.3")
    (tmp_path / "root/usr/lib/libssl.so.3").write_text("the admin's")
    (tmp_path / "dpkg-query").write_text(f"#!/bin/sh\ncat {RECORDED}/files\n")
    (tmp_path / "dpkg-query").chmod(0o755)
    call(awk, PARTS, f"{SETTING}keep_libraries; rm {folder}/libgnutls* {folder}/libcrypto*", tmp_path)
    own, crypto = {"libssl.so.3": "the admin's"}, {"libcrypto.so.3": "libcrypto.so.3"}
    assert spares(tmp_path) == own | crypto | {"libgnutls.so.30": "libgnutls.so.30.34.3"}

    (folder / "libgnutls.so.30").write_text("its successor")
    said = call(awk, PARTS, f"{SETTING}is_installed={str(is_installed).lower()}; drop_libraries", tmp_path)
    assert spares(tmp_path) == (own if is_installed else own | crypto)
    assert ["libcrypto.so.3" in line for line in said] == ([] if is_installed else [True])
