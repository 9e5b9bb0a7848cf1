"""The apt script installs exactly the named saved packages, or refuses; and a kill loses nothing. With the real apt."""

from dataclasses import replace

import pytest

from nanny_ops.machine.procedure.disk_space import SAVED_PACKAGES
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root
from tests.integration.downgrades.saved import Note, Package, back_to, notes_in, shell, succeed, update

pytestmark = pytest.mark.lxc

PINS = "etc/apt/preferences.d/00-nanny-ops-downgrades"
#: Kills the script, apt and dpkg once, at the step that /root/kill-at names. They have a process namespace of their
#: own, which ends with the script.
KILL = (
    '[ "$(cat /root/kill-at 2>/dev/null)" != "{}" ] || {{ rm /root/kill-at; kill -KILL $(cat /root/pid); sleep 60; }}\n'
)


def source(version: str) -> list[Package]:
    """Return a program and its library."""

    def package(name: str, fields: str) -> Package:
        steps = ("preinst", "postinst", "prerm", "postrm")
        scripts = {step: "#!/bin/sh\n" + KILL.format(f"{name} {step}") for step in steps}
        files = {f"/opt/{name}": version, f"/etc/{name}": version}
        return Package(name, version, files, (f"/etc/{name}",), scripts=scripts, fields=fields)

    return [package("app", f"Depends: lib (= {version})\n"), package("lib", "Source: app\n")]


@pytest.fixture
def saved(guest: Root) -> list[Note]:
    """The saved packages of the source app, after a patch that has also updated another package."""
    install(guest, *source("1"), Package("other", "1"))
    shell(guest, "apt-mark auto lib; printf mine >/etc/app")
    return [note for note in update(guest, *source("2"), Package("other", "2")) if note["source"] == "app"]


def versions(guest: Root) -> list[str]:
    return [guest.version(name) for name in ("app", "lib", "other")]


def kill_at(guest: Root, step: str, option: str) -> None:
    """Run the script up to a step."""
    guest.write("/root/step", KILL.format("$*"))
    hooks = 'DPkg::Pre-Invoke { "sh /root/step before dpkg"; };\nDPkg::Post-Invoke { "sh /root/step after dpkg"; };\n'
    guest.write("/etc/apt/apt.conf.d/99steps", hooks)
    guest.write("/usr/sbin/getcap", "#!/bin/sh\nsh /root/step saving\n")
    shell(guest, "chmod +x /usr/sbin/getcap")
    guest.write("/root/kill-at", step)
    killed = Root(guest.path, ["sh", "-c", '"$@" & echo $! >/root/pid; wait $!', "sh", *guest.shell])
    assert killed.start(option).exit_code == 137


def test_one_source_goes_back_and_forth_without_a_repository(guest: Root, saved: list[Note]) -> None:
    shell(guest, "apt-mark hold other; rm -r /srv/vendor/pool")
    marks = shell(guest, "apt-mark showauto; apt-mark showhold")
    assert guest.patch("--dry-run", back_to(saved))[:2] == (0, ["app", "lib"])
    assert versions(guest)[:2] == ["2", "2"]
    assert not (guest.path / PINS).exists()

    code, names, notes = guest.patch(back_to(saved))
    assert (code, names) == (0, ["app", "lib"]), guest.said
    assert versions(guest) == ["1", "1", "2 hold ok installed"]
    assert {(one.name, one.version) for one in notes.left} == {("app", "2"), ("lib", "2")}
    assert shell(guest, "apt-mark showauto; apt-mark showhold") == marks

    again = succeed(guest, back_to(notes_in(guest.printed, "saved")))
    assert versions(guest)[:2] == ["2", "2"]
    assert {note["sha256"] for note in again} == {note["sha256"] for note in saved}
    assert not (guest.path / PINS).exists()


def test_the_guest_s_own_upgrade_skips_only_the_version_that_was_taken_back(guest: Root, saved: list[Note]) -> None:
    succeed(guest, back_to(saved))
    shell(guest, "apt-get -y dist-upgrade")
    assert versions(guest) == ["1", "1", "2"]
    assert guest.patch("--dry-run")[1] == ["app", "lib"], "for a patch the control plane's hold decides"
    code, names, notes = replace(guest, environment={"NANNY_KEEP_DOWNGRADES": "1"}).patch()  # as the role runs it
    assert (code, names, {one.name: one.why for one in notes.left}) == (0, [], {"app": "pinned", "lib": "pinned"})
    guest.write("/etc/apt/preferences.d/own", "Package: app lib\nPin: version 2\nPin-Priority: -1\n")
    assert guest.patch("--dry-run")[1] == [], "the admin's pins still count"
    publish(guest, "vendor", source("3"))
    shell(guest, "apt-get update; apt-get -y -o Dpkg::Options::=--force-confold upgrade")
    assert versions(guest) == ["3", "3", "2"]


