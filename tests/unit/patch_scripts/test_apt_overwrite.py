"""Which edited files an update overwrites, with the real dpkg-query on a private database."""

import os

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.unit.patch_scripts.dpkg_system import System, notes

pytestmark = pytest.mark.process
CHECKSUM = "0" * 32


@pytest.mark.parametrize("flag", ["", " obsolete"])
def test_an_edited_configuration_file_is_not_reported_as_overwritten(system: System, flag: str) -> None:
    system.install("app", "1", "Conffiles:", f" /etc/my app.conf {CHECKSUM}{flag}")
    paths = ["etc/my app.conf", "etc/app.service"]
    (system.info / "app.md5sums").write_text("".join(f"{CHECKSUM}  {path}\n" for path in paths))
    (system.info / "app.conffiles").write_text("" if flag else "/etc/my app.conf\n")
    os.utime(system.info / "app.md5sums", (0, 0))
    (system.root / "etc").mkdir()
    for path in paths:
        (system.root / path).write_text("edited\n")
    text = f""". "{FOLDER}/apt_overwrite.sh"; cautions() {{ cut -f 1; }}
    printf 'app\\t1\\t2\\n' >plan; report_overwritten plan"""
    assert system.run(text) == ["/etc/app.service"]


def test_no_file_is_reported_as_overwritten_if_the_configuration_files_are_unknown(system: System) -> None:
    system.install("app", "1", "Conffiles:", f" /app.conf {CHECKSUM}")
    (system.info / "app.md5sums").write_text(f"{CHECKSUM}  app.conf\n")
    os.utime(system.info / "app.md5sums", (0, 0))
    (system.root / "app.conf").write_text("edited\n")
    text = f""". "{FOLDER}/apt_overwrite.sh"; echo damaged >"$status"
    printf 'app\\t1\\t2\\n' >plan; report_overwritten plan 2>/dev/null"""
    (note,) = notes(system.run(text))
    assert "unknown whether the updates overwrite" in note["text"]
