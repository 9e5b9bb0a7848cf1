"""The apk script under busybox ash and the other shells, on recorded words of apk: no Debian suite has the program."""

import os
from pathlib import Path

import pytest

from nanny_ops.machine.packages.note import read
from tests.integration.patch_scripts.replay import System, compare, told
from tests.support.shells import SHELLS

PACKAGES = Path(__file__).parents[2] / "golden/packages"
GOLDEN, APK_3 = PACKAGES / "apk-3.20", PACKAGES / "apk-3.23"


@pytest.fixture
def alpine(tmp_path):
    system = System(tmp_path, GOLDEN, ("apk",))
    (system.root / "lib/apk/db").mkdir(parents=True)
    (system.root / "lib/apk/db/installed").write_bytes((GOLDEN / "installed").read_bytes())
    (system.root / "etc/apk").mkdir()
    (system.root / "etc/apk/world").write_text("curl\nnginx=1.26.1-r0\npy3-pip@edge\n")
    return system


@pytest.fixture
def apk_3(tmp_path):
    """Return a system of apk 3.0.6, of which it has upgraded two packages itself."""
    system = System(tmp_path, APK_3, ("apk",))
    (system.root / "lib/apk/db").mkdir(parents=True)
    (system.root / "lib/apk/db/installed").write_bytes((APK_3 / "installed").read_bytes())
    return system


@pytest.mark.rows("C2")
@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_dry_run_matches_the_golden_output_under_each_shell(alpine, shell):
    done = alpine.patch(shell, "apk", "--dry-run")
    compare(GOLDEN / "dry-run.json", done)
    assert all("--cache-dir" in call for call in alpine.calls if "--version" not in call)
    assert not [call for call in alpine.calls if " upgrade" in call and "--simulate" not in call]


@pytest.mark.rows("C1")
def test_exclusion_upgrades_the_other_packages_without_editing_world(alpine):
    done = alpine.patch(["busybox", "ash"], "apk", "--dry-run", "--exclude=py3-pip")
    compare(GOLDEN / "exclude.json", done)
    assert [call for call in alpine.calls if "--simulate" in call][-1].split()[-4:] == [
        *("curl", "libcrypto3", "libcurl", "libssl3"),
    ]
    assert (alpine.root / "etc/apk/world").read_text() == "curl\nnginx=1.26.1-r0\npy3-pip@edge\n"


@pytest.mark.parametrize(("release", "left"), [("3.20.3", "unprotected"), ("3.22.0_alpha20250108", None)])
def test_distribution_only_leaves_the_updates_of_other_repositories(alpine, release, left):
    (alpine.root / "etc/os-release").write_text(f"ID=alpine\nVERSION_ID={release}\n")
    said = told(alpine.patch(["busybox", "ash"], "apk", "--dry-run", "--distribution-only"))
    planned = {one["name"] for one in said["packages"]}
    assert (said["code"], "curl" in planned, "py3-pip" in planned) == (0, True, left is None)
    assert {one["name"]: one["why"] for one in said["notes"] if one["kind"] == "left"}.get("py3-pip") == left


def test_distribution_only_installs_nothing_if_the_origins_are_unknown(alpine):
    answers = alpine.case / "answers"
    answers.write_text("1 - apk version --indexes\n" + answers.read_text())
    assert told(alpine.patch(["busybox", "ash"], "apk", "--distribution-only"))["code"] == 100
    assert not [call for call in alpine.calls if " upgrade" in call and "--simulate" not in call]


def test_apk_reports_a_requested_package_that_is_not_upgradable(alpine):
    said = told(alpine.patch(["busybox", "ash"], "apk", "--only=curl"))
    assert (said["code"], said["packages"]) == (4, [])  # this apk claims success and changes nothing
    assert {one["name"]: one["why"] for one in said["notes"] if one["kind"] == "left"}["curl"] == "not_upgradable"


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["--security-only"], "do not mark security updates"),
        (["--conffiles=hold-back"], "does not report conflicting"),
    ],
)
@pytest.mark.rows("F17")
def test_apk_rejects_options_that_it_cannot_support(alpine, words, sentence):
    done = alpine.patch(["busybox", "ash"], "apk", *words)
    assert (done.exit_code, done.stdout.splitlines()[-1]) == (2, b"[]")
    assert sentence in done.stderr.decode()