def test_each_obstacle_is_named_and_nothing_changes(guest: Root, saved: list[Note]) -> None:
    def refused(why: str, obstacle: str, named: list[Note] = saved) -> None:
        before = guest.read("/var/lib/dpkg/status")
        assert guest.patch(back_to(named))[:2] == (9, []), guest.said
        assert [note["why"] for note in notes_in(guest.printed, "refused")] == [why]
        assert obstacle in guest.said
        assert guest.read("/var/lib/dpkg/status") == before
        assert not (guest.path / PINS).exists()

    refused("incomplete", "lib", [note for note in saved if note["name"] == "app"])
    install(guest, Package("plugin", "1", depends="lib (>= 2)"))
    refused("dependencies", "plugin")
    shell(guest, f"echo >>{SAVED_PACKAGES}/app_1/lib_1.deb")
    refused("damaged", "lib_1.deb")
    shell(guest, f"rm {SAVED_PACKAGES}/app_1/lib_1.deb")
    refused("not_saved", "lib 1")
    shell(guest, "apt-mark hold app")
    refused("held", "apt-mark unhold app")
    install(guest, Package("app", "3"))
    refused("other_version", "its version is 3")


def test_a_package_that_the_patch_has_removed_returns_with_its_source(guest: Root) -> None:
    install(guest, *source("1"))
    publish(guest, "vendor", [Package("app", "2", conflicts="lib")])
    newer = succeed(guest, back_to(succeed(guest, "--save-packages", "--dist-upgrade")))
    assert versions(guest)[:2] == ["1", "1"]
    succeed(guest, back_to(newer), "--downgrade=lib=1==")
    assert not (guest.path / "opt/lib").exists()


@pytest.mark.parametrize("when", ["in the patch", "later"])
def test_a_version_whose_script_fails_is_replaced_by_the_saved_one(guest: Root, when: str) -> None:
    install(guest, Package("app", "1"))
    publish(guest, "vendor", [Package("app", "2", scripts={"postinst": "#!/bin/sh\nexit 1\n"})])
    if when == "later":
        assert guest.patch("--save-packages")[0] == 100
        succeed(guest, back_to(notes_in(guest.printed, "saved")))
    else:
        assert guest.patch("--save-packages", "--put-back")[0] == 100
    assert guest.version("app") == "1"


def test_an_earlier_version_that_refuses_is_a_failure_with_its_cause(guest: Root) -> None:
    refuses = '#!/bin/sh\n[ "$1" = install ] || { echo "error: the data is too new" >&2; exit 1; }\n'
    install(guest, Package("app", "1", scripts={"preinst": refuses}))
    code, names, notes = guest.patch(back_to(update(guest, Package("app", "2"))))
    assert (code, names) == (100, [])
    assert [one.line for one in notes.failed] == ["error: the data is too new"]
    assert guest.version("app") == "2"
    assert not (guest.path / PINS).exists()


@pytest.mark.parametrize(
    "step",
    ["saving", "before dpkg", "app prerm", "app preinst", "lib postrm", "lib postinst", "app postinst", "after dpkg"],
)
def test_the_same_call_finishes_a_killed_downgrade(guest: Root, saved: list[Note], step: str) -> None:
    kill_at(guest, step, back_to(saved))

    newer = succeed(guest, back_to(saved))
    assert versions(guest) == ["1", "1", "2"]
    assert [guest.read(path) for path in ("/opt/app", "/opt/lib", "/etc/app", "/etc/lib")] == ["1", "1", "mine", "1"]
    assert "lib" in shell(guest, "apt-mark showauto").split()
    succeed(guest, back_to(newer))
    assert [guest.read(path) for path in ("/opt/app", "/opt/lib", "/etc/app", "/etc/lib")] == ["2", "2", "mine", "2"]


def test_an_update_that_was_killed_while_it_unpacked_can_be_taken_back(guest: Root, saved: list[Note]) -> None:
    succeed(guest, back_to(saved))
    kill_at(guest, "lib postrm", "--save-packages")
    succeed(guest, back_to(saved))
    assert versions(guest) == ["1", "1", "2"]
    assert [guest.read(path) for path in ("/opt/app", "/opt/lib")] == ["1", "1"]
