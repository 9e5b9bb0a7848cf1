"""Security fixes, holds and pins with the real apt: what is installed, and what is reported as left."""

import pytest

from nanny_ops.lab.images.deb import Deb
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root

pytestmark = pytest.mark.lxc

MAIN = "Origin: Debian\nLabel: Debian\nSuite: stable\nCodename: {0}\n"
SECURITY = "Origin: Debian\nLabel: Debian-Security\nSuite: stable-security\nCodename: {0}-security\n"
BACKPORTS = "Origin: Debian Backports\nSuite: stable-backports\nCodename: {0}-backports\nNotAutomatic: yes\n"


def offer(root: Root, **suites: list[Deb]) -> None:
    """Replace the lab's repository by these."""
    (root.path / "etc/apt/sources.list.d/nanny-demo.list").unlink(missing_ok=True)
    codename = root.run(". /etc/os-release; echo $VERSION_CODENAME").stdout.decode().strip()
    for name, debs in suites.items():
        head = {"main": MAIN, "security": SECURITY, "backports": BACKPORTS}[name]
        publish(root, name, debs, head.format(codename))


def patch(root: Root, *words: str) -> tuple[int | None, list[str], dict[str, tuple[str, str, bool | None]]]:
    code, names, notes = root.patch(*words)
    assert len({one.name for one in notes.left}) == len(notes.left)
    return code, names, {one.name: (one.version, one.why, one.security) for one in notes.left}


def test_security_fix_superseded_by_a_newer_version_still_counts(root: Root) -> None:
    install(root, Deb("tls", "1.9"), Deb("web", "1"), Deb("fixed", "1.1"))
    offer(
        root,
        security=[Deb("tls", "1.10"), Deb("fixed", "1.1")],
        main=[Deb(name, "2") for name in ("tls", "web", "fixed")],
    )
    others = {"fixed": ("2", "not_selected", False), "tls": ("2", "not_selected", True)}
    assert patch(root, "--dry-run", "--only=web") == (0, ["web"], others)
    others = dict.fromkeys(("fixed", "web"), ("2", "not_security", False))
    assert patch(root, "--security-only") == (0, ["tls"], others)
    assert root.version("tls") == "2"


def test_each_skipped_security_fix_is_reported_with_its_reason(root: Root) -> None:
    names = ("held", "pinned", "capped", "stuck", "barred")
    install(root, *(Deb(name, "1") for name in (*names, "plain", "ported")))
    fixes = [Deb(name, "3", depends="nowhere" if name == "stuck" else "") for name in names]
    offer(root, security=fixes, main=[Deb("capped", "2"), Deb("plain", "2")], backports=[Deb("ported", "2")])
    root.run("apt-mark hold held")
    pins = (("pinned", "1"), ("plain", "1"), ("capped", "2"))
    root.write(
        "/etc/apt/preferences.d/own",
        "".join(f"Package: {a}\nPin: version {b}\nPin-Priority: 1001\n\n" for a, b in pins),
    )
    left = {
        "held": ("3", "held", True),
        "pinned": ("3", "pinned", True),
        "capped": ("3", "pinned", True),
        "stuck": ("3", "kept_back", True),
        "barred": ("3", "excluded", True),
        "plain": ("2", "pinned", False),
    }
    assert patch(root, "--dry-run", "--security-only", "--exclude=barred") == (0, [], left)
    assert patch(root, "--exclude=barred") == (0, ["capped"], left)


def test_an_update_that_is_kept_back_names_what_is_in_its_way(root: Root) -> None:
    needed = {"a": "marked", "b": "pinned", "c": "ours", "d": "a", "e": "nowhere", "f": "barred"}
    install(root, *(Deb(name, "1") for name in (*needed, "marked", "pinned", "ours", "lib", "free")))
    install(root, Deb("old-app", "1", depends="lib (= 1)"))
    users = [Deb(name, "2", depends=f"{other} (>= 2), free (>= 2)") for name, other in needed.items()]
    offer(root, main=[*users, *(Deb(name, "2") for name in ("marked", "pinned", "ours", "lib", "free", "barred"))])
    root.run("apt-mark hold marked")
    pins = "Package: pinned\nPin: version 1\nPin-Priority: 1001\n\nPackage: barred\nPin: version *\nPin-Priority: -1\n"
    root.write("/etc/apt/preferences.d/own", pins)
    code, names, notes = root.patch("--dry-run", "--exclude=ours")
    assert (code, names) == (0, ["free"]), root.said
    assert {one.name: (one.needs, one.removes) for one in notes.left if one.why == "kept_back"} == {
        **{name: ([other], []) for name, other in (needed | {"d": "marked"}).items()},
        "lib": ([], ["old-app"]),
    }


