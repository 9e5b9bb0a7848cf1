"""The scripts install saved files in both directions, without a repository, and change nothing else."""

from dataclasses import replace

import pytest

from tests.e2e.foreign import Said
from tests.integration.downgrades.managers.guest import APK, DNF, RPM, SAVED, Guest, back, each
from tests.integration.downgrades.managers.packages import Package

pytestmark = pytest.mark.lxc

SHOP = Package("shop", 1, needs={"lib_Till": 1}, files={"/etc/shop.conf": "first", "/usr/share/shop": "1"})
NEW_SHOP = replace(SHOP, revision=2, needs={"lib_Till": 2}, files={"/etc/shop.conf": "second", "/usr/share/shop": "2"})


def patched(guest: Guest, installed: list[Package], offered: list[Package]) -> Said:
    """Return the patch that has installed the offered packages, after one that had nothing to install."""
    guest.install(*installed)
    assert guest.patch("--save-packages").code == 0
    guest.offer(*offered)
    done = guest.patch("--save-packages")
    assert done.code == 0, done.stdout
    return done


def with_library(guest: Guest) -> Said:
    return patched(guest, [SHOP, Package("lib_Till", 1)], [NEW_SHOP, Package("lib_Till", 2)])


@each()
def test_updates_go_back_and_forth_offline_and_keep_the_admins_choices(guest: Guest) -> None:
    patch = with_library(guest)
    unmark = (
        "dnf -y mark dependency lib_Till || dnf -y mark remove lib_Till; echo lib_Till >/var/lib/zypp/AutoInstalled"
    )
    guest.sh(f"mkdir -p /var/lib/zypp; {unmark}" if guest.manager.is_rpm else "sed -i /lib_Till/d /etc/apk/world")
    guest.sh("echo mine >/etc/shop.conf; pkill busybox")
    choices = "cat /etc/shop.conf; grep -h -s -v -e '^#' -e nanny-ops /etc/apk/world /var/lib/zypp/AutoInstalled || :"
    if guest.manager.script == "dnf":
        choices += "; dnf -q -C '--disablerepo=*' '--setopt=excludepkgs=' repoquery --userinstalled --qf '%{name} '"
    before = guest.sh(choices)

    refused = guest.patch(*back(patch, "lib_Till"))
    assert (refused.code, guest.revisions()) == (9, {"lib_Till": "2", "shop": "2"}), refused.stdout

    down = guest.patch(*back(patch, "shop", "lib_Till"), "--downgrade-step=shop,lib_Till", "--exclude=shop")
    assert (down.code, guest.revisions()) == (0, {"lib_Till": "1", "shop": "1"}), down.stdout
    assert down.changes["shop"] == (guest.version(2), guest.version(1))
    assert (set(down.left), guest.sh(choices)) == ({"shop", "lib_Till"}, before), down.stdout
    assert sorted(down.notes.pins) == [f"lib_Till={guest.version(2)}", f"shop={guest.version(2)}"]

    up = guest.patch(*back(down, "lib_Till"), "--downgrade-step=lib_Till")
    assert (up.code, guest.revisions()) == (0, {"lib_Till": "2", "shop": "1"}), up.stdout
    assert (up.notes.pins, guest.sh(choices)) == ([f"shop={guest.version(2)}"], before)


@each()
def test_a_held_package_a_damaged_file_and_half_a_source_are_refused(guest: Guest) -> None:
    old = [Package("shop", 1), Package("shop-data", 1, source="shop"), Package("held", 1), Package("torn", 1)]
    patch = patched(guest, old, [replace(one, revision=2) for one in old])
    guest.sh(f'{guest.manager.hold} held; for file in /{SAVED}/torn_*/*[mk]; do echo >>"$file"; done')
    for name, words in (("shop", "not named: shop-data"), ("held", "is held on the system"), ("torn", "has changed")):
        refused = guest.patch(*back(patch, name))
        assert (refused.code, words in refused.notes.refusal) == (9, True), refused.stdout
    assert set(guest.revisions().values()) == {"2"}


@each()
def test_a_killed_transaction_is_finished_by_the_same_call(guest: Guest) -> None:
    kill = (
        "[ ! -e /root/kill ] || { rm /root/kill; pkill -9 -f '^sh /root/patch.sh'; pkill -9 'dnf|zypp|Zypp|rpm|apk'; }"
    )
    patch = patched(guest, [replace(SHOP, needs={}, after_install=kill)], [replace(NEW_SHOP, needs={})])
    guest.sh("touch /root/kill")
    assert guest.patch(*back(patch, "shop")).code != 0
    assert guest.revisions()["shop"] in ("1+2", "2")
    again = guest.patch(*back(patch, "shop"))
    assert (again.code, guest.revisions(), guest.sh("cat /usr/share/shop")) == (0, {"shop": "1"}, "1"), again.stdout
    assert again.changes == {"shop": (guest.version(2), guest.version(1))}


