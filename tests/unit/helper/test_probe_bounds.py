"""No probe carries content to a server, whatever the policy."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.protocol.probe import Probe
from tests.unit.helper.test_authorizer import APPLY, make, refused


@pytest.mark.parametrize(
    "probe",
    [
        Probe(kind="http", url="gopher://127.0.0.1:6379/_PING"),
        Probe(kind="http", url="file://localhost/etc/hostname"),
        Probe(kind="http", url="//localhost/"),
        Probe(kind="http", url="http://[::1"),
        Probe(kind="unit", unit="a\0b"),
        Probe(kind="tcp", port=-1),
        Probe(kind="tcp", port=65536),
        Probe(kind="load", timeout_seconds=-5),
        Probe(kind="load", timeout_seconds=601),
    ],
)
def test_a_probe_out_of_bounds_is_refused(tmp_path: Path, probe: Probe) -> None:
    outcome, reason = refused(make(tmp_path), replace(APPLY, plan=Plan(probes=[probe])))
    assert outcome == "refused"
    assert reason.startswith("A probe")


def test_the_probes_that_a_control_plane_accepts_are_made(tmp_path: Path) -> None:
    probes = [
        Probe(kind="http", url="HTTPS://localhost:8443/health?full=1", timeout_seconds=600),
        Probe(kind="http", port=8080, path="/ready"),
        Probe(kind="tcp", host="db", port=65535),
        Probe(kind="unit", unit="postgresql@15-main.service"),
        Probe(kind="services"),
    ]
    assert make(tmp_path).authorize(replace(APPLY, plan=Plan(probes=probes))).plan.probes == probes
