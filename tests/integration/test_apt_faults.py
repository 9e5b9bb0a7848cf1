"""Repositories that change their name or lack a package, hooks that fail, broken dependencies."""

from dataclasses import replace

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.protocol.patch_report import RemainingPackage
from tests.integration.apt_vendor import HEAD, install, publish
from tests.integration.debian_root import ALL, Root

pytestmark = pytest.mark.lxc

ACCEPT = "to accept that: apt-get update --allow-releaseinfo-change"


def left(name: str, old: str, new: str, why: str) -> RemainingPackage:
    return RemainingPackage(name=name, old_version=old, version=new, why=why)


@pytest.mark.rows("F17")
def test_repository_with_changed_release_info_is_skipped_until_accepted(root: Root) -> None:
    install(root, Deb("vendor-app", "1"))
    publish(root, "vendor", [Deb("vendor-app", "1")])
    assert root.run("apt-get update").exit_code == 0
    publish(root, "vendor", [Deb("vendor-app", "2")], HEAD.replace("one", "two").replace("Origin: Vendor", "Origin: "))
    reason = f"file:/srv/vendor ./ (Origin changed from Vendor to nothing, Codename changed from one to two; {ACCEPT})"
    for words, names in ((["--dry-run"], ALL), ([], ALL), ([], [])):
        code, found, notes = root.patch(*words)
        assert (code, found, notes.ended, notes.not_refreshed) == (4, names, "partial", [reason])
        assert reason in root.said
    assert root.version("vendor-app") == "1"
    root.run("apt-get update --allow-releaseinfo-change")
    assert root.patch()[:2] == (0, ["vendor-app"])


@pytest.mark.rows("F17")
def test_failing_post_invoke_hook_is_reported_but_not_as_a_failed_refresh(root: Root) -> None:
    root.write("/etc/apt/apt.conf.d/50hook", 'APT::Update::Post-Invoke-Success { "echo no database >&2; exit 1"; };\n')
    code, names, notes = root.patch("--only=nanny-demo-tls")
    assert (code, names, notes.not_refreshed) == (0, ["nanny-demo-tls"], [])
    assert "(output: no database)" in notes.notes[0]
    source = root.read("/etc/apt/sources.list.d/nanny-demo.list").replace("stable main", "stable main contrib")
    root.write("/etc/apt/sources.list.d/nanny-demo.list", source)
    assert "doesn't have the component 'contrib'" in root.patch("--dry-run")[2].notes[0]
    root.write("/etc/apt/apt.conf.d/50hook", 'DPkg::Post-Invoke { "echo no snapshot >&2; exit 1"; };\n')
    code, names, notes = root.patch()
    assert (code, names, notes.ended) == (4, [name for name in ALL if name != "nanny-demo-tls"], "partial")
    assert "all planned packages are installed" in root.said
    assert "(output: no snapshot)" in root.said


def test_hook_that_refuses_one_package_lets_the_others_be_installed(root: Root) -> None:
    root.write("/etc/apt/apt.conf.d/50hook", 'DPkg::Pre-Install-Pkgs { "sh /root/hook"; };\n')
    root.write("/root/hook", "cat >/dev/null; echo commit your changes; exit 1\n")
    assert root.patch()[:2] == (100, [])
    assert "commit your changes" in root.said
    assert "a hook of apt has refused nanny-demo-" in root.said
    root.write("/root/hook", "grep -q nanny-demo-tls || exit 0; echo a grave bug is open; exit 10\n")
    root.write("/etc/apt/apt.conf.d/80snapshot", 'DPkg::Pre-Invoke { "echo made >>/root/snapshots"; };\n')
    code, names, notes = root.patch()
    assert (code, names, notes.failed) == (4, [name for name in ALL if name != "nanny-demo-tls"], [])
    assert [one.name for one in notes.left if one.why == "failed"] == ["nanny-demo-tls"]
    assert "a hook of apt has refused nanny-demo-tls" in root.said
    assert "a grave bug is open" in root.said
    assert root.read("/root/snapshots").count("made") == 2, "for the refused plan, and for the installed one"


