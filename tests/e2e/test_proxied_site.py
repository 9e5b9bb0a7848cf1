"""nginx in one real container, whose backend is in a container of another node, with another agent."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.guests import demo_guest
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.operation import ENDED
from tests.e2e.site import Site
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
WEB, BACKEND = "198.51.100.11", "198.51.100.12"
SHOP = """import http.server, sys
try:
    open("/etc/shop.conf").close()
except OSError:
    sys.exit("No such file: /etc/shop.conf")
http.server.HTTPServer(("", 8080), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
NGINX = f"""error_log /var/log/nginx/error.log;
events {{}}
http {{
    access_log /var/log/nginx/access.log;
    server {{
        listen 80;
        location / {{ proxy_pass http://{BACKEND}:8080; }}
        location /wiki/ {{ if (-f /etc/wiki-is-broken) {{ return 500; }} return 200 wiki; }}
    }}
}}
"""
STATUS = """import http.client, sys
connection = http.client.HTTPConnection("127.0.0.1")
connection.request("GET", sys.argv[1])
print(connection.getresponse().status)
"""


def unit(command: str) -> str:
    return f"[Service]\nExecStart={command}\n[Install]\nWantedBy=multi-user.target\n"


def boot(site: Site, vmid: int, address: str, files: dict[str, str]) -> None:
    """Replace a container by one with systemd and these files."""
    container, cache = site.container(vmid), site.lab.cache
    container.destroy()
    image = demo_guest.prepared_image(cache, base=machine_image(cache, "bookworm"))
    container.create(image, site.lab.cluster.guests[vmid].name, systemd=True)
    for name, text in files.items():
        (container.rootfs / name).parent.mkdir(parents=True, exist_ok=True)
        (container.rootfs / name).write_text(text)
    container.start()
    site.lab.cluster.update(vmid, net0=f"name=eth0,bridge=vmbr0,ip={address}/24,type=veth")
    state = ("systemctl", "is-system-running")
    until(lambda: site.inside(vmid, *state, check=False).stdout.strip() in {b"running", b"degraded"}, "the boot")


@pytest.fixture
def site(lab: Lab, tmp_path: Path) -> Iterator[Site]:
    """nginx and the application behind it; the only network is a cable between their containers."""
    nginx = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    if nginx is None:
        pytest.skip("nginx is not installed")
    site = Site(lab, tmp_path / "site", lab.nodes[:2])
    real = {lab.cluster.guests[vmid].node: vmid for vmid in lab.real_vmids()}
    web, backend = (real[node.name] for node in site.nodes)
    with contextlib.ExitStack() as stack:
        for vmid in (web, backend):
            stack.callback(site.renew, vmid)
            stack.callback(site.lab.cluster.update, vmid, net0=site.lab.cluster.guests[vmid].conf["net0"])
        files = {"etc/nginx/nginx.conf": NGINX, "var/log/nginx/error.log": "", "var/lib/nginx/.keep": ""}
        files["etc/systemd/system/nginx.service"] = unit("/usr/sbin/nginx -g 'daemon off;'")
        boot(site, web, WEB, files)
        shutil.copy(nginx, site.container(web).rootfs / "usr/sbin/nginx")
        files = {
            "srv/shop.py": SHOP,
            "etc/shop.conf": "",
            "etc/systemd/system/shop.service": unit("python3 /srv/shop.py"),
        }
        boot(site, backend, BACKEND, files)
        here, there = (str(site.container(vmid).pid()) for vmid in (web, backend))
        cable = ["ip", "link", "add", "eth0", "netns", here, "type", "veth", "peer", "name", "eth0", "netns", there]
        subprocess.run(cable, check=True, timeout=TIME_LIMIT)
        for vmid, address, name in ((web, WEB, "nginx"), (backend, BACKEND, "shop")):
            site.inside(vmid, "sh", "-ec", f"ip address add {address}/24 dev eth0; ip link set eth0 up")
            site.inside(vmid, "systemctl", "enable", "--now", name)
        stack.callback(site.close)
        site.open()
        site.await_reports()
        yield site


def status(site: Site, path: str = "/") -> bytes:
    return site.inside(site.post.vmid, "python3", "-c", STATUS, path, check=False).stdout.strip()


def test_a_502_is_traced_to_the_failed_service_in_the_other_guest(site: Site) -> None:
    web, backend = (post.vmid for post in site.posts)

    until(lambda: status(site) == b"200", "the shop")
    site.inside(backend, "sh", "-c", "rm /etc/shop.conf; systemctl restart shop")
    until(lambda: site.inside(backend, "systemctl", "is-failed", "shop", check=False).exit_code == 0, "the failure")
    assert [status(site), status(site)] == [b"502", b"502"]

    body = {"agent_id": site.post.agent.id, "vmid": web, "issue": "Why does the shop return 502?"}
    answer = site.operator.post("/api/investigations", json=body)
    assert answer.status_code == 201, answer.text

    def read(key: str = answer.json()["id"]) -> Any:
        return site.operator.get(f"/api/investigations/{key}").json()

    until(lambda: read()["status"] in ENDED, "the diagnosis", seconds=400, log=site.logs)
    found, name = read(), f"guest {site.lab.cluster.guests[backend].name} ({backend})"
    first, (peer,) = found["diagnosis"]["causes"][0], found["diagnosis"]["peers"]
    assert (first["machine"], first["rule"]) == (name, "service-failed"), found["diagnosis"]
    assert "No such file: /etc/shop.conf" in first["title"]
    assert (peer["name"], peer["endpoint"]) == (name, {"host": BACKEND, "port": 8080})
    assert read(peer["investigation_id"])["agent_id"] == site.posts[1].agent.id
    assert found["actions"] == []


def test_a_patch_that_breaks_a_frequent_path_leaves_the_guest_degraded(site: Site) -> None:
    until(lambda: status(site) == b"200", "the shop")
    assert [status(site, "/wiki/") for _ in range(3)] == [b"200"] * 3
    script = site.upload("#!/bin/sh\ntouch /etc/wiki-is-broken\n")
    order = site.order(script_id=script, probes=[{"kind": "services"}], undo_losses=True)
    watch = site.wait_for(order, deadline=400)["report"]["watch"]
    assert watch["result"] == "degraded", watch
    assert "/wiki/ gave status 200 and now gives status 500" in watch["reason"]
