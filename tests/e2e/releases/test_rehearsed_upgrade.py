"""The upgrade of a real site is tried on a clone first; the job runs in this process."""

import hashlib
import os
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, ScriptJob
from nanny_ops.machine.procedure import access
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from tests.fakes.quick_pace import quick_pace
from tests.integration.test_procedure import go
from tests.support.rehearsal_lab import allow_clones, leftovers
from tests.support.release_lab import ANY_PHP, DATA, OLD_PHP, ReleaseGuest, release_lab

#: Seconds for an upgrade; it takes a tenth of that on an idle machine.
UPGRADE = 2400
pytestmark = [pytest.mark.lxc, pytest.mark.timeout(UPGRADE + 600)]
STATE = (
    "dpkg-query -W; cat /etc/apt/sources.list /etc/apt/sources.list.d/*; ls /var/cache; cut -d ' ' -f 22 /proc/1/stat"
)
VERSIONS = "dpkg-query -W -f '${db:Status-Status} ${Package}=${Version}\\n' | sed -n 's/^installed //p'"


def rehearse(guest: ReleaseGuest, jobs: Path, monkeypatch: pytest.MonkeyPatch, *overrides: str) -> JobResult:
    lab, script = guest.lab, release_script()
    allow_clones(lab)
    monkeypatch.setenv("PATH", f"{lab.nodes[0].bin_dir}:{os.environ['PATH']}")
    api = ProxmoxAccess(url=lab.nodes[0].url, token=f"{lab.token_id}={lab.token_secret}", ca_file=str(lab.ca_file))
    access.write(jobs, access.JobAccess(access=api, node=lab.nodes[0].name))
    upgrade = ReleaseUpgrade(to="13", overrides=list(overrides))
    job = ScriptJob(
        job_id="op-1",
        vmid=guest.vmid,
        script=script,
        sha256=hashlib.sha256(script).hexdigest(),
        argv=["--release=13"],
        timeout_seconds=UPGRADE,
        dry_run=False,
        output_cap=1 << 24,
        plan=Plan(protect="require-snapshot", probes=[Probe(kind="services")], release_upgrade=upgrade, rehearse=True),
    )
    return go(jobs, job, quick_pace(3))


def test_a_site_that_debian_13_breaks_is_caught_on_the_clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with release_lab(tmp_path, OLD_PHP) as (guest,):
        before = guest.sh(STATE)
        result = rehearse(guest, tmp_path / "jobs", monkeypatch, "php-socket")
        assert result.outcome == "rehearsal_failed", result.reason
        assert "now gives status 502" in result.reason, result.reason
        assert result.report is not None
        assert result.report.rehearsal is not None
        assert any(OLD_PHP in evidence.line for evidence in result.report.evidence), result.report.evidence
        assert any(version.startswith("php8.4-fpm=") for version in result.report.rehearsal.versions)
        assert (guest.release(), guest.page(), guest.sh(STATE)) == ("12", f"8.2: {DATA}", before)
        assert leftovers(guest.lab) == []


def test_a_site_that_survives_on_the_clone_gets_the_same_versions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with release_lab(tmp_path, ANY_PHP) as (guest,):
        before = set(guest.sh(VERSIONS).split())
        result = rehearse(guest, tmp_path / "jobs", monkeypatch)
        assert result.report is not None
        assert result.report.rehearsal is not None
        assert (result.outcome, result.report.rehearsal.result) == ("ok", "passed"), result.reason
        assert set(guest.sh(VERSIONS).split()) - before == set(result.report.rehearsal.versions)
        assert (guest.release(), guest.page()) == ("13", f"8.4: {DATA}")
        assert leftovers(guest.lab) == []
