"""The yum script on words of yum 3 in their public form: no Debian suite has the program."""

import json
from pathlib import Path

import pytest

from tests.integration.patch_scripts.replay import System, compare, told
from tests.support.shells import SHELLS

GOLDEN = Path(__file__).parents[2] / "golden/packages/yum-3.4"


@pytest.fixture
def centos(tmp_path):
    system = System(tmp_path, GOLDEN, ("yum", "rpm", "needs-restarting", "uname"))
    (system.bin / "uname").write_text('#!/bin/sh\n[ "$1" = -r ] && echo 3.10.0-1160.el7.x86_64 || echo x86_64\n')
    (system.root / "etc/yum/pluginconf.d").mkdir(parents=True)
    (system.root / "etc/yum/pluginconf.d/versionlock.list").write_text("0:systemd-219-78.el7.*\n")
    return system


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_dry_run_matches_the_golden_output_under_each_shell(centos, shell):
    done = centos.patch(shell, "yum", "--dry-run")
    compare(GOLDEN / "dry-run.json", done)
    assert all("--setopt=cachedir=" in call for call in centos.calls if "exit_on_lock" in call)


@pytest.mark.rows("C1")
def test_yum_dry_run_with_only_lists_the_package_and_its_dependent(centos):
    done = centos.patch(["dash"], "yum", "--dry-run", "--only=bind-license")
    assert {one["name"] for one in told(done)["packages"]} == {"bind-license", "bind-libs-lite"}


def test_yum_reports_an_updated_systemd_as_a_reboot_reason(centos):
    done = centos.patch(["dash"], "yum", "--dry-run")
    lines = [line for line in done.stdout.decode().splitlines() if '"kind":"reboot"' in line]
    told_of = json.loads(lines[0].removeprefix("nanny-note "))
    assert told_of["required"] is True
    assert "systemd" in told_of["why"]


@pytest.mark.rows("F17")
def test_security_only_exits_2_without_advisories(centos):
    done = centos.patch(["dash"], "yum", "--dry-run", "--security-only")
    assert (done.exit_code, done.stdout.splitlines()[-1]) == (2, b"[]")
    assert b"marks security updates" in done.stderr


@pytest.mark.rows("F4")
def test_a_transaction_that_yum_did_not_finish_is_found(centos):
    (centos.root / "var/lib/yum").mkdir(parents=True)
    (centos.root / "var/lib/yum/transaction-all.2026-01-02.03:04.05").touch()
    assert told(centos.patch(["dash"], "yum", "--dry-run"))["code"] == 6


def test_yum_retries_without_a_package_that_failed_to_download(centos):
    answers = (centos.case / "answers").read_text()
    first = "0 - yum --exclude=bind-license update\n1 ../causes/yum-3.4/package-404 yum -y --skip-broken update\n"
    plans = "".join(line + "\n" for line in answers.splitlines() if "--assumeno" in line)
    (centos.case / "answers").write_text(plans + first + answers)
    done = centos.patch(["dash"], "yum")
    assert [call for call in centos.calls if call.endswith(" --exclude=bind-license update")]
    left = {one["name"]: one["why"] for one in told(done)["notes"] if one["kind"] == "left"}
    assert left["bind-license"] == "not_fetched"
    assert b"bind-license (http://mirror.example.com/" in done.stderr
    assert b"HTTP Error 404 - Not Found)" in done.stderr


def test_each_failed_repository_is_reported_with_its_own_reason(centos):
    answers = (centos.case / "answers").read_text().replace("0 updates yum", "0 updates-missed yum")
    (centos.case / "answers").write_text(answers)
    said = centos.patch(["dash"], "yum", "--dry-run").stderr.decode().splitlines()[-1]
    other, _, shop = said.partition("other (")[2].partition("shop (")
    assert "Could not resolve host: other.example.com" in other
    assert "401" not in other
    assert "HTTPS Error 401 - Unauthorized" in shop
