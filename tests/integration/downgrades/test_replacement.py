"""A release that replaces a package waits, is installed, and goes back as a whole. With the real apt and dpkg."""

import pytest

from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root
from tests.integration.downgrades.saved import Package, back_to, notes_in, shell, succeed

pytestmark = pytest.mark.lxc


def test_a_replacement_waits_comes_and_goes_back_as_a_whole(guest: Root) -> None:
    old = [Package("codec7", "7", {"/opt/codec": "7"}), Package("media-web", "10"), Package("tls", "3-1")]
    install(guest, *old, Package("media", "10", depends="media-web, codec7, tls"))
    new = [Package("media", "12", depends="media-web, codec8, tls"), Package("media-web", "12"), Package("tls", "3-2")]
    codec = Package("codec8", "8", {"/opt/codec": "8"}, fields="Conflicts: codec7\nReplaces: codec7\n")
    publish(guest, "vendor", [*new, codec])

    code, changed, notes = guest.patch("--replacements=leave")
    assert (code, changed) == (0, ["tls"]), guest.said
    assert {one.name: one.removes for one in notes.left} == {"media": ["codec7"], "media-web": ["codec7"]}
    assert [one.package for one in notes.cautions if one.code == "replacement_left"] == ["media"]

    code, changed, notes = guest.patch("--dry-run", "--replacements=install", "--exclude=codec8")
    assert (code, changed) == (0, []), guest.said
    assert {one.name: one.needs for one in notes.left} == {"media": ["codec8"], "media-web": ["codec8"], "codec8": []}

    saved = succeed(guest, "--replacements=leave", "--dist-upgrade", "--only=media", "--save-packages")
    assert shell(guest, "cat /opt/codec") == "8"
    assert {note["source"] for note in saved} == {"media"}

    succeed(guest, back_to(saved))
    assert shell(guest, "cat /opt/codec") == "7"
    assert [guest.version(name) for name in ("media", "media-web", "tls")] == ["10", "10", "3-2"]
    assert "codec8" in {note["name"] for note in notes_in(guest.printed, "saved")}


def test_a_blocked_release_is_named_and_a_replacement_purges_nothing(guest: Root) -> None:
    install(guest, *(Package(name, "1") for name in ("media", "media-web", "app", "codec7", "unneeded")))
    shell(guest, "apt-mark auto unneeded")
    (guest.path / "etc/apt/apt.conf.d/99tidy").write_text('APT::Get { Purge "true"; AutomaticRemove "true"; };\n')
    (guest.path / "srv/data").touch()
    postrm = guest.path / "var/lib/dpkg/info/codec7.postrm"
    postrm.write_text('#!/bin/sh\n[ "$1" != purge ] || rm /srv/data\n')
    postrm.chmod(0o755)
    app = Package("app", "2", fields="Conflicts: codec7\nReplaces: codec7\n")
    publish(guest, "vendor", [app, Package("media", "12", depends="absent"), Package("media-web", "12")])

    code, changed, notes = guest.patch("--replacements=install")
    assert (code, sorted(changed)) == (0, ["app", "codec7"]), guest.said
    assert (guest.path / "srv/data").exists()
    assert {one.name: one.needs for one in notes.left} == {"media": ["absent"], "media-web": ["media"]}
    assert ("release_blocked", "media (needs absent) with media-web") in [
        (one.code, one.subject) for one in notes.cautions
    ]