@each(*RPM)
def test_a_version_whose_removal_script_fails_is_removed_all_the_same(guest: Guest) -> None:
    patch = patched(guest, [Package("shop", 1)], [Package("shop", 2, before_removal="exit 1")])
    down = guest.patch(*back(patch, "shop"))
    assert (down.code in (0, 4), guest.revisions()) == (True, {"shop": "1"}), down.stdout


@each()
def test_a_failed_installation_is_no_partial_success(guest: Guest) -> None:
    files = {"/usr/share/shop/file": "content"}
    patch = patched(
        guest, [Package("shop", 1, files=files), Package("more", 1)], [Package("shop", 2), Package("more", 2)]
    )
    guest.sh("mkdir -p /usr/share/shop/file/in-the-way")
    down = guest.patch(*back(patch, "shop", "more"))
    assert down.code == 100, down.stdout


@each()
def test_a_full_disk_changes_nothing(guest: Guest) -> None:
    patch = patched(guest, [Package("shop", 1, kib=2000)], [Package("shop", 2)])
    guest.sh(
        "cp -a /var/cache /root/cache; mount -t tmpfs -o size=12m none /var/cache; cp -a /root/cache/. /var/cache\n"
        "mkdir /var/cache/usr /var/cache/work\n"
        "mount -t overlay -o lowerdir=/usr,upperdir=/var/cache/usr,workdir=/var/cache/work none /usr\n"
        "cat /dev/zero >/var/cache/filler || :"
    )
    down = guest.patch(*back(patch, "shop"))
    assert (down.code, down.notes.ended, guest.revisions()) == (7, "disk_full", {"shop": "2"}), down.stdout
    guest.sh("rm /var/cache/filler")
    assert (guest.patch(*back(patch, "shop")).code, guest.revisions()) == (0, {"shop": "1"})


@each(*RPM)
def test_an_edited_file_that_rpm_has_moved_aside_is_in_use_again(guest: Guest) -> None:
    old = Package("shop", 1, files={"/etc/shop.plain": "first"})
    new = Package("shop", 2, files={"/etc/shop.plain": "second", "/etc/new.conf": "default"})
    guest.install(old)
    guest.patch("--save-packages")
    guest.sh("echo mine >/etc/shop.plain")
    guest.offer(new)
    patch = guest.patch("--save-packages")
    assert guest.sh("cat /etc/shop.plain; echo edited >/etc/new.conf") == "second"
    down = guest.patch(*back(patch, "shop"))
    assert (down.code, guest.sh("cat /etc/shop.plain")) == (0, "mine"), down.stdout
    assert "rpm had moved your /etc/shop.plain aside, which may have caused the failure" in down.notes.notes[-1]
    up = guest.patch(*back(down, "shop"))
    assert (up.code, guest.sh("cat /etc/shop.plain /etc/new.conf").split()) == (0, ["second", "edited"]), up.stdout


@each(*RPM)
def test_both_edited_files_stay_if_the_admin_has_also_edited_the_file_of_the_update(guest: Guest) -> None:
    guest.install(Package("shop", 1, files={"/etc/shop.plain": "first"}))
    guest.patch("--save-packages")
    guest.sh("echo earlier >/etc/shop.plain")
    guest.offer(Package("shop", 2, files={"/etc/shop.plain": "second"}))
    patch = guest.patch("--save-packages")
    guest.sh("echo later >/etc/shop.plain")
    down = guest.patch(*back(patch, "shop"))
    assert (down.code, guest.sh("cat /etc/shop.plain*").split()) == (0, ["later", "earlier"]), down.stdout
    assert any("rpm has replaced /etc/shop.plain.rpmsave" in note for note in down.notes.notes)


@each(*RPM)
def test_an_edited_file_is_not_overwritten_although_rpm_does_not_verify_it(guest: Guest) -> None:
    shop = Package("shop", 1, files={"/etc/shop.unverified": "default"})
    patch = patched(guest, [shop], [replace(shop, revision=2)])
    guest.sh("echo earlier >/etc/shop.unverified.rpmsave; echo mine >/etc/shop.unverified")
    down = guest.patch(*back(patch, "shop"))
    assert (down.code, guest.sh("cat /etc/shop.unverified*").split()) == (0, ["mine", "earlier"]), down.stdout


@each(*DNF)
def test_a_package_on_a_further_line_of_the_admins_exclusions_is_held(guest: Guest) -> None:
    patch = patched(guest, [Package("shop", 1)], [Package("shop", 2)])
    guest.write("etc/dnf/dnf.conf", "[main]\nexclude=other\n  shop\n")
    down = guest.patch(*back(patch, "shop"))
    assert (down.code, guest.revisions()) == (9, {"shop": "2"}), down.stdout


