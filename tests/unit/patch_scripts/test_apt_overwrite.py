"""Which edited files an update overwrites, with the real dpkg-query on a private database."""

import os

import pytest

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
    text = """cautions() { cut -f 1; }
    printf 'app\\t1\\t2\\n' >plan; report_overwritten plan"""
    assert system.run(text) == ["/etc/app.service"]


def test_no_file_is_reported_as_overwritten_if_the_configuration_files_are_unknown(system: System) -> None:
    system.install("app", "1", "Conffiles:", f" /app.conf {CHECKSUM}")
    (system.info / "app.md5sums").write_text(f"{CHECKSUM}  app.conf\n")
    os.utime(system.info / "app.md5sums", (0, 0))
    (system.root / "app.conf").write_text("edited\n")
    text = """echo damaged >"$status"
    printf 'app\\t1\\t2\\n' >plan; report_overwritten plan 2>/dev/null"""
    (note,) = notes(system.run(text))
    assert "unknown whether the updates overwrite" in note["text"]


def test_each_overwritten_file_is_copied_although_only_ten_packages_are_named(system: System) -> None:
    (system.root / "usr/lib").mkdir(parents=True)
    for number in range(12):
        system.install(f"app{number}", "1")
        (system.info / f"app{number}.md5sums").write_text(f"{CHECKSUM}  usr/lib/my app{number}\n")
        os.utime(system.info / f"app{number}.md5sums", (0, 0))
        (system.root / f"usr/lib/my app{number}").write_text(f"edit {number}")
    (system.root / "plan").write_text("".join(f"app{number}\t1\t2\n" for number in range(12)))
    text = "report_overwritten plan; copy_overwritten"
    assert len(notes(system.run(text))) == 10
    copies = system.root / "var/backups/nanny-overwritten"
    assert copies.stat().st_mode & 0o777 == 0o700
    assert [(copies / f"usr/lib/my app{number}").read_text() for number in range(12)] == [
        f"edit {number}" for number in range(12)
    ]


def test_the_patch_stops_if_an_overwritten_file_cannot_be_copied(system: System) -> None:
    text = "printf 'app\\t/gone\\n' >overwritten; (copy_overwritten) >/dev/null 2>&1 || echo $?"
    assert system.run(text) == ["100"]
