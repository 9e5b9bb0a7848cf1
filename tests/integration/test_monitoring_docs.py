"""The configuration in the docs, run by Prometheus, Alertmanager and curl against a self-made certificate."""

import json
import re
import shutil
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.integration.control.conftest import enrol_by, make_server, sign_in
from tests.integration.control.guide import CLUSTER, LXC
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(
    not (shutil.which("prometheus") and shutil.which("prometheus-alertmanager")),
    reason="the packages prometheus and prometheus-alertmanager are missing",
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Stands for /etc: it has the certificate, and the copies and tokens that the docs ask for."""
    return tmp_path_factory.mktemp("etc")


@pytest.fixture(scope="module")
def plane(folder: Path) -> Iterator[httpx.Client]:
    """An admin's client of a control plane that speaks only TLS, and has the container 100."""
    server, tls = make_server(folder / "data"), folder / "tls"
    make = ["certificate", "make", "--name", "127.0.0.1", "--directory", tls, "--group", folder.group()]
    subprocess.run([Path(sys.executable).with_name("nanny-ops"), *make], check=True, timeout=TIME_LIMIT)
    server.start()
    try:
        with sign_in(server, "admin") as admin:
            agent = enrol_by(server, admin, "pve1", platform="debian", platform_family="debian")
            with agent.client:
                cluster = {**CLUSTER, "cluster_name": "labcluster"}
                agent.client.post("/api/proxmox/cluster", json=cluster).raise_for_status()
                agent.client.post("/api/proxmox/lxc", json={**LXC, "vmid": 100}).raise_for_status()
            for program, scope in (("prometheus", "read"), ("alertmanager", "patch")):
                token = admin.post("/api/tokens", json={"name": program, "scopes": [scope]}).json()["token"]
                (folder / program).mkdir()
                (folder / program / "nanny-token").write_text(token + "\n")
                shutil.copy(tls / "ca.pem", folder / program / "nanny-ca.pem")
        server.stop()
        server.env |= {"NANNY_TLS_CERT": str(tls / "cert.pem"), "NANNY_TLS_KEY": str(tls / "key.pem")}
        server.authorities = ssl.create_default_context(cafile=tls / "ca.pem")
        server.start()
        with httpx.Client(base_url=server.url, headers=admin.headers, verify=server.authorities, timeout=60) as client:
            yield client
    finally:
        server.stop()


def documented(section: str, folder: Path, plane: httpx.Client) -> str:
    """Return the YAML of a section of the reference, with this test's address and folder."""
    text = (ROOT / "docs/reference/monitoring.md").read_text().partition(f"## {section}\n")[2].partition("\n## ")[0]
    (block,) = re.findall(r"```yaml\n(.*?)```", text, re.DOTALL)
    return block.replace("ops.example.com:8443", plane.base_url.netloc.decode()).replace("/etc/", f"{folder}/")


def is_ready(client: httpx.Client) -> bool:
    try:
        return client.get("/-/ready").is_success
    except httpx.TransportError:
        return False


@contextmanager
def running(program: str, configuration: Path, *options: str) -> Iterator[httpx.Client]:
    address = f"127.0.0.1:{free_port()}"
    argv = [program, f"--config.file={configuration}", f"--web.listen-address={address}", *options]
    with subprocess.Popen(argv) as process, httpx.Client(base_url=f"http://{address}", timeout=60) as client:
        try:
            until(lambda: process.poll() is not None or is_ready(client))
            assert process.poll() is None, "it has refused the configuration"
            yield client
        finally:
            process.kill()


@pytest.mark.parametrize(("section", "jobs"), [("Nodes, guests and updates", 2), ("Schedules and rollouts", 1)])
def test_prometheus_scrapes_each_job_over_tls(section: str, jobs: int, folder: Path, plane: httpx.Client) -> None:
    file = folder / "prometheus" / f"{jobs}.yml"
    shutil.copy(ROOT / "packaging/monitoring/alerts.yml", file.parent)
    # The first scrape comes at a random time within the interval, which also limits its duration.
    often = re.sub(r" *scrape_interval: .*\n", "", documented(section, folder, plane))
    file.write_text(f"global: {{scrape_interval: 3s}}\n{often}")

    def scraped() -> list[dict[str, Any]]:
        targets = prometheus.get("/api/v1/targets").json()["data"]["activeTargets"]
        has_answer = (item["health"] != "unknown" and "deadline" not in item["lastError"] for item in targets)
        return targets if all(has_answer) else []

    with running("prometheus", file, f"--storage.tsdb.path={folder / str(jobs)}") as prometheus:
        found = [(item["scrapeUrl"].partition(":")[0], item["health"], item["lastError"]) for item in until(scraped)]
    assert found == [("https", "up", "")] * jobs


def test_curl_lists_the_pending_updates(folder: Path, plane: httpx.Client) -> None:
    (function,) = re.findall(r"(?ms)^api\(\) \{.*?^\}", (ROOT / "docs/automation.md").read_text())
    line = f"{function}\napi upkeep"
    settings = {
        "NANNY_URL": str(plane.base_url),
        "NANNY_TOKEN": (folder / "prometheus/nanny-token").read_text().strip(),
        "NANNY_CA_FILE": str(folder / "tls/ca.pem"),
    }
    printed = subprocess.check_output(["sh", "-c", line], env=settings, timeout=TIME_LIMIT)
    assert "pve1" in [row["name"] for row in json.loads(printed)["items"]]


def test_an_alert_of_alertmanager_starts_an_investigation(folder: Path, plane: httpx.Client) -> None:
    file = folder / "alertmanager" / "alertmanager.yml"
    file.write_text(
        f"route: {{receiver: nanny-ops, group_wait: 0s}}\n{documented('Investigate an alert', folder, plane)}"
    )
    labels = {"alertname": "StorageFull", "id": "storage/pve1/local", "instance": "exporter:9221"}
    alone = ("--cluster.listen-address=", f"--storage.path={folder / 'alerts'}")
    with running("prometheus-alertmanager", file, *alone) as alertmanager:
        alertmanager.post("/api/v2/alerts", json=[{"labels": labels}]).raise_for_status()
        (started,) = until(lambda: plane.get("/api/orders", params={"kind": "investigation"}).json()["items"])
    assert started["target"] == "host"
