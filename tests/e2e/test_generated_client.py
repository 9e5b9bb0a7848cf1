"""A client that openapi-python-client generates from ``/openapi.json``, against a real agent and container."""

import importlib
import inspect
import io
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests import lxc
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.storage import Storage
from tests.e2e.site import Site
from tests.integration.control.conftest import sign_in
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
GENERATOR = ROOT / ".cache/generator/bin/openapi-python-client"
PACKAGE = "generated_client"


@dataclass(frozen=True)
class Generated:
    """The generated package, what the generator has printed, and a client that is signed in as admin."""

    folder: Path
    printed: str
    #: The operations of the document by their IDs.
    operations: dict[str, dict[str, Any]]
    models: ModuleType
    client: Any

    def endpoint(self, operation_id: str) -> ModuleType:
        (file,) = self.folder.glob(f"api/*/{operation_id}.py")
        return importlib.import_module(f"{PACKAGE}.api.{file.parent.name}.{operation_id}")

    def call(self, operation_id: str, *path: str, **arguments: Any) -> Any:
        answer = self.endpoint(operation_id).sync_detailed(*path, client=self.client, **arguments)
        assert answer.status_code < 300, answer.content
        return answer.parsed


def generate(document: Path, folder: Path) -> str:
    """Install the locked generator if necessary, run it, and return its output."""
    subprocess.run([ROOT / "run", "environment", "generator"], check=True)
    config = folder.with_name("config.yml")
    config.write_text("post_hooks: []\n")  # they only format the code
    argv = [GENERATOR, "generate", "--path", document, "--meta", "none", "--config", config, "--output-path", folder]
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """One node with a real container, of which the agent can take snapshots."""
    if missing := lxc.missing():
        pytest.skip(" ".join(missing))
    with Lab(LabPlan(nodes=1, guests=2, real=1), tmp_path_factory.mktemp("lab"), refusal_delay=0, pace=0.02) as made:
        made.access.grants.append(Grant("/", "nanny@pve", "PVEVMAdmin"))
        (vmid,) = made.real_vmids()
        made.cluster.storages["fast"] = Storage("fast", "btrfs", "/srv/fast")
        made.cluster.update(vmid, rootfs=f"fast:{vmid}/vm-{vmid}-disk-0.raw,size=4G")
        yield made


@pytest.fixture(scope="module")
def generated(site: Site, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Generated]:
    home = tmp_path_factory.mktemp("generated")
    document = site.operator.get("/openapi.json", timeout=TIME_LIMIT).raise_for_status()
    (home / "openapi.json").write_bytes(document.content)
    printed = generate(home / "openapi.json", home / PACKAGE)
    operations = {
        operation["operationId"]: operation | {"method": method}
        for methods in document.json()["paths"].values()
        for method, operation in methods.items()
    }
    with sign_in(site.server, "admin") as admin:
        token = admin.headers["authorization"].removeprefix("Bearer ")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(home)
        models = importlib.import_module(f"{PACKAGE}.models")
        with sys.modules[PACKAGE].AuthenticatedClient(site.server.url, token, timeout=TIME_LIMIT) as client:
            yield Generated(home / PACKAGE, printed, operations, models, client)


def test_no_operation_loses_an_answer(generated: Generated) -> None:
    assert "Unable to" not in generated.printed
    # It cannot send text/markdown, and sends that route's file as bytes.
    assert re.findall(r"WARNING parsing (\w+ \S+)", generated.printed) == ["POST /api/corpus/{corpus_id}/documents"]
    for name, operation in generated.operations.items():
        source = inspect.getsource(generated.endpoint(name))
        assert [status for status in operation["responses"] if f"status_code == {status}" not in source] == [], name


def test_a_careful_schedule_is_added_and_run_and_its_result_is_read(generated: Generated, site: Site) -> None:
    until(lambda: site.post.vmid in {host["vmid"] for host in site.rows("/api/hosts")}, "the inventory")
    add_schedule(generated, site)
    run_schedule(generated, site)
    read_every_list(generated)


def add_schedule(generated: Generated, site: Site) -> None:
    """It gets the same terms as a request that has only these fields."""
    models, select = generated.models, {"vmids": [site.post.vmid]}
    given = {"name": "generated", "time": "sun 02:00", "careful": True, "recheck_minutes": 0}
    expected = site.operator.post("/api/schedules?dry=true", json=given | {"select": select}).raise_for_status().json()
    policy = models.PatchTermsInput(mode=models.PatchTermsInputMode.APPLY)
    body = models.ScheduleDefinition(**given, select=models.SelectInput(**select), policy=policy)
    generated.call("create_schedule", body=body)
    (schedule,) = generated.call("list_schedules").items
    assert schedule.policy.protect == "prefer-snapshot"
    for name in ("policy", "reboot", "rings", "versions", "after_failure"):
        assert schedule.to_dict()[name] == expected[name]


def run_schedule(generated: Generated, site: Site) -> None:
    key = generated.call("run_schedule", "generated", body=generated.models.ScheduleRunRequest()).last_run.rollout_id
    until(lambda: generated.call("get_rollout", key).state in {"completed", "halted"}, "the run's end", log=site.logs)
    (target,) = generated.call("list_rollout_targets", key).items
    assert target.state == "succeeded", target.reason
    patch = generated.call("get_patch", target.orders["patch"])
    assert patch.outcome == "ok"
    assert patch.package_list
    assert patch.report.protection.kind == "snapshot", patch.report.protection.why_not
    assert generated.call("get_schedule", "generated").last_run.result == "ok"


def read_every_list(generated: Generated) -> None:
    """The generated code raises an error for an answer that lacks a required field or has an undeclared choice."""
    read = []
    for name, operation in generated.operations.items():
        needs_more = any(parameter["required"] for parameter in operation.get("parameters", ()))
        is_stream = "text/event-stream" in operation["responses"].get("200", {}).get("content", {})
        if operation["method"] == "get" and not needs_more and not is_stream:
            answer = generated.endpoint(name).sync_detailed(client=generated.client)
            assert answer.parsed is not None, (name, answer.status_code)
            if answer.status_code == 200:
                read.append(name)
    assert {"list_patches", "list_rollouts", "list_agents", "get_overview"} <= set(read)


def test_a_file_is_sent_as_bytes(generated: Generated, site: Site) -> None:
    corpus = site.operator.post("/api/corpus", json={"name": "notes"}).raise_for_status().json()
    file = sys.modules[f"{PACKAGE}.types"].File(io.BytesIO(b"# Rack\n\nThe rack is in the cellar.\n"))
    assert generated.call("add_document", corpus["id"], body=file).title == "Rack"