@pytest.mark.rows("F4")
def test_a_half_installed_package_is_found(alpine):
    file = alpine.root / "lib/apk/db/installed"
    file.write_text(file.read_text().replace("P:curl\n", "P:curl\nf:fs\n"))
    done = alpine.patch(["busybox", "ash"], "apk", "--dry-run")
    assert told(done)["code"] == 6
    assert "half-installed packages: curl" in done.stderr.decode()


@pytest.mark.rows("F17")
def test_apk_reports_an_unreachable_index(alpine):
    answers = (alpine.case / "answers").read_text().replace("0 update apk", "1 update-missed apk")
    (alpine.case / "answers").write_text(answers)
    said = told(alpine.patch(["busybox", "ash"], "apk", "--dry-run"))
    assert said["code"] == 4
    assert {"kind": "not_refreshed", "repository": "https://dl-cdn.alpinelinux.org/alpine/v3.20/main"} in said["notes"]


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_the_padded_counter_of_apk_3_hides_no_upgrade(apk_3, shell):
    done = apk_3.patch(shell, "apk", "--dry-run")
    compare(APK_3 / "dry-run.json", done)
    assert (len(told(done)["packages"]), told(done)["notes"]) == (10, [])


def test_one_exclusion_leaves_one_package_with_apk_3(apk_3):
    done = apk_3.patch(["busybox", "ash"], "apk", "--dry-run", "--exclude=pkg9")
    assert len(told(done)["packages"]) == 9
    assert [one["name"] for one in told(done)["notes"]] == ["pkg9"]


@pytest.mark.parametrize(("letters", "code"), [("S", 0), ("f", 6), ("s", 6), ("xS", 6)])
def test_only_broken_state_flags_mark_a_package_as_half_installed(apk_3, letters, code):
    file = apk_3.root / "lib/apk/db/installed"
    file.write_text(file.read_text().replace("f:S", f"f:{letters}"))
    assert told(apk_3.patch(["busybox", "ash"], "apk", "--dry-run"))["code"] == code


def test_one_dead_repository_does_not_stop_apk(alpine):
    """apk 2.14 and 3 refuse every upgrade while a repository is away, unless a word allows it."""
    answers = (alpine.case / "answers").read_text().replace("0 update apk", "1 update-missed apk")
    (alpine.case / "answers").write_text(answers)
    done = alpine.patch(["busybox", "ash"], "apk", "--dry-run")
    assert all("--force-missing-repositories" in call for call in alpine.calls if "--simulate" in call)
    assert b"v3.20/main (temporary error (try again later) (name not resolved" in done.stderr


def test_apk_skips_a_failed_download_and_upgrades_the_rest(alpine):
    answers = (alpine.case / "answers").read_text()
    (alpine.case / "answers").write_text(f"1 fetch-missed apk cache download\n{answers}")
    done = alpine.patch(["busybox", "ash"], "apk")
    assert b"not fetched: py3-pip (HTTP 404: Not Found)" in done.stderr
    wanted = [call for call in alpine.calls if " upgrade" in call and "--simulate" not in call][-1].split()
    assert "curl" in wanted
    assert "py3-pip" not in wanted


def test_apk_reports_a_package_that_failed_during_the_upgrade(alpine):
    answers = (alpine.case / "answers").read_text().replace("0 - apk upgrade", "1 fetch-missed apk upgrade")
    (alpine.case / "answers").write_text(answers)
    done = alpine.patch(["busybox", "ash"], "apk")
    assert {one["name"]: one["why"] for one in told(done)["notes"] if one["kind"] == "left"}["py3-pip"] == "failed"
    assert b"not installed: py3-pip (HTTP 404: Not Found)" in done.stderr


def test_exclude_pattern_is_honored_with_dist_upgrade(alpine):
    """With --available the real apk upgrades every package, whichever are named."""
    said = told(alpine.patch(["busybox", "ash"], "apk", "--dry-run", "--dist-upgrade", "--exclude=py3-*"))
    assert {one["name"]: one["why"] for one in said["notes"]}["py3-pip"] == "excluded"
    assert "curl" in [one["name"] for one in said["packages"]]
    assert "--available" not in [call for call in alpine.calls if "--simulate" in call][-1]


def test_a_host_needs_a_reboot_for_microcode_that_came_after_its_boot(alpine):
    (alpine.root / "boot").mkdir()
    (alpine.root / "boot/intel-ucode.img").touch()
    (alpine.root / "proc").mkdir()
    (alpine.root / "proc/stat").write_text("btime 1000\n")
    done = alpine.patch(["busybox", "ash"], "apk", "--dry-run")
    assert b'"required":true,"why":["intel-ucode was installed after the last boot"]' in done.stdout


