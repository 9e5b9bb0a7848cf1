"""Files of the cluster file system: looked at cheaply, never mistaken for one another."""

import os
import ssl
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.lab.pve.certificate import Authority
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs, is_local
from nanny_ops.machine.readings import metrics


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "nodes/pve1/lxc").mkdir(parents=True)
    (tmp_path / "local").symlink_to("nodes/pve1")
    (tmp_path / "nodes/pve1/lxc/101.conf").write_text("cores: 2\n")
    return tmp_path


def test_the_nodes_name_comes_from_its_link(root: Path) -> None:
    assert Pmxcfs(root).node() == "pve1"
    assert Pmxcfs(root / "missing").node() == ""


def test_a_settled_file_is_the_same_until_it_changes(root: Path) -> None:
    path = root / "nodes/pve1/lxc/101.conf"
    os.utime(path, (1000, 1000))
    files = Pmxcfs(root, now=lambda: 5000.0)
    first = files.stamp("pve1", "lxc", 101)
    assert first.same(files.stamp("pve1", "lxc", 101))
    path.write_text("cores: 4\n")
    os.utime(path, (1001, 1001))
    assert not files.stamp("pve1", "lxc", 101).same(first)
    assert files.read("pve1", "lxc", 101).current == {"cores": "4"}


def test_a_file_that_may_change_within_the_same_second_is_read_again(root: Path) -> None:
    os.utime(root / "nodes/pve1/lxc/101.conf", (1000, 1000))
    files = Pmxcfs(root, now=lambda: 1001.0)
    assert not files.stamp("pve1", "lxc", 101).same(files.stamp("pve1", "lxc", 101))


def test_a_file_that_was_read_in_the_second_of_its_change_is_read_again_later(root: Path) -> None:
    os.utime(root / "nodes/pve1/lxc/101.conf", (1000, 1000))
    early = Pmxcfs(root, now=lambda: 1000.5).stamp("pve1", "lxc", 101)
    assert not Pmxcfs(root, now=lambda: 1300.0).stamp("pve1", "lxc", 101).same(early)


def test_a_guest_that_is_not_there_is_gone(root: Path) -> None:
    with pytest.raises(ProxmoxGone):
        Pmxcfs(root).stamp("pve1", "qemu", 101)
    with pytest.raises(ProxmoxGone):
        Pmxcfs(root).read("pve2", "lxc", 101)


def test_a_file_that_cannot_be_read_is_an_error(root: Path) -> None:
    (root / "nodes/pve1/lxc/102.conf").mkdir()
    with pytest.raises(ProxmoxError) as caught:
        Pmxcfs(root).read("pve1", "lxc", 102)
    assert not isinstance(caught.value, ProxmoxGone)


@pytest.mark.parametrize(
    ("url", "here"),
    [
        ("https://127.0.0.1:8006", True),
        ("https://[::1]:8006", True),
        ("https://LOCALHOST:8006", True),
        (f"https://{os.uname().nodename}:8006", True),
        ("https://192.0.2.1:8006", False),
        ("https://[2001:db8::1]:8006", False),
        ("https://0.0.0.0:8006", False),
        ("https://pve.example.org", False),
        ("nonsense", False),
    ],
)
def test_an_address_of_this_machine_is_known(url: str, here: bool) -> None:
    assert is_local(url) is here


def test_only_the_first_certificate_of_each_file_is_the_nodes(root: Path) -> None:
    authority = Authority(root)
    assert Pmxcfs(root).certificates() == []
    _, own = authority.issue("pve1")
    _, uploaded = authority.upload("pve1", "pve1.example.org")
    assert [ssl.DER_cert_to_PEM_cert(one).encode() for one in Pmxcfs(root).certificates()] == [uploaded, own]
    (root / "nodes/pve1/pveproxy-ssl.pem").write_text("damaged")
    assert len(Pmxcfs(root).certificates()) == 1


def test_an_address_of_an_interface_is_this_machines() -> None:
    for listed in metrics.addresses().values():
        for address in listed:
            host = f"[{address}]" if ":" in address else address
            assert is_local(f"https://{host}:8006") or address.startswith("fe80")