def test_apt_installs_the_fetchable_packages_and_reports_the_rest(root: Root) -> None:
    old = [Deb(name, "1", depends="nanny-demo-lib") for name in ("app", "driver", "same")]
    install(root, *old)
    publish(root, "vendor", [Deb("driver", "2"), Deb("app", "3")])
    (root.path / "srv/vendor/pool/driver_2_all.deb").write_text("a newer build")
    (root.path / "srv/vendor/pool/app_3_all.deb").unlink()
    publish(root, "other", [Deb("app", "2"), old[2]], without="Depends")
    code, names, _ = root.patch("--dry-run")
    assert (code, names) == (0, sorted([*ALL, "app", "driver"])), "the same version is no upgrade"
    code, names, notes = root.patch()
    assert (code, names, notes.ended) == (4, sorted([*ALL, "app"]), "partial")
    assert [root.version(one.name) for one in old] == ["2", "1", "1"]
    assert notes.left == [left("app", "1", "3", "not_fetched"), left("driver", "1", "2", "not_fetched")]
    assert "driver 2 (file:/srv/vendor/pool/driver_2_all.deb: " in root.said
    (root.path / "etc/apt/sources.list.d/vendor.list").unlink()
    assert root.patch()[:2] == (0, [])


@pytest.mark.rows("F4")
@pytest.mark.parametrize("force", ["", "--force-depends"])
def test_unmet_dependencies_are_reported_and_repaired_as_previewed(root: Root, force: str) -> None:
    """What dpkg leaves unconfigured for them, and what was forced in and looks whole."""
    install(root, Deb("agent", "1", depends="agent-lib"), force=force)
    publish(root, "vendor", [Deb("agent-lib", "2")])
    everything = sorted([*ALL, "agent-lib"])
    code, names, notes = root.patch("--dry-run")
    assert (code, names, notes.ended) == (6, everything, "quarantined")
    assert "agent: Depends: agent-lib but it is not installed" in root.said
    assert "install agent-lib 2" in root.said
    assert root.patch("--dry-run", "--repair")[:2] == (0, everything)
    code, names, notes = root.patch()
    assert (code, names, notes.ended) == (6, [], "quarantined")
    assert "agent: Depends: agent-lib" in root.said
    code, names, notes = root.patch("--repair")
    assert (code, names) == (0, everything)
    assert notes.interrupted is not None
    assert notes.interrupted.repaired
    assert root.run("apt-get check && dpkg --audit").stdout.count(b"agent") == 0


@pytest.mark.rows("F4")
def test_unpack_failure_is_reported_and_other_packages_are_configured(root: Root) -> None:
    install(root, Deb("app", "1"), Deb("owner", "1", {"usr/share/app/file": "x"}))
    publish(root, "vendor", [Deb("app", "2", {"usr/share/app/file": "y"})])
    code, names, notes = root.patch()
    assert (code, names, notes.interrupted) == (100, ALL, None)
    assert notes.left == [left("app", "1", "2", "failed")]
    assert "trying to overwrite '/usr/share/app/file', which is also in package owner" in root.said
    assert [(one.name, one.version, "trying to overwrite" in one.line) for one in notes.failed] == [("app", "2", True)]
    assert root.run("dpkg --audit").stdout == b""


def test_a_script_that_fails_leaves_half_configured_only_what_needs_it(root: Root) -> None:
    """It tells why on stdout, and what it has started keeps both outputs open."""
    install(root, Deb("app", "1"), Deb("needs-app", "1"))
    script = "#!/bin/sh\nsleep 300 &\necho the database is full\nexit 7\n"
    publish(
        root, "vendor", [Deb("app", "2", scripts={"postinst": script}), Deb("needs-app", "2", depends="app (>= 2)")]
    )
    code, names, notes = root.patch()
    assert (code, names) == (100, sorted([*ALL, "app", "needs-app"]))
    assert notes.interrupted is not None
    assert notes.interrupted.what == "app (half-configured), needs-app (unpacked)"
    assert "error exit status 7 (output: the database is full)" in root.said
    assert [(one.name, one.line) for one in notes.failed] == [("app", "the database is full")]


def test_space_check_uses_the_installed_size_from_the_index(root: Root) -> None:
    install(root, Deb("app", "1"))
    publish(root, "vendor", [Deb("app", "2")], size=2_000_000_000)
    code, names, notes = root.patch("--only=app")
    assert (code, names, notes.ended, root.version("app")) == (7, [], "disk_full", "1")
    assert "required for the downloads and new files" in root.said
    publish(root, "vendor", [Deb("app", "2")], size=10)
    assert root.patch("--only=app")[:2] == (0, ["app"])


@pytest.mark.rows("F1")
def test_a_proxmox_node_gets_the_full_upgrade(root: Root) -> None:
    node = [Deb("proxmox-ve", "8.1", depends="pve-manager"), Deb("pve-manager", "8.1", depends="old-lib")]
    install(root, *node, Deb("old-lib", "1"))
    new = [Deb("proxmox-ve", "8.2", depends="pve-manager"), Deb("pve-manager", "8.2", depends="new-lib")]
    publish(root, "pve", [*new, Deb("new-lib", "1", conflicts="old-lib")])
    dry, apply = root.patch("--dry-run"), root.patch()
    assert dry[:2] == apply[:2] == (0, sorted([*ALL, "new-lib", "old-lib", "proxmox-ve", "pve-manager"]))
    assert root.version("proxmox-ve") == "8.2"