@each(*RPM)
def test_a_renamed_package_returns_in_the_place_of_its_successor(guest: Guest) -> None:
    patch = patched(guest, [Package("till", 1), Package("more", 1)], [Package("register", 2, obsoletes="till")])
    assert {name: one.source for name, one in patch.notes.saved.items()} == {"till": "till", "register": "till"}
    down = guest.patch(*back(patch, "till", "register"))
    assert (down.code, guest.revisions()) == (0, {"more": "1", "till": "1"}), down.stdout
    guest.sh(guest.manager.upgrade)
    assert guest.revisions() == {"more": "1", "till": "1"}
    up = guest.patch(*back(down, "register"), f"--downgrade=till={guest.version(1)}==")
    assert (up.code, guest.revisions()) == (0, {"more": "1", "register": "2"}), up.stdout


@each(*DNF)  # openSUSE names its 32-bit packages differently
def test_both_architectures_of_a_package_go_back(guest: Guest) -> None:
    old = [Package("lib", 1, arch=arch) for arch in ("x86_64", "i686")]
    guest.install(*old)
    guest.sh("rpm --install /usr/share/repository/*/*/*/lib-*.i686.rpm")
    guest.patch("--save-packages")
    guest.offer(*(replace(one, revision=2) for one in old))
    patch = guest.patch("--save-packages")
    down = guest.patch(*back(patch, "lib", "lib.i686"))
    assert (down.code, guest.revisions()) == (0, {"lib": "1+1"}), down.stdout


@each()
def test_a_file_whose_signature_is_no_longer_trusted_is_not_installed(guest: Guest) -> None:
    patch = patched(guest, [Package("shop", 1)], [Package("shop", 2)])
    guest.sh(
        "rm /etc/apk/keys/*"
        if not guest.manager.is_rpm
        else "rpm -e gpg-pubkey || rpmkeys -d $(rpmkeys -l | cut -d ' ' -f 1)"
    )
    down = guest.patch(*back(patch, "shop"))
    assert (down.code in (9, 100), guest.revisions()) == (True, {"shop": "2"}), down.stdout


if APK:

    @each(*APK)
    def test_only_an_index_with_a_tag_of_alpine_is_the_distribution(guest: Guest) -> None:
        patch = patched(guest, [Package("shop", 1)], [Package("shop", 2)])
        assert patch.notes.saved["shop"].package.from_distribution, patch.stdout
        guest.offer(Package("shop", 3), description="")
        assert not guest.patch("--save-packages").notes.saved["shop"].package.from_distribution

    @each(*APK)
    def test_the_libraries_that_an_update_has_exchanged_go_back_with_it(guest: Guest) -> None:
        guest.offer(Package("libold", 1), Package("libnew", 1))
        patch = patched(guest, [Package("shop", 1, needs={"libold": 1})], [Package("shop", 2, needs={"libnew": 1})])
        assert {one.source for one in patch.notes.saved.values()} == {"shop"}
        down = guest.patch(*back(patch, "shop", "libold", "libnew"))
        assert (down.code, guest.revisions()) == (0, {"libold": "1", "shop": "1"}), down.stdout
        assert "libold" not in guest.sh("cat /etc/apk/world")


@each(*RPM)
def test_an_old_rpmsave_stays_aside_after_a_restore_from_a_backup(guest: Guest) -> None:
    guest.install(Package("shop", 1, files={"/etc/old.plain": "first", "/etc/shop.plain": "first"}))
    guest.patch("--save-packages")
    guest.sh("echo discarded >/etc/old.plain.rpmsave; echo mine >/etc/shop.plain")
    guest.offer(Package("shop", 2, files={"/etc/old.plain": "second", "/etc/shop.plain": "second"}))
    patch = guest.patch("--save-packages")
    guest.sh('for file in /etc/*.plain*; do cp -p "$file" /etc/restored; mv /etc/restored "$file"; done')
    down = guest.patch(*back(patch, "shop"))
    contents = guest.sh("cat /etc/old.plain* /etc/shop.plain*").split()
    assert (down.code, contents) == (0, ["first", "discarded", "mine"]), down.stdout


@each()
def test_a_changed_file_is_named_and_copied_before_an_update_overwrites_it(guest: Guest) -> None:
    files = dict.fromkeys(["/etc/shop.conf", "/usr/lib/shop.service", "/usr/lib/touched"], "first")
    guest.install(Package("shop", 1, files=files), Package("other", 1, files={"/usr/lib/other": "first"}))
    guest.sh("echo mine | tee /etc/shop.conf /usr/lib/shop.service /usr/lib/other; touch /usr/lib/touched")
    guest.offer(Package("shop", 2, files=dict.fromkeys(files, "second")))
    copies = guest.root / "var/backups/nanny-overwritten"
    for words in (["--dry-run"], []):
        assert not copies.exists()
        done = guest.patch(*words)
        named = [(one.code, one.package, one.subject) for one in done.notes.cautions]
        assert (done.code, named) == (0, [("overwritten", "shop", "/usr/lib/shop.service")]), done.stdout
    assert guest.sh("cd /var/backups/nanny-overwritten; grep -r . *") == "usr/lib/shop.service:mine"
    assert guest.sh("cat /usr/lib/shop.service") == "second"
