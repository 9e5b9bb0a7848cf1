"""Real containers: a later ring gets the canary's versions, and a service that fails after its restart rolls back."""

import pytest

from nanny_ops.lab.deb import Deb
from tests.e2e.site import Site, until

pytestmark = pytest.mark.lxc

#: A service whose program is replaced while it runs, and which cannot start with the new web package.
SERVICE = """cp /bin/sleep /usr/bin/picky
cat >/etc/init.d/picky <<'END'
#!/bin/sh
[ "$1" = restart ] || { kill -0 "$(cat /run/picky.pid)"; exit; }
kill "$(cat /run/picky.pid)"
grep -q one /usr/share/nanny-demo-web/index.html || exit 1
setsid picky 999 </dev/null >/dev/null 2>&1 &
echo $! >/run/picky.pid
END
chmod +x /etc/init.d/picky; /etc/init.d/picky restart
until grep -q picky "/proc/$(cat /run/picky.pid)/maps"; do sleep 0.1; done
cp /bin/sleep /usr/bin/picky.new; mv /usr/bin/picky.new /usr/bin/picky
"""


def versions(site: Site, name: str) -> dict[int, str]:
    return {row["vmid"]: row["version"] for row in site.rows("/api/packages/installed", name=name)}


def test_a_later_ring_gets_what_the_canary_got(site: Site) -> None:
    canary, later = (post.vmid for post in site.posts)
    for vmid in (canary, later):
        site.renew(vmid)
    repository = site.lab.repository(later)  # as it is by the time of the later ring
    repository.add(Deb("nanny-demo-web", "1.2-1"), Deb("nanny-demo-conf", "1.2-1"))
    repository.remove("nanny-demo-conf", "1.1-1")
    rings = [{"names": [site.lab.cluster.guests[canary].name]}]
    body = {"policy": {"mode": "apply"}, "select": {"vmids": [canary, later]}, "rings": rings, "versions": "tested"}
    until(lambda: site.operator.post("/api/rollouts/plan", json=body).is_success, "the guests are reported")
    address = f"/api/rollouts/{site.operator.post('/api/rollouts', json=body).json()['id']}"
    until(lambda: site.operator.get(address).json()["state"] in ("completed", "halted"), "the rollout ends", pause=0.5)

    assert site.operator.get(address).json()["outcome"] == "ok"
    assert versions(site, "nanny-demo-web") == {canary: "1.1-1", later: "1.1-1"}
    assert versions(site, "nanny-demo-conf") == {canary: "1.1-1", later: "1.0-1"}
    assert site.rows(f"{address}/targets")[1]["reason"] == (
        "3 packages. Left (the tested version has gone): nanny-demo-conf. "
        "Left (newer than the canary's version): nanny-demo-web."
    )


def test_a_service_that_does_not_survive_its_restart_rolls_the_guest_back(site: Site) -> None:
    vmid = site.post.vmid
    site.renew(vmid)
    site.inside(vmid, "sh", "-c", SERVICE)
    site.execute(mode="dry-run")
    assert [row["services"] for row in site.rows("/api/upkeep", restart=True)] == [["picky"]]
    order = site.execute(restart_services=True, protect="require-snapshot")
    assert order["outcome"] == "rolled_back", order
    assert "Not running after the restart: picky." in order["reason"]
    assert versions(site, "nanny-demo-web")[vmid] == "1.0-1"
    assert site.rows("/api/upkeep", restart=True) == []
