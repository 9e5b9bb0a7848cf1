"""The health check reads the requests of containers, and restarts them, with the real engine."""

import pytest

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.remedy import restart
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.target_query import run_queries
from tests.integration.applications.patching import REGISTRY, STAYS
from tests.support.docker_lab import DockerGuest

pytestmark = pytest.mark.lxc
REQUEST = "192.0.2.7 PUT /photo HTTP/1.1 201"


def test_uploads_are_seen_and_a_container_that_shares_its_network_keeps_running(guest: DockerGuest) -> None:
    guest.registry.push("app:latest", f"echo {REQUEST} >&2; {STAYS}")
    for name, network in (("vpn", "none"), ("photos", "container:vpn")):
        guest.sh(f"docker run -d --restart always --stop-timeout 0 --name {name} --network {network} {REGISTRY}/app")
    queries = [
        restart.query(["container:vpn", "container:photos"], []),
        shell.query("signs", seconds=100, max_output=36_000),
    ]
    restarted, signs = run_queries(guest.target, queries)
    assert restarted.output.split() == ["container:photos"]
    assert [guest.sh(f"docker logs {name} 2>&1").count(REQUEST) for name in ("vpn", "photos")] == [1, 2]
    assert Sample(profile_rows=[], rows=signs.output.splitlines()).has("intake", "container:photos", "web")
