"""How the module that changes access on a cluster knows that it speaks with that cluster."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.nanny.ops.plugins.module_utils import pve_api
from ansible_collections.nanny.ops.plugins.module_utils.pve_api import Pve, PveError

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.certificate import Authority
from tests.fakes.strict_python import be_strict
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT

ROLES = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles"
PASSWORD = "correct horse"


@pytest.fixture(autouse=True)
def _as_on_python_3_13(monkeypatch: pytest.MonkeyPatch) -> None:
    be_strict(monkeypatch, pve_api, "create_urllib3_context")


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    plan = LabPlan(nodes=1, guests=1, real=0)
    with Lab(plan, tmp_path / "lab", cache=tmp_path / "cache", refusal_delay=0.05) as made:
        made.access.users["root@pam"].password = PASSWORD
        yield made


def by_token(lab: Lab, file: Path) -> Pve:
    secret = lab.tokens[ADMIN_TOKEN].secret
    return Pve(lab.nodes[0].url, "root@pam", token_id="lab", token_secret=secret, verify=str(file))


def by_password(lab: Lab, file: Path) -> Pve:
    return Pve(lab.nodes[0].url, "root@pam", password=PASSWORD, verify=str(file))


@pytest.mark.parametrize("enter", [by_token, by_password])
def test_a_ca_without_key_usage_is_good_where_python_is_strict(lab: Lab, enter: Any) -> None:
    api = enter(lab, lab.ca_file)
    assert api.release() == lab.plan.version
    api.ask("post", "access/roles", roleid="Mine", privs="VM.Audit")
    assert "Mine" in lab.access.custom


@pytest.mark.parametrize("enter", [by_token, by_password])
def test_a_nodes_own_certificate_is_good_for_any_name(lab: Lab, enter: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    # The environment is what is under test here, too.
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(lab.ca_file))
    lab.upload_certificate("pve1", "pve1.example.org")
    assert enter(lab, lab.home / "nodes/pve1/pveproxy-ssl.pem").release() == lab.plan.version
    with pytest.raises(PveError, match="supply it, or the cluster's CA"):
        enter(lab, lab.ca_file).release()


@pytest.mark.parametrize("enter", [by_token, by_password])
def test_untrusted_certificate_is_rejected_at_login(lab: Lab, enter: Any, tmp_path: Path) -> None:
    other = Authority(tmp_path / "other")
    other.write()
    other.issue("pve1")
    for file in (other.file, tmp_path / "other/nodes/pve1/pve-ssl.pem"):
        with pytest.raises(PveError, match="is not trusted"):
            enter(lab, file).release()


def test_role_reads_certificates_that_verify_every_node(lab: Lab, tmp_path: Path) -> None:
    lab.upload_certificate("pve1", "pve1.example.org")
    tasks = yaml.safe_load((ROLES / "proxmox_access/tasks/main.yml").read_text())[0]["block"]
    argv = [word.replace("/etc/pve", str(lab.home)) for word in tasks[0]["ansible.builtin.command"]["argv"]]
    read = subprocess.run(argv, capture_output=True, check=True, timeout=TIME_LIMIT).stdout
    assert read.count(b"BEGIN CERTIFICATE") == 3  # the cluster's CA and two of the node, without the public CA
    (tmp_path / "read").write_bytes(read)
    assert by_token(lab, tmp_path / "read").release() == lab.plan.version


def test_empty_or_missing_ca_file_raises(lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "empty").touch()
    for name, said in (("empty", "no PEM certificate"), ("missing", "cannot be read")):
        with pytest.raises(PveError, match=said):
            by_token(lab, tmp_path / name)
