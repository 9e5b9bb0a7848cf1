"""A repacked package has the package's own files, and nothing of the admin's or of another package."""

import hashlib
from pathlib import Path

import pytest

from tests.unit.patch_scripts.dpkg_system import System

pytestmark = [pytest.mark.safeguard, pytest.mark.process]


def write(folder: Path, **texts: str) -> None:
    folder.mkdir(exist_ok=True)
    for name, text in texts.items():
        (folder / name).write_text(text)


def read(folder: Path) -> dict[str, str]:
    return {path.name: path.read_text() for path in folder.iterdir()}


def repack(system: System) -> tuple[dict[str, str], dict[str, str]]:
    """Return the files that the new package of app has in ``etc``, and its control files."""
    system.run("repack app $work/new 1000 60 && dpkg-deb --raw-extract new/package.deb out")
    return read(Path(f"{system.root}/out{system.root}/etc")), read(system.root / "out/DEBIAN")


def test_edited_linked_and_obsolete_conffiles_are_left_out_and_a_deleted_one_is_packed_empty(system: System) -> None:
    etc, checksum = system.root / "etc", hashlib.md5(b"shipped", usedforsecurity=False).hexdigest()
    write(etc, plain="shipped", edited="the admin's", obsolete="shipped")
    (etc / "linked").symlink_to("plain")
    files = tuple(etc / name for name in ("plain", "edited", "linked", "deleted", "obsolete", "obsolete_deleted"))
    rows = [f" {path} {checksum}{' obsolete' if 'obsolete' in path.name else ''}" for path in files]
    system.install("app", "2", "Conffiles:", *rows, files=files)
    (system.info / "app.conffiles").write_text("".join(f"{path}\n" for path in files))
    packed, control = repack(system)
    assert packed == {"plain": "shipped", "deleted": ""}
    assert control["conffiles"].split() == [f"{etc}/plain", f"{etc}/deleted"]
    assert control["nanny-deleted"].split() == [f"{etc}/deleted"]


def test_a_package_gets_its_own_diverted_files_scripts_and_version(system: System) -> None:
    etc = system.root / "etc"
    write(etc, lost="other's", lost_aside="app's", won="app's", won_aside="other's", data="the admin's")
    write(system.root / "dpkg", diversions=f"{etc}/lost\n{etc}/lost_aside\nother\n{etc}/won\n{etc}/won_aside\napp\n")
    write(system.info, **{"app.postinst": "app's", "app.1.prerm": "other's", "app.nanny-deleted": f"{etc}/won\n"})
    system.install("app.1", "7")
    system.install("app", "2", files=(etc, etc / "lost", etc / "won", etc / "excluded"))
    packed, control = repack(system)
    assert packed == {"lost": "app's", "won": "app's"}
    assert sorted(control) == ["control", "postinst"]
    assert control["control"].startswith("Package: app\nArchitecture: all\nVersion: 2\n")


def test_each_architecture_of_a_library_gets_its_own_control_file(system: System) -> None:
    write(system.root, both="".join(f"Package: lib\nArchitecture: {one}\nVersion: 2\n\n" for one in ("i386", "amd64")))
    loop = "for name in lib lib:i386; do read_control $name; grep ^Arch tree/DEBIAN/control; done"
    assert system.run(f"status=both; mkdir -p tree/DEBIAN; {loop}") == ["Architecture: amd64", "Architecture: i386"]


@pytest.mark.parametrize(("most", "code"), [(4, "0"), (3, "7")])
def test_a_package_is_packed_only_if_all_its_files_fit(system: System, most: int, code: str) -> None:
    write(system.root, a="x" * 2048, b="x" * 2048)
    system.install("app", "2", files=(system.root / "a", system.root / "b"))
    assert system.run(f"repack app $work/new {most} 60; echo $?") == [code]


def test_a_deleted_conffile_is_removed_again_unless_the_admin_has_written_it_since(system: System) -> None:
    etc = system.root / "etc"
    write(etc, deleted="", written="the admin's", unlisted="", **{"written.dpkg-dist": ""})
    system.install("app", "2")
    (system.info / "app.nanny-deleted").write_text(f"{etc}/deleted\n{etc}/written\n")
    system.run("finish_repacked app")
    assert read(etc) == {"written": "the admin's", "unlisted": ""}


def test_hard_links_count_once_against_the_limit(system: System) -> None:
    etc = system.root / "etc"
    write(etc, program="x" * 600_000)
    (etc / "alias").hardlink_to(etc / "program")
    system.install("app", "2", files=(etc / "program", etc / "alias"))
    assert set(repack(system)[0]) == {"program", "alias"}
    assert Path(f"{system.root}/out{etc}/alias").stat().st_nlink == 2
