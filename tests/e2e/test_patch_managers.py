"""The scripts of dnf, zypper and pacman with the real programs, in real containers, on repositories of the lab's own.

What is proved here is the manager, not a distribution: the containers are Debian with another name.
The results stand in tests/recorded/support.json, from which docs/patching.md is made.
"""

import json
import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from nanny_ops.lab.images.image import cache_dir
from nanny_ops.protocol.installed import InstalledPackage
from tests.e2e.foreign import MANAGERS, Foreign, Manager, Said
from tests.support import shells
from tests.support.containers import need_real_containers
from tests.support.machines.manager_image import manager_image
from tests.support.machines.sample_packages import INSTALLED, OFFERED, SamplePackage
from tests.support.machines.tree import tree_hash

pytestmark = pytest.mark.lxc

Make = Callable[[Manager], Foreign]
#: The shell that runs a manager's script here; each of the three has its turn.
SHELLS = {"dnf": "bash", "zypper": "dash", "pacman": "busybox ash"}
EACH = pytest.mark.parametrize("manager", MANAGERS, ids=lambda manager: manager.name)
#: What a whole upgrade changes.
ALL = {
    "nanny-lib": ("1.0-1", "2.0-1"),
    "nanny-new": ("", "1.0-1"),
    "nanny-tls": ("1.0-1", "1.1-1"),
    "nanny-web": ("1.0-1", "2.0-1"),
}
#: Answers 401 to everything, as an enterprise repository does without a subscription.
REFUSE = """busybox ifconfig lo 127.0.0.1 up; cat >/root/refuse.py <<'P'
import http.server
class No(http.server.BaseHTTPRequestHandler):
    def do_GET(self): self.send_error(401)
    do_HEAD = do_GET
    def log_message(self, *words): pass
http.server.HTTPServer(("127.0.0.1", 8000), No).serve_forever()
P
setsid python3 /root/refuse.py </dev/null >/dev/null 2>&1 &
n=0
until python3 -c 'import socket; socket.create_connection(("127.0.0.1", 8000))' 2>/dev/null || [ $n -gt 50 ]; do
    sleep 0.2; n=$((n + 1))
done"""
#: Offers a newer nanny-tls, whose %post script fails.
FAILING_SCRIPT = """mkdir -p /root/failing; cat >/root/failing.spec <<'SPEC'
Name: nanny-tls
Version: 1.2
Release: 1
Summary: failing
License: MIT
BuildArch: noarch
%description
failing
%post -p <lua>
error("it is not configured")
%files
SPEC
rpmbuild -bb --define '_topdir /root/failing' /root/failing.spec >/dev/null 2>&1
cp /root/failing/RPMS/noarch/*.rpm /srv/rpm/noarch; rm -r /srv/rpm/repodata; createrepo_c -q /srv/rpm"""
#: Installs a part of the base system and a vendor's package, and offers a newer version of the latter.
VENDOR = """mkdir -p /root/vendor; cd /root/vendor
build() {
    printf '%s\\n' "Name: $1" "Version: $2" "$3" 'Release: 1' 'Summary: s' 'License: MIT' 'BuildArch: noarch' >one.spec
    printf '%s\\n' %description s %files >>one.spec
    rpmbuild -bb --define '_topdir /root/vendor' one.spec >/dev/null 2>&1
}
build filesystem 1 ''; build wiki 1 'Vendor: Wiki'; rpm -i RPMS/noarch/*.rpm; build wiki 2 'Vendor: Wiki'
cp RPMS/noarch/wiki-2-*.rpm /srv/rpm/noarch; rm -r /srv/rpm/repodata; createrepo_c -q /srv/rpm"""
#: A service of a system without systemd.
INIT_SCRIPT = """#!/bin/sh
[ "$1" = restart ] || { kill -0 "$(cat /run/nap.pid)"; exit; }
kill "$(cat /run/nap.pid)"
setsid nanny-web-nap 99 </dev/null >/dev/null 2>&1 &
echo $! >/run/nap.pid
"""
SUPPORT = Path(__file__).parents[1] / "recorded/support.json"


