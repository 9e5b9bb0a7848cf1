"""One reading of this very machine, and the sums behind it."""

from dataclasses import fields
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from nanny_ops.machine.readings.host import describe
from nanny_ops.machine.readings.metrics import Meter, addresses, cpu_model, filesystems, physical
from nanny_ops.protocol.agents.metrics import BlockDevice, Filesystem, SystemMetrics


@pytest.fixture(scope="module")
def values():
    return Meter().read(describe(addresses())).values


@pytest.mark.rows("G0-ME-01", "G0-ME-02")
def test_sample_fills_every_protocol_field(values):
    of_the_agent = {"agent_id", "timestamp", "version", "policy", "kernels"}
    expected = {field.name for field in fields(SystemMetrics)} - of_the_agent
    assert set(values) == expected
    SystemMetrics(agent_id="a", timestamp="t", **values)
    for entry in values["filesystem_info"]:
        Filesystem(**entry)
    for entry in values["block_devices"]:
        BlockDevice(**entry)


def test_the_numbers_are_this_machines(values):
    memory = dict(line.split(":") for line in Path("/proc/meminfo").read_text().splitlines())
    assert values["memory_total"] == int(memory["MemTotal"].split()[0]) * 1024
    assert values["memory_usage"] == pytest.approx(values["memory_used"] / 2**20, abs=0.1)
    assert 0 <= values["cpu_usage"] <= 100
    processes = sum(path.name.isdigit() for path in Path("/proc").iterdir())
    assert abs(values["process_count"] - processes) < 50
    assert values["process_count"] > 0
    assert "127.0.0.1" not in values["all_ips"]


def test_each_device_appears_once_and_the_root_is_there():
    found = filesystems()
    assert len({entry["device"] for entry in found}) == len(found)
    assert "/" in {entry["mountpoint"] for entry in found}


def test_cpu_usage_is_measured_since_the_previous_sample():
    meter = Meter()
    first = {"user": 10.0, "system": 0.0, "idle": 80.0, "iowait": 10.0, "guest": 5.0, "guest_nice": 0.0}
    assert meter.usage(first) == 10.0
    assert meter.usage({**first, "user": 13.0, "idle": 81.0}) == 75.0
    assert meter.usage({**first, "user": 13.0, "idle": 81.0}) == 0.0


def test_counters_that_run_backwards_stay_in_bounds():
    meter = Meter()
    meter.usage({"user": 10.0, "idle": 10.0})
    assert meter.usage({"user": 11.0, "idle": 9.5}) == 100.0


def interfaces(root: Path, names: str, *, devices: str = "", masters: dict[str, str] | None = None) -> list[str]:
    """Make /sys/class/net as the kernel shows it, and return what is counted."""
    place = root / "sys/class/net"
    for name in names.split():
        (place / name).mkdir(parents=True)
    for name in devices.split():
        (place / name / "device").mkdir()
    for name, master in (masters or {}).items():
        (place / name / "master").symlink_to(place / master)
    return physical(names.split(), root)


@pytest.mark.parametrize(
    ("names", "devices", "masters", "counted"),
    [
        ("lo eno1 vmbr0 tap100i0 fwbr101i0 fwpr101p0 fwln101i0 veth101i0", "eno1", {"eno1": "vmbr0"}, ["eno1"]),
        ("lo eno1 eno2 bond0 bond0.7 vmbr0 wg0", "eno1 eno2", {"eno1": "bond0", "eno2": "bond0"}, ["eno1", "eno2"]),
        ("lo eth0 enP1s1", "eth0 enP1s1", {"enP1s1": "eth0"}, ["eth0"]),
        ("lo eth0 docker0 br-0a1b2c3d4e5f veth12ab tailscale0", "", {}, ["eth0"]),
        ("lo docker0", "", {}, ["docker0"]),
        ("lo", "", {}, []),
    ],
    ids=["node", "bond", "azure", "container", "odd", "none"],
)
def test_each_byte_is_counted_once(tmp_path, names, devices, masters, counted):
    assert interfaces(tmp_path, names, devices=devices, masters=masters) == counted


def test_traffic_is_that_of_the_physical_interfaces(tmp_path, monkeypatch):
    interfaces(tmp_path, "lo eno1 vmbr0 tap100i0", devices="eno1")
    each = SimpleNamespace(bytes_recv=2_000_000_000, bytes_sent=1_000_000_000)
    found = dict.fromkeys(("lo", "eno1", "vmbr0", "tap100i0"), each)
    monkeypatch.setattr(psutil, "net_io_counters", lambda pernic: found if pernic else each)
    values = Meter(tmp_path).read(describe(addresses())).values
    assert (values["network_in_gb"], values["network_out_gb"]) == (2.0, 1.0)


def test_cpu_model_is_read_from_cpuinfo(tmp_path):
    (tmp_path / "proc").mkdir()
    (tmp_path / "proc/cpuinfo").write_text("processor\t: 0\nmodel name\t: Some CPU @ 2.30GHz\n")
    assert cpu_model(tmp_path) == "Some CPU @ 2.30GHz"
    assert cpu_model(tmp_path / "nowhere") == ""
