"""Real containers: a later ring gets the canary's versions."""

import pytest

from nanny_ops.lab.images.deb import Deb
from tests.e2e.site import Site
from tests.support.bare import bare
from tests.support.waiting import until

pytestmark = pytest.mark.lxc


def versions(site: Site, name: str) -> dict[int, str]:
    return {row["vmid"]: row["version"] for row in site.rows("/api/packages/installed", name=name)}


def test_later_ring_installs_the_versions_that_the_canary_tested(site: Site) -> None:
    canary, later = (post.vmid for post in site.posts)
    for vmid in (canary, later):
        site.renew(vmid)
    repository = site.lab.repository(later)  # as it is by the time of the later ring
    repository.add(Deb("nanny-demo-web", "1.2-1"), Deb("nanny-demo-conf", "1.2-1"))
    repository.remove("nanny-demo-conf", "1.1-1")
    rings = [{"names": [site.lab.cluster.guests[canary].name]}]
    body = {"policy": {"mode": "apply"}, "select": {"vmids": [canary, later]}, "rings": rings, "versions": "tested"}
    site.await_reports()
    address = f"/api/rollouts/{site.operator.post('/api/rollouts', json=bare(body)).json()['id']}"
    until(lambda: site.operator.get(address).json()["state"] in ("completed", "halted"), "the rollout ends")

    assert site.operator.get(address).json()["outcome"] == "ok"
    assert versions(site, "nanny-demo-web") == {canary: "1.1-1", later: "1.1-1"}
    assert versions(site, "nanny-demo-conf") == {canary: "1.1-1", later: "1.0-1"}
    assert site.rows(f"{address}/targets")[1]["reason"] == (
        "3 packages. Left (the tested version is no longer available): nanny-demo-conf. "
        "Left (newer than the tested version): nanny-demo-web."
    )
