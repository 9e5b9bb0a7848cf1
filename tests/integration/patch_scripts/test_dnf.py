"""The dnf script on output of dnf5, which no stable Debian has; dnf 4 is driven for real elsewhere."""

import os
from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from tests.integration.patch_scripts.replay import System, compare, told
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS

GOLDEN = Path(__file__).parents[2] / "golden/packages/dnf5-5.2"


@pytest.fixture
def fedora(tmp_path):
    system = System(tmp_path, GOLDEN, ("dnf5", "rpm", "uname"))
    (system.bin / "dnf").symlink_to("dnf5")
    (system.bin / "uname").write_text('#!/bin/sh\n[ "$1" = -r ] && echo 6.14.0-63.fc42.x86_64 || echo x86_64\n')
    (system.root / "etc/dnf").mkdir()
    (system.root / "etc/dnf/versionlock.toml").write_text('version = "1.0"\n[[packages]]\nname = "tmux"\n')
    return system


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_dry_run_matches_the_golden_output_under_each_shell(fedora, shell):
    done = fedora.patch(shell, "dnf", "--dry-run")
    compare(GOLDEN / "dry-run.json", done)
    calls = [call for call in fedora.calls if "--nobest" in call]
    assert calls
    assert all("--setopt=cachedir=" in call and "exit_on_lock" not in call for call in calls)


@pytest.mark.rows("C1")
def test_security_updates_are_named_with_their_versions(fedora):
    done = fedora.patch(["dash"], "dnf", "--dry-run", "--security-only")
    assert {one["name"]: one["security"] for one in told(done)["packages"]} == {"curl": True, "libcurl": True}
    words = [call for call in fedora.calls if "--assumeno upgrade" in call][-1].split()
    assert words[-2:] == ["curl-0:8.11.1-5.fc42", "libcurl-0:8.11.1-5.fc42"]


@pytest.mark.parametrize("option", ["--security-only", "--only=curl"])
def test_a_patch_fails_if_dnf_plans_none_of_the_selected_updates(fedora, option):
    answer_first(fedora, "0 - dnf --assumeno upgrade curl-0:8.11.1-5.fc42")
    done = fedora.patch(["dash"], "dnf", option)
    assert (told(done)["code"], told(done)["packages"]) == (100, [])
    assert b"selected, but left out by dnf: curl" in done.stderr


def test_the_native_architecture_is_that_of_the_base_system_and_not_the_kernels(fedora):
    (fedora.bin / "uname").write_text("#!/bin/sh\necho armv7l\n")
    (fedora.bin / "rpm").rename(fedora.bin / "recorded")
    (fedora.case / "answers").write_text((fedora.case / "answers").read_text().replace(" rpm ", " recorded "))
    (fedora.bin / "rpm").write_text(
        '#!/bin/sh\ncase $* in *"rpm filesystem") echo x86_64 ;; *) exec recorded "$@" ;; esac\n'
    )
    (fedora.bin / "rpm").chmod(0o755)
    done = fedora.patch(["dash"], "dnf", "--dry-run", "--security-only")
    assert {one["name"] for one in told(done)["packages"]} == {"curl", "libcurl"}


def test_updates_are_non_security_when_only_other_advisories_exist(fedora):
    answers = fedora.case / "answers"
    answers.write_text(answers.read_text().replace("0 advisories-security", "0 -"))
    done = fedora.patch(["dash"], "dnf", "--dry-run")
    assert {one["security"] for one in told(done)["packages"] if one["version"]} == {False}


@pytest.mark.rows("C2")
@pytest.mark.parametrize(
    "release", ["ID=centos\nVERSION_ID=7\n", "ID=rhel\nVERSION_ID=7.9\n", "ID=amzn\nVERSION_ID=2\n"]
)
def test_dnf_script_rejects_yum_era_releases(fedora, release):
    (fedora.root / "etc/os-release").write_text(release)
    done = fedora.patch(["dash"], "dnf", "--dry-run")
    assert (done.exit_code, done.stdout.splitlines()[-1]) == (3, b"[]")
    assert b"this script supports Fedora" in done.stderr


@pytest.fixture
def recorded(tmp_path):
    system = System(tmp_path, GOLDEN.with_name("dnf5-5.4"), ("dnf5", "rpm"))
    (system.bin / "dnf").symlink_to("dnf5")
    return system


def answer_first(system, *lines):
    answers = system.case / "answers"
    answers.write_text("".join(f"{line}\n" for line in lines) + answers.read_text())


def outcome(done):
    said = told(done)
    left = {one["name"]: (one["why"], one["security"]) for one in said["notes"] if one["kind"] == "left"}
    return said["code"], {one["name"]: one["security"] for one in said["packages"]}, left


