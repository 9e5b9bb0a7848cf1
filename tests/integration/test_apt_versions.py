"""The real apt with the list of installed packages, with fixes from advisories, and limited to tested versions."""

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.protocol.installed import InstalledPackage
from tests.integration.apt_vendor import HEAD, install, publish
from tests.integration.debian_root import Root
from tests.integration.test_apt_left import offer, patch

pytestmark = pytest.mark.lxc


def test_the_installed_packages_are_listed_once_with_source_and_origin(root: Root) -> None:
    install(root, Deb("tls", "1:1.0"), Deb("web", "1"), Deb("own", "1"), Deb("tool", "1"), Deb("gone", "1"))
    root.run("dpkg -r gone")
    offer(root, main=[Deb("web", "2", depends="extra"), Deb("extra", "1")], security=[Deb("tls", "1:1.0")])
    publish(root, "vendor", [Deb("tool", "1")])
    first = root.patch("--dry-run", "--inventory=none")[2].installed
    assert first is not None
    found = {package.name: package for package in map(InstalledPackage.from_row, first.rows)}
    listed = root.run("dpkg-query -W -f='${Package} ${Version} ${source:Package} ${source:Version}\n'").stdout.decode()
    assert {" ".join((*item[:2], *item[3:5])) for item in found.values()} == set(listed.splitlines())
    assert (found["libc6"].source, found["libc6"].architecture, first.count) == (
        "glibc",
        first.architecture,
        len(found),
    )
    origins = {name: found[name].origin for name in ("tls", "web", "tool", "own")}
    assert origins == {"tls": "Debian", "web": "Debian", "tool": "Vendor", "own": ""}
    assert (first.manager, first.kernel) == ("apt", root.run("uname -r").stdout.decode().strip())

    done = root.patch(f"--inventory={first.digest}")[2].installed
    assert done is not None
    assert set(done.rows) ^ set(first.rows) == {f"{row} all - - - Debian" for row in ("web 1", "web 2", "extra 1")}
    publish(root, "vendor", [Deb("tool", "1")], HEAD.replace("one", "two"))  # apt refuses it, which changes no origin
    code, _, again = root.patch("--dry-run", f"--inventory={done.digest}")
    assert again.installed is not None
    assert (code, again.installed.digest, again.installed.rows) == (4, done.digest, [])


def test_a_fix_of_a_point_release_is_a_security_update_if_an_advisory_says_so(root: Root) -> None:
    install(root, Deb("fetch", "1"), Deb("web", "1"))
    offer(root, main=[Deb("fetch", "1+deb12u15"), Deb("web", "2")], security=[Deb("other", "1")])
    assert patch(root, "--security-only", "--fixes=fetch,none") == (0, ["fetch"], {"web": ("2", "not_security", False)})


def lay_out(root: Root) -> list[str]:
    """Offer what has happened since a canary got the versions of the returned options."""
    install(root, *(Deb(name, "1") for name in ("kept", "gone", "later", "own")))
    main = [Deb("kept", "2", depends="lib"), Deb("lib", "1"), Deb("own", "2"), Deb("own", "3"), Deb("later", "2")]
    offer(
        root,
        main=main,
        security=[Deb("kept", "3", depends="more"), Deb("more", "1"), Deb("lib", "2"), Deb("gone", "3")],
    )
    return ["--versions=kept=2,gone=2,lib=1", "--untested=own"]


def test_only_the_tested_versions_are_installed(root: Root) -> None:
    limit = lay_out(root)
    code, names, left = patch(root, *limit, "--dist-upgrade")
    assert (code, names, root.version("kept"), root.version("lib")) == (0, ["kept", "lib"], "2", "1")
    assert {name: entry[:2] for name, entry in left.items()} == {
        "kept": ("3", "newer_than_tested"),
        "lib": ("2", "newer_than_tested"),
        "later": ("2", "newer_than_tested"),
        "gone": ("3", "tested_gone"),
        "own": ("3", "untested"),
    }


def test_a_tested_version_replaces_an_untested_one_unless_a_pin_ranks_it_lower(root: Root) -> None:
    names = ("older", "newer", "free")
    install(root, *(Deb(name, "1") for name in names))
    offer(root, main=[Deb(name, version) for name in names for version in "23"], security=[Deb("other", "1")])
    pin = r"Package: %s\nPin: version %s\nPin-Priority: 900\n\n"
    root.run(f"printf '{pin}' older 2 newer 3 >/etc/apt/preferences.d/series")
    code, _, left = patch(root, "--versions=older=3,newer=2,free=2", "--untested=newer,free")
    assert code == 0
    assert [root.version(name) for name in names] == ["1", "1", "2"]
    assert [left[name][1] for name in names] == ["tested_gone", "untested", "newer_than_tested"]


def test_if_gone_and_if_untested_halt_or_install(root: Root) -> None:
    limit = lay_out(root)
    code, names, notes = root.patch(*limit, "--if-gone=halt", "--if-untested=halt")
    assert (code, names, notes.ended, root.version("kept")) == (8, [], "untested", "1")
    assert root.said.endswith("the tested version of gone is not offered, only 3; no canary had own 3.")
    code, names, notes = root.patch(*limit, "--if-gone=install", "--if-untested=install")
    assert (code, names, sorted(notes.untested)) == (0, ["gone", "kept", "lib", "own"], ["gone", "own"])
    assert [root.version(name) for name in ("kept", "gone", "later")] == ["2", "3", "1"]