@pytest.fixture
def make(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Make]:
    """Return a maker of containers, which all end with the test."""
    need_real_containers()
    place = tmp_path_factory.mktemp("lxc")
    image = manager_image(cache_dir(dict(os.environ)))
    made: list[Foreign] = []

    def one(manager: Manager) -> Foreign:
        made.append(Foreign(place, f"{manager.name}{len(made)}", image, manager, SHELLS[manager.name]))
        return made[-1]

    yield one
    for foreign in made:
        foreign.container.destroy()


@EACH
def test_a_dry_run_lists_everything_and_changes_nothing(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    root = foreign.container.rootfs
    volatile = ("proc", "sys", "dev", "run", *manager.volatile)
    before = tree_hash(root, volatile)
    said = foreign.patch("--dry-run")
    after = tree_hash(root, volatile)
    assert {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)} == set()
    assert (said.code, said.changes) == (0, ALL), said.stdout
    assert {one["repository"] for one in said.packages} == {"lab"}
    security = {one["name"]: one["security"] for one in said.packages}
    tls = {name: name == "nanny-tls" for name in ALL}
    assert security == (tls if manager.security else dict.fromkeys(ALL))
    assert said.left == ({"nanny-stuck": "kept_back"} if manager.stuck else {})
    if manager.name == "zypper":  # its index is packed in a way that this container cannot unpack
        assert {one["size"] for one in said.packages} == {None}
        foreign.shell("rm -r /srv/rpm/repodata; createrepo_c -q --general-compress-type=gz /srv/rpm")
        said = foreign.patch("--dry-run")
    assert all((one["size"] or 0) > 300 for one in said.packages), said.packages


@EACH
@pytest.mark.parametrize("shell", shells.SHELLS, ids=lambda shell: shell[0])
def test_each_shell_and_awk_lists_and_installs_the_same(make: Make, manager: Manager, shell: list[str]) -> None:
    foreign = make(manager)
    foreign.shell_words = "sh"
    with shells.lent(foreign.container.rootfs, shell):
        for options in (["--dry-run", "--inventory=none"], ["--restart-services"]):
            said = foreign.patch(*options)
            assert (said.code, said.changes) == (0, ALL), said.stdout