@pytest.mark.rows("F1")
def test_full_upgrade_keeps_back_packages_that_conflict_with_an_exclusion(root: Root) -> None:
    """apt would rather remove the excluded package."""
    node = [Deb("proxmox-ve", "8.1", depends="pve-manager"), Deb("pve-manager", "8.1", depends="old-lib")]
    install(root, *node, Deb("old-lib", "1"), Deb("tool", "1", depends="old-lib"))
    new = [Deb("proxmox-ve", "8.2", depends="pve-manager"), Deb("pve-manager", "8.2", depends="new-lib")]
    publish(root, "pve", [*new, Deb("new-lib", "1", conflicts="old-lib"), Deb("tool", "2", depends="new-lib")])
    for words in (["--dry-run"], []):
        code, names, notes = root.patch("--exclude=tool", *words)
        assert (code, names) == (0, sorted([*ALL, "proxmox-ve"])), root.said
        kept_back = replace(left("pve-manager", "8.1", "8.2", "kept_back"), needs=["tool"])
        assert notes.left == [kept_back, left("tool", "1", "2", "excluded")]
    assert root.run("apt-mark showhold").stdout == b""


@pytest.mark.rows("F1")
def test_an_upgrade_that_would_remove_proxmox_itself_is_refused(root: Root) -> None:
    """As where the Debian repository is of the next release and that of Proxmox is not."""
    node = [Deb("proxmox-ve", "8.1", depends="pve-manager"), Deb("pve-manager", "8.1", depends="base-lib (<< 2)")]
    install(root, *node, Deb("base-lib", "1"), Deb("tool", "1"))
    publish(
        root,
        "next",
        [Deb("base-lib", "2", conflicts="pve-manager (<< 9)"), Deb("tool", "2", depends="base-lib (>= 2)")],
    )
    code, names, _ = root.patch("--dry-run")
    assert code == 100
    assert "this upgrade would remove proxmox-ve, pve-manager" in root.said
    assert {"proxmox-ve", "pve-manager"} <= set(names)
    assert root.patch()[:2] == (100, [])
    assert root.version("proxmox-ve") == "8.1"


def test_dist_upgrade_removes_nothing_while_a_repository_is_unreachable(root: Root) -> None:
    install(root, Deb("app", "1", depends="lib"), Deb("lib", "1"), Deb("tool", "1"))
    publish(root, "vendor", [Deb("app", "2")])
    publish(root, "other", [Deb("tool", "2", conflicts="app (<< 2)")])
    root.run("apt-get update; mv /srv/vendor /srv/away")
    code, names, notes = root.patch("--dist-upgrade")
    assert (code, names, notes.ended) == (4, ALL, "partial")
    assert root.version("app") == "1"
    root.run("mv /srv/away /srv/vendor")
    assert root.patch("--dist-upgrade")[:2] == (0, ["app", "tool"])


def test_container_keeps_what_its_node_cannot_run_and_its_owner_is_warned(root: Root) -> None:
    files = {"lib/systemd/system/app.service": "old\n", "usr/lib/app/touched": "x\n", "usr/lib/app/trimmed": "x\n"}
    files["etc/app.conf"] = "old\n"
    app = Deb("nodejs", "20.1-1", files=files, conffiles=("/etc/app.conf",))
    install(root, app, Deb("containerd.io", "1.7.27-1"), Deb("proxmox-backup-server", "4.0"))
    edited = "/lib/systemd/system/app.service /etc/app.conf"
    # busybox compares whole seconds.
    root.run(f"echo own | tee {edited}; cd /usr/lib/app; touch -d '1 minute' {edited} touched; rm trimmed")
    runtimes = [Deb("containerd.io", version) for version in ("1.7.28-2", "2.1.5-1")]
    publish(root, "vendor", [replace(app, version="22.1-1"), *runtimes])
    code, names, notes = root.patch("--node=old-lxc")
    assert (code, names) == (0, sorted([*ALL, "nodejs"])), root.said
    assert notes.left == [left("containerd.io", "1.7.27-1", "2.1.5-1", "node")]
    assert {caution.code: caution.subject for caution in notes.cautions} == {
        "repository_missing": "Proxmox Backup Server",
        "left_for_node": "containerd.io",
        "major_version": "Node.js 22",
        "overwritten": "/lib/systemd/system/app.service",
    }