def test_a_pin_that_leaves_no_candidate_is_reported_but_not_for_a_backport(root: Root) -> None:
    install(root, Deb("barred", "1"), Deb("ported", "1"))
    offer(root, security=[Deb("barred", "2")], backports=[Deb("ported", "2")])
    root.write("/etc/apt/preferences.d/own", "Package: barred ported\nPin: version *\nPin-Priority: -1\n")
    assert patch(root, "--dry-run") == (0, [], {"barred": ("2", "pinned", True)})


def test_a_default_release_that_keeps_the_security_suite_away_is_reported(root: Root) -> None:
    install(root, Deb("tls", "1"))
    offer(root, main=[Deb("tls", "1")], security=[Deb("tls", "2")])
    root.write("/etc/apt/apt.conf.d/release", 'APT::Default-Release "stable";\n')
    assert patch(root, "--dry-run") == (0, [], {"tls": ("2", "pinned", True)})


@pytest.mark.parametrize(
    "words",
    [["--exclude=image-31"], ["--exclude=image-??,NetworkManager,py_3@edge", "--dist-upgrade", "--autoremove"]],
    ids=["name", "pattern"],
)
def test_excluding_a_new_kernel_keeps_back_its_dependents(root: Root, words: list[str]) -> None:
    install(root, Deb("image-30", "30"), Deb("image-generic", "30", depends="image-30"), Deb("tls", "1"))
    offer(root, security=[Deb("image-31", "31"), Deb("image-generic", "31", depends="image-31"), Deb("tls", "2")])
    left = {"image-31": ("31", "excluded", True), "image-generic": ("31", "kept_back", True)}
    assert patch(root, "--dry-run", *words) == (0, ["tls"], left)
    assert patch(root, *words) == (0, ["tls"], left)
    assert patch(root, "--dry-run", "--exclude=*") == (0, [], {**left, "image-generic": ("31", "excluded", True)})


def test_exclusion_on_a_proxmox_node_removes_nothing_and_upgrades_the_rest(root: Root) -> None:
    install(root, Deb("lib", "1"), Deb("pve-manager", "1", depends="lib (= 1)"), Deb("tls", "1"))
    users = [Deb(f"user{number}", "1", depends="lib") for number in range(9)]
    install(root, *users)
    newer = [Deb(user.name, "2", depends="lib (>= 2)") for user in users]
    manager = Deb("pve-manager", "2", depends="lib (= 2), new-kernel")
    offer(root, main=[Deb("lib", "2"), manager, Deb("new-kernel", "1"), Deb("tls", "2"), *newer])
    code, names, left = patch(root, "--exclude=new-*")
    assert (code, names, left["pve-manager"][1]) == (0, ["tls"], "kept_back"), root.said


def test_the_proxy_of_the_target_is_used_and_named(root: Root) -> None:
    root.write("/etc/apt/sources.list.d/nanny-demo.list", "deb [trusted=yes] http://127.0.0.1:8/debian ./\n")
    root.write("/etc/apt/apt.conf.d/retries", 'Acquire::Retries "0";\n')
    root.write("/etc/profile.d/proxy.sh", "export http_proxy=http://me:secret@127.0.0.1:9\n")
    assert root.patch("--dry-run")[0] == 100
    assert "Could not connect to 127.0.0.1:9" in root.said
    assert root.said.endswith("The proxy settings of /etc/profile.d/proxy.sh were used.")
    assert "secret" not in root.said


def test_distribution_only_leaves_the_updates_of_vendors_and_installs_the_others(root: Root) -> None:
    install(root, *(Deb(name, "1.0-1") for name in ("tls", "tool", "wiki", "web", "frozen")))
    offer(root, security=[Deb("tls", "1.0-1+deb12u1")], main=[Deb("tool", "1.1-1"), Deb("web", "1.2-1")])
    publish(root, "vendor", [Deb(name, "2.0-1") for name in ("wiki", "web", "frozen")])
    code, changed, notes = root.patch("--distribution-only", "--exclude=frozen")
    assert (code, changed) == (0, ["tls", "tool"]), root.said
    left = {one.name: (one.version, one.why) for one in notes.left}
    assert left == {"wiki": ("2.0-1", "unprotected"), "web": ("2.0-1", "unprotected"), "frozen": ("2.0-1", "excluded")}
    assert {one.why for one in root.patch("--distribution-only", "--only=tool")[2].left} == {
        "not_selected",
        "not_upgradable",
    }
    assert root.patch("--exclude=frozen")[:2] == (0, ["web", "wiki"])