@EACH
def test_a_dry_run_with_every_option_changes_nothing(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(f"{manager.unneeded}; rpm -e nanny-stuck; echo mine >>{manager.config}")
    root = foreign.container.rootfs
    volatile = ("proc", "sys", "dev", "run", *manager.volatile)
    before = tree_hash(root, volatile)
    common = ["--dry-run", "--conffiles=hold-back", "--exclude=nanny-web", "--lock-timeout=9", "--repair", "--verbose"]
    whole = foreign.patch(*common, "--dist-upgrade", "--autoremove")
    assert (whole.code, whole.changes) == (0, {"nanny-tls": ("1.0-1", "")}), whole.stdout
    assert whole.left["nanny-lib"] == "conffile"
    some = foreign.patch(*common, "--only=nanny-tls", "--security-only")
    assert (some.code, some.changes) == ((0, {"nanny-tls": ("1.0-1", "1.1-1")}) if manager.security else (2, {}))
    after = tree_hash(root, volatile)
    assert {path for path in before.keys() | after.keys() if before.get(path) != after.get(path)} == set()


@EACH
@pytest.mark.rows("C1", "F1")
def test_apply_makes_the_changes_that_the_dry_run_listed(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(f"echo mine >>{manager.config}")
    if manager.name != "pacman":
        foreign.shell("setsid nanny-web-nap 99 </dev/null >/dev/null 2>&1 &")
    listed = foreign.patch("--dry-run")
    done = foreign.patch()
    assert (done.code, done.changes) == (0, listed.changes), done.stdout
    assert foreign.versions() == {
        **{ware.name: "1.0-1" for ware in INSTALLED if ware.name == "nanny-stuck" and manager.stuck},
        **{name: new for name, (_, new) in ALL.items()},
    }
    assert foreign.shell("ls -A /var/cache/pacman/pkg").stdout == b""
    assert done.notes.conffiles == [manager.beside]
    assert foreign.shell(f"tail -n 1 {manager.config}").stdout == b"mine\n"
    assert done.notes.reboot_required is False
    assert (done.notes.kernel_running, done.notes.kernel_newest) == ("", "")
    if manager.name != "pacman":
        assert done.notes.services == ["nanny-web-nap"]
    again = foreign.patch()
    assert (again.code, again.packages) == (0, []), again.stdout


@EACH
def test_unneeded_packages_are_removed_only_with_autoremove(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(manager.unneeded)
    assert foreign.patch("--dry-run").changes == ALL
    stays = foreign.patch("--dry-run", "--autoremove", "--exclude=nanny-tls")
    assert "nanny-tls" not in stays.changes, stays.stdout
    listed = foreign.patch("--dry-run", "--autoremove")
    assert (listed.code, listed.changes) == (0, {**ALL, "nanny-tls": ("1.0-1", "")}), listed.stdout
    assert [one["action"] for one in listed.packages if one["name"] == "nanny-tls"] == ["remove"]
    done = foreign.patch("--autoremove")
    assert (done.code, done.changes) == (0, listed.changes), done.stdout
    assert "nanny-tls" not in foreign.versions()


@EACH
def test_downgrade_happens_only_with_dist_upgrade(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(f"rpm -e nanny-stuck; {manager.go_back}")
    if manager.name == "pacman":
        foreign.offer(SamplePackage("nanny-tls", "1.0"))
    plain = foreign.patch("--dry-run")
    assert "nanny-tls" not in plain.changes, plain.stdout
    listed = foreign.patch("--dry-run", "--dist-upgrade")
    assert (listed.code, listed.changes["nanny-tls"]) == (0, ("1.1-1", "1.0-1")), listed.stdout
    done = foreign.patch("--dist-upgrade")
    assert (done.code, done.changes) == (0, listed.changes), done.stdout
    assert foreign.versions()["nanny-tls"] == "1.0-1"


@EACH
@pytest.mark.rows("C1")
def test_repository_change_after_the_dry_run_is_reported_by_the_apply(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    listed = foreign.patch("--dry-run")
    assert listed.changes == ALL
    foreign.shell("mkdir /srv/away; mv /srv/arch/nanny-tls* /srv/rpm/noarch/nanny-tls* /srv/away")
    said = foreign.patch()  # an index that names what cannot be fetched
    assert "nanny-tls" in said.last
    if manager.name == "pacman":  # which knows only whole upgrades; its databases stay those of what is installed
        assert (said.code, said.changes) == (100, {}), said.stdout
        assert foreign.shell("ls /var/lib/pacman/sync").stdout == b""
    else:
        others = {name: change for name, change in ALL.items() if name != "nanny-tls"}
        assert (said.code, said.changes, said.left["nanny-tls"]) == (4, others, "not_fetched"), said.stdout
        foreign = make(manager)
    foreign.offer(
        SamplePackage("nanny-lib", "2.0"), SamplePackage("nanny-tls", "1.2")
    )  # a newer one, and nanny-web has vanished
    done = foreign.patch()
    assert (done.code, done.changes) == (0, {"nanny-lib": ("1.0-1", "2.0-1"), "nanny-tls": ("1.0-1", "1.2-1")})
    assert foreign.versions()["nanny-web"] == "1.0-1"


@EACH
def test_repository_401_is_reported_as_a_missing_login_or_subscription(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(manager.dead)
    foreign.shell(REFUSE)
    foreign.shell(
        "sed -i 's|[a-z]*:///srv/dead|http://127.0.0.1:8000|' "
        " /etc/zypp/repos.d/dead.repo /etc/yum.repos.d/dead.repo /etc/pacman.conf"
    )
    said = foreign.patch("--dry-run")
    assert (said.code, said.notes.not_refreshed, said.changes) == (4, ["dead"], ALL), said.stdout
    assert "401" in said.last
    assert "the login or subscription is missing" in said.last


@pytest.mark.parametrize("manager", [one for one in MANAGERS if one.name != "pacman"], ids=lambda manager: manager.name)
def test_failed_post_install_scriptlet_is_reported_as_partial(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(FAILING_SCRIPT)
    said = foreign.patch()
    assert (said.code, said.changes["nanny-tls"]) == (4, ("1.0-1", "1.2-1")), said.stdout
    assert "done, but the %post script of nanny-tls-1.2-1.noarch failed" in said.last


@EACH
@pytest.mark.rows("C1", "C2")
def test_excluded_and_held_packages_are_skipped_and_holds_are_preserved(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    said = foreign.patch("--exclude=nanny-lib,libc6:i386")
    assert (said.code, set(said.changes)) == (0, {"nanny-tls"}), said.stdout
    stuck = {"nanny-stuck": "kept_back"} if manager.stuck else {}
    assert said.left == {"nanny-lib": "excluded", "nanny-web": "kept_back", **stuck}
    foreign = make(manager)
    foreign.shell(manager.hold)
    before = foreign.shell("cat /etc/pacman.conf /etc/dnf/plugins/versionlock.list /etc/zypp/locks").stdout
    said = foreign.patch()
    assert (said.code, set(said.changes)) == (0, set(ALL) - {"nanny-tls"}), said.stdout
    assert said.left == {"nanny-tls": "held", **stuck}
    assert foreign.shell("cat /etc/pacman.conf /etc/dnf/plugins/versionlock.list /etc/zypp/locks").stdout == before


@EACH
def test_exclude_patterns_match_installed_and_new_packages_only(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell("rpm -e nanny-stuck")
    said = foreign.patch("--dist-upgrade", "--exclude=nanny-t*,nanny-ne?")
    assert (said.code, set(said.changes)) == (0, {"nanny-lib"}), said.stdout
    assert said.left == {"nanny-tls": "excluded", "nanny-web": "kept_back"}
    assert [one.security for one in said.notes.left] == ([True, False] if manager.security else [None, None])


@EACH
@pytest.mark.rows("F17")
def test_only_and_security_only_filter_or_exit_2_if_unsupported(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    security = foreign.patch("--security-only")
    only = foreign.patch("--only=nanny-web,nanny-none")
    if not manager.security:
        assert (security.code, only.code) == (2, 2)
        assert "does not mark" in security.last
        assert "as a whole" in only.last
        return
    assert (security.code, set(security.changes)) == (0, {"nanny-tls"}), security.stdout
    assert security.packages[0]["security"] is True
    assert (only.code, set(only.changes)) == (0, {"nanny-lib", "nanny-new", "nanny-web"}), only.stdout
    assert security.left == dict.fromkeys(("nanny-lib", "nanny-stuck", "nanny-web"), "not_security")
    assert only.left == {"nanny-none": "not_upgradable", "nanny-stuck": "not_selected"}
    foreign.shell("rm -rf /srv/rpm/repodata; createrepo_c -q /srv/rpm")
    unknown = foreign.patch("--dry-run", "--security-only")
    assert unknown.code == 2, unknown.stdout
    assert "marks security updates" in unknown.last


@EACH
@pytest.mark.rows("F3")
def test_held_lock_blocks_the_patch_and_its_holder_is_not_killed(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(
        'printf "%s\\n" "$1" >/root/holder; setsid sh /root/holder </dev/null >/dev/null 2>&1 & sleep 0.5',
        manager.holder.format(lock=manager.lock),
    )
    said = foreign.patch("--lock-timeout=1")
    assert (said.code, said.packages, said.notes.ended) == (5, [], "blocked"), said.stdout
    assert said.notes.lock is not None
    assert said.notes.lock.name == "sleep"
    assert foreign.shell(f"kill -0 {said.notes.lock.pid}").exit_code == 0
    assert foreign.versions()["nanny-lib"] == "1.0-1"


@EACH
@pytest.mark.rows("F3")
def test_running_package_manager_blocks_the_patch_and_is_not_killed(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell("touch /root/at-work")
    foreign.shell(
        'printf "%s\\n" "$1" >/root/work.sh; setsid sh /root/work.sh </dev/null >/root/said 2>&1 &', manager.at_work
    )
    taken = f"[ -s {manager.lock} ]" if manager.name != "pacman" else f"[ -e {manager.lock} ]"
    foreign.shell(f"n=0; until {taken} || [ $n -gt 300 ]; do sleep 0.1; n=$((n + 1)); done")
    said = foreign.patch("--lock-timeout=1")
    assert (said.code, said.packages, said.notes.ended) == (5, [], "blocked"), said.stdout
    assert said.notes.lock is not None
    assert said.notes.lock.name == {"zypper": "Zypp-main"}.get(manager.name, manager.name)  # as it calls itself
    assert foreign.shell(f"kill -0 {said.notes.lock.pid}").exit_code == 0
    foreign.shell("rm /root/at-work")
    done = foreign.patch("--lock-timeout=60")
    assert (done.code, done.changes) == (0, ALL), done.stdout


@EACH
@pytest.mark.rows("F4")
def test_a_transaction_that_was_cut_short_is_found_and_repaired_on_demand(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    assert foreign.shell(manager.interrupt).exit_code == 0
    said = foreign.patch()
    assert (said.code, said.packages, said.notes.ended) == (6, [], "quarantined"), said.stdout
    assert said.notes.interrupted is not None
    assert "nanny-lib-1.0-1" in said.notes.interrupted.what
    assert not said.notes.interrupted.repaired
    said = foreign.patch("--repair")
    assert said.code == 0, said.stdout
    assert said.notes.interrupted is not None
    assert said.notes.interrupted.repaired
    assert foreign.versions()["nanny-lib"] == "2.0-1"
    assert foreign.patch("--dry-run").packages == []


@EACH
@pytest.mark.rows("F17")
def test_one_dead_repository_is_partial_and_all_dead_is_a_failure(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(manager.dead)
    said = foreign.patch("--dry-run")
    assert (said.code, said.notes.ended, said.changes) == (4, "partial", ALL), said.stdout
    assert said.notes.not_refreshed == ["dead"]
    foreign.shell(manager.gone)
    for words in (["--dry-run"], []):
        said = foreign.patch(*words)
        assert (said.code, said.packages) == (100, []), said.stdout
        assert "could be refreshed" in said.last or "not be refreshed" in said.last


@EACH
def test_packages_with_changed_files_can_be_held_back(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(f"echo mine >>{manager.config}")
    said = foreign.patch("--conffiles=hold-back")
    assert (said.code, set(said.changes)) == (0, {"nanny-tls"}), said.stdout
    assert said.left["nanny-lib"] == "conffile"
    assert said.notes.conffiles == []


@EACH
@pytest.mark.rows("C2")
def test_script_exits_3_on_another_distribution(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell("printf 'ID=debian\\nVERSION_ID=13\\n' >/etc/os-release")
    said = foreign.patch("--dry-run")
    assert (said.code, said.packages) == (3, [])
    assert "'debian' 13; this script supports " in said.last


def test_stale_pacman_lock_is_reported_and_removed_only_with_repair(make: Make) -> None:
    foreign = make(MANAGERS[2])
    foreign.shell("touch /var/lib/pacman/db.lck")
    said = foreign.patch("--dry-run")
    assert (said.code, said.notes.ended) == (6, "quarantined")
    assert "stale lock, /var/lib/pacman/db.lck" in said.last
    assert foreign.shell("test -e /var/lib/pacman/db.lck").exit_code == 0
    said = foreign.patch("--repair")
    assert (said.code, said.changes) == (0, ALL), said.stdout
    assert foreign.shell("test -e /var/lib/pacman/db.lck").exit_code == 1


def test_a_rolling_distribution_is_upgraded_as_a_whole(make: Make) -> None:
    foreign = make(MANAGERS[1])
    foreign.shell("rpm -e nanny-stuck; sed -i 's/opensuse-leap/opensuse-tumbleweed/' /etc/os-release")
    refused = foreign.patch("--only=nanny-lib")
    assert (refused.code, refused.packages) == (2, [])
    said = foreign.patch("--dry-run")
    assert (said.code, said.changes) == (0, ALL), said.stdout


@EACH
def test_support_table_records_the_tested_package_manager_version(make: Make, manager: Manager) -> None:
    version = make(manager).shell(manager.version).stdout.decode().strip()
    proof = {one["manager"]: one for one in json.loads(SUPPORT.read_text())}[manager.name]
    assert (proof["proof"], proof["version"], proof["on"]) == ("manager", version.partition(".")[0], ["Debian 13"])


@EACH
def test_the_installed_packages_are_listed_and_a_stale_service_is_restarted(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    if manager.name != "pacman":
        foreign.shell(
            """mkdir -p /etc/init.d; printf %s "$2" >$1; chmod +x $1; $1 restart""",
            "/etc/init.d/nanny-web-nap",
            INIT_SCRIPT,
        )
    done = foreign.patch("--inventory=none", "--restart-services")
    assert done.notes.installed is not None, done.stdout
    found = [InstalledPackage.from_row(row) for row in done.notes.installed.rows]
    assert {item.name: item.version for item in found} == foreign.versions()
    assert all((item.source, item.source_version) == item[:2] and item.architecture for item in found), found
    restarted = [] if manager.name == "pacman" else ["nanny-web-nap"]
    assert (done.code, done.notes.restarted, done.notes.stale) == (0, restarted, []), done.stdout


def test_dnf_installs_the_tested_version_beside_a_newer_one(make: Make) -> None:
    foreign = make(next(manager for manager in MANAGERS if manager.name == "dnf"))
    foreign.shell("setsid nanny-web-nap 99 </dev/null >/dev/null 2>&1 &")
    newer = [SamplePackage(name, "3.0") for name in ("nanny-web", "nanny-stuck")]
    foreign.offer(*OFFERED, *newer)
    tested = "--versions=nanny-web=2.0-1,nanny-lib=2.0-1,nanny-new=1.0-1,nanny-stuck=2.0-1"
    done = foreign.patch(tested, "--untested=nanny-tls", "--inventory=none")
    assert (done.code, done.changes) == (0, {name: ALL[name] for name in ALL if name != "nanny-tls"}), done.stdout
    assert done.left == {"nanny-web": "newer_than_tested", "nanny-stuck": "tested_gone", "nanny-tls": "untested"}
    assert [(item.name, item.packages) for item in done.notes.stale] == [("nanny-web-nap", ["nanny-web"])]


#: Arguments: repository, then "name version release vendor" for each package. "old" installs the packages instead.
#: distro-release owns os-release, and writes its version into that file.
PUBLISH = r"""set -e; repository=$1; shift; mkdir -p /srv/$repository
for package; do
    set -- $package
    printf 'Name: %s\nVersion: %s\nRelease: %s\nVendor: %s\n' "$@" >/root/one.spec
    printf 'Summary: x\nLicense: MIT\nBuildArch: noarch\n%%description\nx\n' >>/root/one.spec
    if [ $1 = distro-release ]; then
        printf '%%install\nmkdir -p %%{buildroot}/etc\n' >>/root/one.spec
        echo "sed 's/^VERSION_ID=.*/VERSION_ID=$2/' /etc/os-release >%{buildroot}/etc/os-release" >>/root/one.spec
        printf '%%files\n/etc/os-release\n' >>/root/one.spec
    else
        echo %files >>/root/one.spec
    fi
    rpmbuild -bb --quiet -D "_rpmdir /srv/$repository" -D '__os_install_post %{nil}' /root/one.spec
done
if [ $repository = old ]; then exec rpm --install /srv/old/noarch/*.rpm; fi
createrepo_c -q /srv/$repository
printf '[%s]\nname=Packages\nbaseurl=file:///srv/%s\ngpgcheck=0\nenabled=1\n' $repository $repository |
    tee /etc/zypp/repos.d/$repository.repo >/etc/yum.repos.d/$repository.repo
"""
DNF, ZYPPER = MANAGERS[:2]
FEDORA, ALMA = "ID=fedora\nVERSION_ID=0\n", 'ID=almalinux\nID_LIKE="rhel centos fedora"\nVERSION_ID=0\n'
RAWHIDE = f"{FEDORA}REDHAT_BUGZILLA_PRODUCT_VERSION=rawhide\n"
TUMBLEWEED = ZYPPER.release.replace("leap", "tumbleweed")


def publish(foreign: Foreign, repository: str, *packages: str) -> None:
    done = foreign.shell(PUBLISH, repository, *packages)
    assert done.exit_code == 0, done.stderr


def with_release(foreign: Foreign, os_release: str, version: str, tag: str) -> Foreign:
    """Install a release package, two packages of the distribution and one of a vendor; enable no repository."""
    foreign.shell('printf %s "$1" >/etc/os-release; rm /etc/yum.repos.d/* /etc/zypp/repos.d/*', os_release)
    installed = (f"tool 1 {tag} Distro", f"library 1 {tag} Distro", f"app 1 {tag} Vendor")
    publish(foreign, "old", f"distro-release {version} 1 Distro", *installed)
    return foreign


def other_release(said: Said) -> str:
    return " ".join(caution.text for caution in said.notes.cautions if caution.code == "other_release")


@pytest.mark.parametrize(
    ("manager", "os_release", "own", "tag", "later", "later_tag"),
    [
        pytest.param(DNF, FEDORA, "41", "1.fc41", "42", "1.fc42", id="fedora"),
        pytest.param(DNF, ALMA, "8.10", "1.el8_10", "9.5", "1.el9_5", id="almalinux"),
        pytest.param(ZYPPER, ZYPPER.release, "15.5", "150500.3.1", "15.6", "lp156.1.1", id="leap"),
    ],
)
def test_repositories_of_a_later_release_are_reported_and_the_other_updates_are_installed(
    make: Make, *, manager: Manager, os_release: str, own: str, tag: str, later: str, later_tag: str
) -> None:
    foreign = with_release(make(manager), os_release, own, tag)
    publish(foreign, "own", f"tool 2 {tag} Distro")
    publish(foreign, "vendor", f"app 2 {tag} Vendor")
    publish(foreign, "next", f"distro-release {later} 1 Distro", f"library 4 {later_tag} Distro")
    # These two have no release package, and the first is hidden by the newer library of "next".
    publish(foreign, "next-apps", f"library 3 {later_tag} Distro")
    publish(foreign, "next-vendor", f"app 3 {later_tag} Vendor")
    updates = dict.fromkeys(("tool", "app"), (f"1-{tag}", f"2-{tag}"))
    for options in (["--dry-run"], ["--dist-upgrade"]):
        said = foreign.patch(*options)
        assert (said.code, said.changes, said.left) == (0, updates, {}), said.stdout
        folder = "/etc/yum.repos.d" if manager is DNF else "/etc/zypp/repos.d"
        sources = "; ".join(f"{name} in {folder}/{name}.repo" for name in ("next", "next-apps", "next-vendor"))
        release = own.partition(".")[0] if manager is DNF else own
        assert f": {sources}. To stay on {release}, change" in other_release(said), said.stdout
        assert "To upgrade, " in other_release(said)
        assert said.notes.reboot_required is False
    assert foreign.shell("grep VERSION_ID /etc/os-release").stdout.decode() == f"VERSION_ID={own}\n"
    assert foreign.shell(f"grep -r enabled=0 {folder}").exit_code == 1


@pytest.mark.parametrize(
    ("manager", "own", "other"),
    [(DNF, "41", "42"), (DNF, "41", "40"), (ZYPPER, "15.5", "15.6")],
    ids=["later", "earlier", "leap"],
)
def test_changed_releasever_installs_nothing_and_its_file_is_reported(
    make: Make, manager: Manager, own: str, other: str
) -> None:
    foreign = with_release(make(manager), manager.release, own, "1")
    publish(foreign, f"os{other}", f"distro-release {other} 1 Distro", "tool 2 1 Distro")
    variable = "/etc/dnf/vars/releasever" if manager is DNF else "/etc/zypp/vars.d/releasever"
    foreign.shell(f"mkdir -p /etc/zypp/vars.d; echo {other} >{variable}")
    foreign.shell("sed -i 's|/srv/os.*|/srv/os$releasever|' /etc/yum.repos.d/* /etc/zypp/repos.d/*")
    for options in ([], ["--dist-upgrade", "--autoremove"], ["--security-only"]):
        said = foreign.patch(*options)
        assert (said.code, said.changes, said.notes.reboot_required) == (0, {}, False), said.stdout
        assert f"$releasever in {variable}" in other_release(said)


@pytest.mark.parametrize(
    ("manager", "os_release", "own", "tag", "new", "new_tag", "vendor_tag"),
    [
        pytest.param(DNF, ALMA, "9.4", "1.el9_4", "9.5", "1.el9_5", "1.el10", id="point-release"),
        pytest.param(DNF, RAWHIDE, "43", "1.fc43", "44", "1.fc44", "1.fc44", id="rawhide"),
        pytest.param(ZYPPER, ZYPPER.release, "15.6", "150400.1.1", "15.6", "150600.1.1", "lp160.1.1", id="leap"),
        pytest.param(ZYPPER, TUMBLEWEED, "20260101", "1.1", "20260202", "2.1", "1.1", id="tumbleweed"),
    ],
)
def test_point_releases_rolling_distributions_and_vendors_are_installed_without_a_warning(
    make: Make, *, manager: Manager, os_release: str, own: str, tag: str, new: str, new_tag: str, vendor_tag: str
) -> None:
    foreign = with_release(make(manager), os_release, own, tag)
    publish(foreign, "own", f"distro-release {new} 2 Distro", f"tool 2 {new_tag} Distro")
    publish(foreign, "vendor", f"app 2 {vendor_tag} Vendor")
    publish(foreign, "earlier", "distro-release 7.9 1 Distro")
    said = foreign.patch()
    assert (said.code, set(said.changes), other_release(said)) == (0, {"distro-release", "tool", "app"}, ""), (
        said.stdout
    )
    assert foreign.shell("grep VERSION_ID /etc/os-release").stdout.decode() == f"VERSION_ID={new}\n"


@pytest.mark.parametrize("manager", [one for one in MANAGERS if one.name != "pacman"], ids=lambda manager: manager.name)
def test_distribution_only_leaves_the_updates_of_another_vendor(make: Make, manager: Manager) -> None:
    foreign = make(manager)
    foreign.shell(VENDOR)
    said = foreign.patch("--distribution-only")
    assert (said.code, said.changes, said.left["wiki"]) == (0, ALL, "unprotected"), said.stdout
    assert foreign.patch().changes == {"wiki": ("1-1", "2-1")}
