"""A repacked package brings back the files as they were, and leaves the admin's changes alone. With the real dpkg."""

import subprocess

import pytest

from nanny_ops.machine.procedure.disk_space import SAVED_PACKAGES
from tests.integration.apt_vendor import install
from tests.integration.debian_root import Root
from tests.integration.downgrades.saved import Package, back_to, notes_in, shell, succeed, update

pytestmark = pytest.mark.lxc


def app(version: str, *paths: str) -> Package:
    """Return a package whose files contain its version; those in /etc are conffiles."""
    conffiles = tuple(path for path in paths if path.startswith("/etc/"))
    return Package("app", version, files=dict.fromkeys(paths, version), conffiles=conffiles)


def test_edited_deleted_and_linked_conffiles_outlast_the_downgrade_and_the_next_update(guest: Root) -> None:
    paths = [f"/etc/app/{name}" for name in ("as shipped", "edited", "edited-later", "deleted", "linked")]
    install(guest, app("1", *paths))
    shell(guest, "cd /etc/app; printf mine >edited; rm deleted; printf mine >/root/own; ln -sf ../../root/own linked")
    saved = update(guest, app("2", *paths))
    guest.write("/etc/app/edited-later", "mine")

    def check(version: str) -> None:
        assert guest.read("/etc/app/as shipped") == version
        assert [guest.read(f"/etc/app/{name}") for name in ("edited", "edited-later", "linked")] == ["mine"] * 3
        assert (guest.path / "etc/app/linked").is_symlink()
        assert not (guest.path / "etc/app/deleted").exists()
        assert shell(guest, "find /etc/app -empty") == ""

    succeed(guest, back_to(saved))
    check("1")
    update(guest, app("3", *paths))
    check("3")


def test_diverted_files_return_to_their_places(guest: Root) -> None:
    paths = ("/usr/bin/by-admin", "/usr/bin/by-itself")
    shell(guest, "dpkg-divert --local --no-rename /usr/bin/by-admin; printf wrapper >/usr/bin/by-admin")
    shell(guest, "dpkg-divert --package app --no-rename /usr/bin/by-itself; printf other >/usr/bin/by-itself.distrib")
    install(guest, app("1", *paths))
    succeed(guest, back_to(update(guest, app("2", *paths))))
    found = [guest.read(path + ending) for path in paths for ending in ("", ".distrib")]
    assert found == ["wrapper", "1", "1", "other"]


def test_folders_that_are_links_are_packed_as_folders(guest: Root) -> None:
    paths = ("/lib/app/module", "/bin/app", "/opt/app/a name with \\n and 'ü'")
    shell(guest, "mkdir /srv/moved; ln -s ../srv/moved /opt/app")
    install(guest, app("1", *paths))
    saved = update(guest, app("2", *paths))
    assert saved, notes_in(guest.printed, "not_saved")
    listing = shell(guest, f"dpkg-deb --contents {SAVED_PACKAGES}/app_1/app_1.deb")
    assert " -> " not in listing
    succeed(guest, back_to(saved))
    assert [guest.read(path) for path in paths] == ["1"] * 3
    assert (guest.path / "opt/app").is_symlink()


def test_files_that_path_exclude_has_dropped_are_skipped(guest: Root) -> None:
    paths = ("/usr/bin/app", "/usr/share/app/de/words")
    guest.write("/etc/dpkg/dpkg.cfg.d/small", "path-exclude=/usr/share/app/*\n")
    install(guest, app("1", *paths))
    succeed(guest, back_to(update(guest, app("2", *paths))))
    assert guest.read(paths[0]) == "1"
    assert not (guest.path / "usr/share/app/de/words").exists()


def with_metapackage(version: str) -> list[Package]:
    """Return two packages; the first has only documentation, like Debian's nginx-light."""
    light = Package("a-light", version, {"/usr/share/doc/a-light/copyright": version})
    return [light, app(version, "/usr/bin/app", "/usr/share/doc/app/copyright")]


@pytest.mark.parametrize("how", ["excluded", "deleted"])
def test_a_package_that_has_only_missing_documentation_stays_installed(guest: Root, how: str) -> None:
    if how == "excluded":
        guest.write("/etc/dpkg/dpkg.cfg.d/small", "path-exclude=/usr/share/doc/*\n")
    install(guest, *with_metapackage("1"))
    shell(guest, "rm -rf /usr/share/doc/*")
    succeed(guest, back_to(update(guest, *with_metapackage("2"))))
    assert shell(guest, "dpkg-query -W -f '${Version} ${Status}' a-light") == "1 install ok installed"
    assert not (guest.path / "usr/share/doc/a-light/copyright").exists()