def test_the_installed_packages_are_listed_with_their_source_and_repository(alpine):
    file = alpine.root / "lib/apk/db/installed"
    file.write_text(file.read_text().replace("P:libssl3\n", "P:libssl3\no:openssl\n"))
    rows = read(alpine.patch(["busybox", "ash"], "apk", "--dry-run", "--inventory=none").stdout).installed.rows
    assert len(rows) == 7
    assert {"curl 8.8.0-r0 x86_64 - - - Alpine", "libssl3 3.3.1-r0 - openssl - - Alpine"} < set(rows)
    assert {"py3-pip 24.0-r2 - - - - Alpine edge", "nginx 1.26.1-r0 - - - - "} < set(rows)


def test_a_package_stays_if_its_tested_version_has_gone(apk_3):
    offered = {one["name"]: one["version"] for one in told(apk_3.patch(["dash"], "apk", "--dry-run"))["packages"]}
    tested = ",".join(f"{name}={version}" for name, version in (offered | {"pkg9": "1.0.5-r0"}).items())
    said = told(apk_3.patch(["busybox", "ash"], "apk", "--dry-run", f"--versions={tested}"))
    assert (len(said["packages"]), [(one["name"], one["why"]) for one in said["notes"]]) == (
        9,
        [("pkg9", "tested_gone")],
    )


@pytest.mark.parametrize(
    ("repositories", "expected"),
    [
        ("/media/cdrom/apks\n#http://mirror.example/alpine/v3.20/main\n\n", ["repository_missing"]),
        ("/media/cdrom/apks\nhttp://mirror.example/alpine/v3.20/main\n", []),
    ],
)
def test_the_medium_of_the_installer_is_no_repository(alpine, repositories, expected):
    (alpine.root / "etc/apk/repositories").write_text(repositories)
    done = alpine.patch(["busybox", "ash"], "apk", "--dry-run")
    assert [caution.code for caution in read(done.stdout).cautions] == expected


def test_software_that_no_repository_offers_has_lost_its_source_unless_it_came_from_a_file(alpine, tmp_path):
    only_installed = "{} policy:\n  1.0-r0:\n    lib/apk/db/installed\n"
    policy = (GOLDEN / "policy").read_text() + only_installed.format("shop") + only_installed.format("tool")
    (tmp_path / "sources").write_text(policy)
    answers = alpine.case / "answers"
    answers.write_text(f"0 {os.path.relpath(tmp_path / 'sources', GOLDEN)} apk policy shop\n{answers.read_text()}")
    (alpine.root / "etc/apk/world").write_text("curl\nshop\ntool><Q1abc=\nbuild-deps=20270101.120000\n")
    cautions = read(alpine.patch(["dash"], "apk", "--dry-run").stdout).cautions
    assert [(one.code, one.subject) for one in cautions] == [
        ("repository_missing", "shop"),
        ("not_checked", "tool (in no repository)"),
    ]
    assert not [call for call in alpine.calls if "build-deps" in call]


def test_apk_stops_if_it_cannot_list_updates(alpine):
    answers = alpine.case / "answers"
    answers.write_text(f"1 - apk version -l\n{answers.read_text()}")
    done = alpine.patch(["dash"], "apk")
    assert (done.exit_code, [call for call in alpine.calls if " upgrade" in call]) == (100, [])
    assert b"apk cannot list updates" in done.stderr


@pytest.mark.parametrize("description", ["", "v1.27.3"])
def test_a_vendors_repository_with_the_path_of_alpine_is_not_the_distribution(alpine, tmp_path, description):
    vendor = "https://vendor.example/packages/alpine/v3.20/main"
    own = "https://dl-cdn.alpinelinux.org/alpine/v3.20/main"
    (tmp_path / "policy").write_text((GOLDEN / "policy").read_text().replace(own, vendor, 1))
    (tmp_path / "indexes").write_text(f"{(GOLDEN / 'update').read_text()}{description} [{vendor}]\n")
    answers, folder = alpine.case / "answers", os.path.relpath(tmp_path, GOLDEN)
    answers.write_text(f"0 {folder}/policy apk policy\n0 {folder}/indexes apk --indexes\n{answers.read_text()}")
    rows = read(alpine.patch(["dash"], "apk", "--dry-run", "--inventory=none").stdout).installed.rows
    assert {f"curl 8.8.0-r0 x86_64 - - - {vendor}", "libssl3 3.3.1-r0 - - - - Alpine"} < set(rows)