def test_mock_dnf_rejects_the_options_that_dnf5_rejects(recorded):
    for words in (["--disableexcludes=all", "repoquery"], ["makecache", "--skip-unavailable"]):
        done = run([str(recorded.bin / "dnf"), *words], timeout=TIME_LIMIT)
        assert (done.exit_code, done.stderr[:16]) == (2, b"Unknown argument")


def test_security_only_reports_other_updates_as_skipped(recorded):
    others = dict.fromkeys(("nanny-lib", "nanny-stuck", "nanny-web"), ("not_security", False))
    assert outcome(recorded.patch(["dash"], "dnf", "--dry-run", "--security-only")) == (0, {"nanny-tls": True}, others)
    (query,) = [call for call in recorded.calls if "repoquery --upgrades" in call]
    assert "%{name}\t%{arch}" in query, "dnf5 leaves a backslash and a t as they are"


def test_a_security_update_of_the_kernel_is_chosen_although_it_replaces_nothing(recorded):
    (recorded.case / "kernels").write_text("nanny-tls\n")
    answer_first(recorded, f"0 {os.path.relpath(recorded.case / 'kernels', recorded.recorded)} rpm --whatprovides")
    (kernel,) = told(recorded.patch(["dash"], "dnf", "--dry-run", "--security-only"))["packages"]
    assert (kernel["name"], kernel["action"], kernel["security"]) == ("nanny-tls", "install", True)


def test_an_exclusion_does_not_stop_distro_sync(recorded):
    code, changes, left = outcome(recorded.patch(["dash"], "dnf", "--dry-run", "--dist-upgrade", "--exclude=nanny-li*"))
    assert (code, changes) == (0, {"nanny-tls": True})
    assert (left["nanny-lib"], left["nanny-web"]) == (("excluded", False), ("kept_back", False))


def test_failed_repository_is_reported_and_the_others_are_used(recorded):
    answer_first(
        recorded,
        "1 makecache-dead-alone dnf --repo=dead makecache",
        "0 makecache dnf --repo=lab makecache",
        "1 makecache-dead dnf --setopt=*.skip_if_unavailable=False makecache",
        "0 repositories-dead dnf repolist",
    )
    done = recorded.patch(["dash"], "dnf", "--dry-run")
    assert (done.exit_code, len(told(done)["packages"])) == (4, 4)
    assert b'"not_refreshed","repository":"dead"}' in done.stdout
    assert b"dead (Curl error (7): Could not connect to server" in done.stderr
    assert all("--disablerepo=dead" in call for call in recorded.calls if "--assumeno" in call)


def test_all_repositories_failing_exits_100(recorded):
    answer_first(recorded, "1 makecache-dead-alone dnf makecache")
    done = recorded.patch(["dash"], "dnf", "--dry-run")
    assert (done.exit_code, told(done)["packages"]) == (100, [])
    assert b"no repository could be refreshed: lab (Curl error (7)" in done.stderr


def test_failed_download_does_not_block_the_other_selected_packages(fedora):
    """By the source of libdnf5: a name that is excluded ends the call, unless that may be skipped."""
    said = fedora.case / "said"
    file = "curl-8.11.1-5.fc42.x86_64.rpm"
    said.write_text(
        f">>> Status code: 404 for https://a.example/{file}\nCannot download {file}: All mirrors were tried\n"
    )
    answers = fedora.case / "answers"
    answers.write_text(
        answers.read_text()
        + "0 - dnf upgrade --exclude=curl --skip-unavailable\n"
        + "1 - dnf upgrade --exclude=curl\n"
        + f"1 {os.path.relpath(said, GOLDEN)} dnf upgrade\n"
    )
    done = fedora.patch(["dash"], "dnf", "--security-only")
    assert "not fetched: curl (Status code: 404" in done.stderr.decode()
    assert b"dnf ended with exit code" not in done.stderr
    assert "--skip-unavailable" in [call for call in fedora.calls if " upgrade " in call][-1]


@pytest.mark.parametrize(("is_there", "code"), [(False, 0), (True, 100)])
def test_an_unreadable_configuration_stops_dnf_but_a_missing_one_does_not(fedora, is_there, code):
    if is_there:  # root can read a file of any mode, but nothing from the start of this one
        (fedora.root / "etc/dnf/dnf.conf").symlink_to("/proc/self/mem")
    done = fedora.patch(["dash"], "dnf", "--dry-run")
    assert (done.exit_code, b"its exclusions are unknown" in done.stderr) == (code, is_there)


def test_a_failed_verification_is_reported_and_stops_nothing(fedora):
    answer_first(fedora, "1 - rpm -V")
    done = fedora.patch(["dash"], "dnf", "--dry-run")
    assert (done.exit_code, b"unknown whether the updates overwrite" in done.stdout) == (0, True)