def test_a_failed_downgrade_names_the_package_that_dpkg_has_removed(guest: Root) -> None:
    install(guest, *with_metapackage("1"))
    shell(guest, "sed -i /a-light/d /var/lib/dpkg/info/a-light.list")  # version 0.8.0 has saved it like this
    saved = update(guest, *with_metapackage("2"))
    assert guest.patch(back_to(saved))[0] == 100
    assert "restore them with 'apt-get install a-light'" in guest.said


@pytest.mark.parametrize("cache", ["on the root", "on another file system"])
def test_setuid_owners_and_statoverrides_return(guest: Root, cache: str) -> None:
    paths = ("/usr/bin/setuid", "/usr/bin/overridden", "/var/lib/app/only-in-1")
    shell(guest, "dpkg-statoverride --add root mail 2750 /usr/bin/overridden")
    install(guest, app("1", *paths))
    shell(guest, "chmod 4755 /usr/bin/setuid; chown -R news:news /var/lib/app; chmod 750 /var/lib/app")
    if cache != "on the root":
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g", "cache", guest.path / "var/cache"], check=True)
    look = f"stat -c '%n %a %U %G' /var/lib/app {' '.join(paths)}; dpkg-statoverride --list"
    before = shell(guest, look)
    succeed(guest, back_to(update(guest, app("2", *paths[:2]))))
    assert shell(guest, look) == before
    assert shell(guest, f"stat -c %a {SAVED_PACKAGES}") == "700"


def test_both_architectures_of_a_library_with_an_epoch_go_back(guest: Root) -> None:
    architectures = (shell(guest, "dpkg --print-architecture"), "s390x")

    def libraries(version: str) -> list[Package]:
        fields = "Multi-Arch: same\n"
        return [
            Package(
                "lib",
                version,
                {f"/usr/lib/{name}": version, "/usr/lib/both": version},
                fields=fields,
                architecture=name,
            )
            for name in architectures
        ]

    shell(guest, "dpkg --add-architecture s390x")
    install(guest, *libraries("1:1+a~b"))
    saved = update(guest, *libraries("1:2"))
    assert sorted(note["name"] for note in saved) == ["lib", "lib:s390x"]
    succeed(guest, back_to(saved))
    assert [guest.read(f"/usr/lib/{name}") for name in (*architectures, "both")] == ["1:1+a~b"] * 3


def test_a_package_gets_its_own_scripts_and_not_those_of_a_longer_name(guest: Root) -> None:
    own = Package("app", "1", scripts={"postinst": '#!/bin/sh\nprintf "from $2" >/root/configured\n'})
    install(guest, own, Package("app.1", "1", scripts={"preinst": "#!/bin/sh\nprintf once >>/root/other\n"}))
    succeed(guest, back_to(update(guest, app("2"))))
    assert guest.read("/root/configured") == "from 2"
    assert guest.read("/root/other") == "once"


def test_gzip_is_used_where_dpkg_has_no_zstd(guest: Root) -> None:
    install(guest, app("1", "/usr/bin/app"))
    update(guest, app("2", "/usr/bin/app"))
    member = b"data.tar.gz" if guest.read("/etc/debian_version").startswith("11") else b"data.tar.zst"
    assert member in (guest.path / SAVED_PACKAGES[1:] / "app_1/app_1.deb").read_bytes()


def test_a_package_that_cannot_be_repacked_costs_only_its_source(guest: Root) -> None:
    names = ("a-sibling", "app", "other")
    install(guest, Package(names[0], "1", fields="Source: app\n"), app("1", "/opt/a\tb"), Package("other", "1"))
    saved = update(guest, *(Package(name, "2") for name in names))
    assert [note["name"] for note in saved] == ["other"]
    lost = notes_in(guest.printed, "not_saved")
    assert {note["name"]: note["why"] for note in lost} == {"a-sibling": "failed", "app": "failed"}
    assert "contains a tab" in lost[0]["text"]
    assert shell(guest, f"ls -A {SAVED_PACKAGES}") == "other_1"
    assert guest.version("app") == "2"
